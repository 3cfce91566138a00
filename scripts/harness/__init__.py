"""What the scenarios and measurements share: a run, its cluster, faults and load.

The directories `scenarios` and `bench` have a link to this one, so that Python finds it.
"""
