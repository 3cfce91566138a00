"""The formats of a saved state."""

import base64
import contextlib
import itertools
import json
import math
from typing import Any

_MAX_DEPTH = 100  # Far below the limit of recursion.
_JSON_SCALARS = {str, int, float, bool, type(None)}
_SCALARS = {*_JSON_SCALARS, bytes}
_TABLE_HEADER = '"outrigger-python-1"\n'  # A reader that expects plain JSON fails after this line.


def _check_json(value):
    """Refuses types that would come back from JSON as other types, such as `defaultdict`."""
    if type(value) is dict:
        for key in value:
            if type(key) is not str:
                raise TypeError(f"the key {key!r} in self.state is not text: use str({key!r})")
        value = value.values()
    elif type(value) is not list:
        if value is None or type(value) in (str, int, float, bool):
            return
        raise TypeError(f"{type(value).__name__} in self.state: use only JSON types")
    for item in value:
        _check_json(item)


def _for_protocol(data: bytes) -> Any:
    try:
        return data.decode()
    except UnicodeError:
        return {"base64": base64.b64encode(data).decode()}


def _to_text(state):
    """Returns plain JSON if that is exact, and otherwise a table."""
    # With ensure_ascii, two halves of a surrogate pair would come back as one character.
    encode = json.JSONEncoder(ensure_ascii=False, allow_nan=False, check_circular=False).encode
    if _is_json(state):
        with contextlib.suppress(ValueError):  # NaN, or thousands of digits.
            return encode(state)
    return _TABLE_HEADER + encode(_to_table(state))


def _from_text(text):
    if text.startswith(_TABLE_HEADER):
        return _from_table(json.loads(text[len(_TABLE_HEADER):]))
    return json.loads(text)


def _is_json(state):
    """Whether the state is a tree of JSON types. Checks a level at a time, which is fastest."""
    level, seen, flatten = [state], set(), itertools.chain.from_iterable
    for _ in range(_MAX_DEPTH):
        types = set(map(type, level)) - _JSON_SCALARS
        if not types:
            return True
        dicts = [value for value in level if type(value) is dict] if dict in types else []
        lists = [value for value in level if type(value) is list] if list in types else []
        count = len(seen) + len(dicts) + len(lists)
        seen.update(map(id, dicts), map(id, lists))
        if types - {dict, list} or len(seen) < count or set(map(type, flatten(dicts))) - {str}:
            return False
        level = [*flatten(map(dict.values, dicts)), *flatten(lists)]
    return False


def _to_table(state):
    """Returns a row for each dict and list.

    A row is ["list", value, …] or ["dict", key, value, …]. The first row holds the state. A value
    that is not plain JSON is [type, content], or [number of a row].
    """
    objects, numbers, rows = [[state]], {}, []

    def cell(value, depth=0):
        kind = type(value)
        if kind is int:
            return value if value.bit_length() < 64 else ["int", hex(value)]
        if kind is dict or kind is list:
            if id(value) not in numbers:
                numbers[id(value)] = len(objects)
                objects.append(value)
            return [numbers[id(value)]]
        if kind is str or kind is bool or value is None:
            return value
        if kind is float:
            return value if math.isfinite(value) else ["float", str(value)]
        if kind is bytes:
            return ["bytes", base64.b64encode(value).decode()]
        if kind is tuple and depth < _MAX_DEPTH:
            return ["tuple", [cell(item, depth + 1) for item in value]]
        keys = [key for key in holder if holder[key] is value] if type(holder) is dict else []
        place = f" at the key {keys[0]!r}" if keys else ""
        raise TypeError(f"{kind.__name__} in self.state{place} cannot be saved: "
                        "use a dict, a list or text, or override snapshot and restore")

    for holder in objects:  # The list grows meanwhile.
        items = itertools.chain.from_iterable(holder.items()) if type(holder) is dict else holder
        cells = [item if type(item) is str else cell(item) for item in items]
        rows.append([type(holder).__name__, *cells])
    return rows


def _from_table(rows):
    objects = [{} if row[0] == "dict" else [] for row in rows]
    readers = {
        "int": lambda digits: int(digits, 16), "float": float, "bytes": base64.b64decode,
        "tuple": lambda cells: tuple(map(value, cells)),
    }

    def value(cell):
        if type(cell) is not list:
            return cell
        return objects[cell[0]] if len(cell) == 1 else readers[cell[0]](cell[1])

    for holder, row in zip(objects, rows):
        items = map(value, row[1:])
        if type(holder) is dict:
            holder.update(zip(items, items))
        else:
            holder.extend(items)
    return objects[0][0]
