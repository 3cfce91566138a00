"""How a request can end without a result."""

import functools
import typing


class Refused(Exception):
    """The command was not applied, and will not be. The text is the reason.

    Raise it in `apply` to refuse a command. The state must then be unchanged: check first, then
    change.

    The client of an `App` gets the class, the text, and the attributes that the class lists in `for_clients`.
    """

    if not typing.TYPE_CHECKING:  # A type checker would allow any name.
        def __getattr__(self, name: str) -> object:
            # A property runs again, so that its own error shows.
            is_computed = isinstance(getattr(type(self), name, None), (property, functools.cached_property))
            if is_computed or not vars(self).get("_outrigger_has_travelled") or name.startswith("_"):
                return getattr(super(), "__getattr__", self.__getattribute__)(name)
            raise AttributeError(f"{type(self).__name__}.{name} has not reached the client. To send it, "
                                 f"write for_clients = ({name!r},) in that class")


class Unavailable(Refused):
    """No node took the command in time. It was not applied, and may work later."""


class Committed(Exception):
    """The command is in the log, but its result is not known. Do not submit it again.

    If it breaks the program, an operator can still skip it.
    """


class Unknown(Exception):
    """The command may have been applied, or may be applied later. Read the data to find out."""


def _text_of(error: BaseException, show: typing.Callable[[object], str] = str) -> str:
    """A request must get its answer, even if the class of the program's exception fails to make a text."""
    try:
        return show(error)
    except BaseException:  # Even SystemExit must not cost the answer.
        return "<exception str() failed>"
