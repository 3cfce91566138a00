"""How a request can end without a result."""



class Refused(Exception):
    """The command was not applied, and will not be. The text is the reason.

    Raise it in `apply` to refuse a command. The state must then be unchanged: check first, then
    change.
    """


class Unavailable(Refused):
    """No node took the command in time. It was not applied, and may work later."""


class Committed(Exception):
    """The command is in the log, but its result is not known. Do not submit it again.

    If it breaks the program, an operator can still skip it.
    """


class Unknown(Exception):
    """The command may have been applied, or may be applied later. Read the data to find out."""
