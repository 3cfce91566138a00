"""The process of a program with tables, as the node sees it.

- `app`: `App`: its decorators, and its answers to the node
- `conversation`: the messages of one run
- `effects`: runs the functions of effects
- `levels`: the rules for entries of release 0.1.12, which each copy runs
"""
