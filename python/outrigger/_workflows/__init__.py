"""Runs a workflow against its journal. What a workflow can call is in `_functions.flow`.

- `replay`: runs the function from its beginning, up to its next wait
- `steps`: compares the steps with the journal, and writes new ones
- `traps`, `bytecode`: find what a workflow must not do: while it runs, and before
"""
