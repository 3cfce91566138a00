"""Converts values: arguments, results, the values and rows of SQL, and what a workflow stores.

- `arguments`: the arguments and results of a program's functions
- `sql`, `parameters`: the values and rows of SQL; named values and lists
- `spellings`, `meetings`, `model_columns`, `syntax`: a UUID or a time for a model's column; which column it meets
- `carrier`, `differences`, `tagged`, `unread`: lets a value arrive equal at another of the program's functions
- `keys`, `messages`, `attributes`, `classes`: the key of an effect; messages and refusals of workflows, and their classes
- `for_clients`: the attributes that a refusal brings to its client
- `names`: stable names, which stay when the code gets others
- `models`, `constraints`, `survey`, `shapes`: types with pydantic; the declared fields of a type
"""
