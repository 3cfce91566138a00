"""What both kinds of programs and their clients share. It needs no other package.

- `errors`: how a request can end without a result
- `effect`: what the function of an effect gets
- `process`: the start, the pipes and the event loop of a program
- `files`: which files belong to its version
- `tracebacks`: describes exceptions for the node
"""
