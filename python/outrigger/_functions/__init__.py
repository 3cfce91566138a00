"""What a program's functions get, and can raise. `Transaction` and `Flow` name each other in their types.

- `transaction`, `asks`: `Reader` and `Transaction`; their requests to the node
- `flow`: `Flow` and `Step`, with which a workflow describes its steps
- `refusals`: turns a refusal into its name, and back
"""
