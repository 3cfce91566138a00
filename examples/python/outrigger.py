"""Replicate a Python program with Outrigger. Copy this file beside your program.

The program that is replicated:

    class Counter(Machine):
        state = 0

        def apply(self, command, entry):
            self.state += 1
            return self.state

    if __name__ == "__main__":
        run(Counter())  # Start it with: outrigger dev -- python3 counter.py

Its clients, anywhere:

    client = Client(["node1:6003", "node2:6003", "node3:6003"])
    client.submit("add")  # Returns "1".

Needs Python 3.9 or later, and no other package.
"""

import base64
import collections
import contextlib
import functools
import gc
import http.client
import importlib.util
import itertools
import json
import marshal
import math
import os
import random
import selectors
import signal
import sys
import threading
import time
import traceback
import urllib.parse
import warnings


class Refused(Exception):
    """The command was not applied, and will not be. The text is the reason.

    Raise it in `apply` to refuse a command. The state must then be unchanged: check first, then
    change.
    """


# ---- The replicated program ---------------------------------------------------------------------


class Machine:
    """A program that keeps its state in memory, in `self.state`.

    Only `self.state` is saved. It can hold dicts, lists, tuples, text, bytes, numbers, booleans and
    None. They are restored exactly, also a dict or list that the state holds twice. For other
    types, override `snapshot` and `restore`. Otherwise a command that stores one is undone and
    refused; in a state of more than 200 values, snapshots fail instead. Other attributes are lost
    at a restart. So the program stops if there are any, unless their names begin with `_`.
    If they hold a cache, build it again in `restore`.

    All nodes run the same commands and must reach the same state. So `apply` must not use the
    clock, the module `random`, files or the network. Run the same version of Python on all nodes.
    """

    state = None
    binary = False  # True: commands and queries are bytes. False: they are str; others are refused.
    compare_as = None  # How saved states are compared; see docs/copies.md. None: by their type.
    cluster = ""  # Id of the cluster. Set by `run`.

    def apply(self, command, entry):
        """Changes the state. Returns the result: str, bytes, or any value for `json.dumps`.

        Any exception except `Refused` restarts the program, on every node. The command is then
        skipped, and its client gets the error. That takes time, so refuse invalid commands. After
        an error of the machine, such as `OSError`, the command is repeated until it works.
        """
        raise NotImplementedError(f"{type(self).__name__} has no method apply")

    def query(self, query):
        """Reads the state, and must not change it. Returns a result like `apply`.

        An exception refuses the query. The program continues.
        """
        raise Refused("this program has no queries")

    def snapshot(self):
        """Returns the state as a value for `json.dumps`. `restore` gets it from `json.loads`."""
        _check_json(self.state)
        return self.state

    def check(self, types=True):
        """Fails if data could not be saved. Called at the start, and after each `apply`.

        `types`: also check the types of all values. Only the first call does that.
        """
        if not _overrides(self, "snapshot", "save"):
            kept = ("binary", "cluster", "state")
            lost = [name for name in vars(self) if name not in kept and name[0] != "_"]
            if lost:
                raise TypeError(f"only self.state is saved: put self.{lost[0]} into it")
            if types and not _is_json(self.state):
                _to_table(self.state)

    def restore(self, state):
        """Replaces the state with a value that `snapshot` returned."""
        self.state = state

    def save(self, file):
        """Writes the state to a new file.

        For a large state, a forked process does that while commands continue. If you override
        `save`, `load` or `snapshot`, there is no such process, and commands wait.
        """
        if _overrides(self, "snapshot", "load"):
            value = self.snapshot()
            text = json.dumps(value)
            if not _is_json(value):
                warnings.warn("JSON changes the value of snapshot(): keys become text, tuples "
                              "become lists, and shared objects become copies")
        else:
            text = _to_text(self.state)
        with open(file, "w", encoding="utf-8", errors="surrogatepass") as output:
            output.write(text)

    def load(self, file):
        """Replaces the state with a file that `save` wrote."""
        with open(file, encoding="utf-8", errors="surrogatepass") as saved:
            self.restore(_from_text(saved.read()))


class DurableMachine(Machine):
    """A program that stores its state itself, for example in a database.

    It stores its position in the log (a short text) in the same transaction as its data. So each
    command takes effect exactly once. Also override `apply`, `query`, `save` and `load`.
    """

    def check(self, types=True):
        """Needs no check: the program stores its data itself."""

    def open(self, directory):
        """Opens the data in this directory. Returns the stored position, or None if it is new.

        Everything up to this position must be on the disk, as after `sync`.
        """
        raise NotImplementedError

    def transaction(self, position):
        """Starts a transaction that stores the position. Commands are applied inside of it.

        Returns a context manager that commits at its end, or rolls back after an exception.
        """
        raise NotImplementedError

    def sync(self):
        """Waits until all commits are on the disk. Not needed if each commit waits for it."""


class Entry:
    """Describes a command. It is the same on all nodes."""

    def __init__(self, cluster, fields):
        self.index = fields["index"]  # Position in the log.
        self.time_ms = fields["time_ms"]  # Unix time in milliseconds. Use it instead of the clock.
        self.session = fields.get("session")  # Session of the client, or None.
        self._seed = f"{cluster}/{self.index}"

    @functools.cached_property
    def random(self):
        """Random numbers, the same on all nodes. Clients can predict them: not for secrets."""
        return random.Random(self._seed)


def run(machine):
    """Answers Outrigger until standard input ends.

    Call it first: it can start the program again, with another environment. From then on, `print`
    writes to standard error, which Outrigger logs.
    """
    if isinstance(machine, type):
        raise TypeError(f"run needs an object, not a class: write run({machine.__name__}())")
    if os.environ.get("PYTHONHASHSEED") != "0":
        # By default, the order of a set is different in each process.
        os.environ["PYTHONHASHSEED"] = "0"
        os.execv(sys.executable, [sys.executable, *_interpreter_arguments()])
    _avoid_stale_bytecode()
    if sys.flags.ignore_environment:
        warnings.warn("with -E or -I, the order of a set is different on each node")
    machine.check()
    guard = _Guard(machine)
    requests, answers = os.fdopen(os.dup(0), "rb", buffering=0), os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr

    def send(request, answer):
        text = json.dumps({"id": request["id"], **answer}, ensure_ascii=False)
        answers.write(text.encode("utf-8", "replace") + b"\n")
        answers.flush()

    with contextlib.closing(_Saver(machine, send)) as saver:
        for line in _lines(requests, saver):
            request = json.loads(line)
            if request["op"] == "snapshot" and saver.start(request):
                continue
            try:
                answer = _answer(machine, guard, request)
            except Exception as error:
                if guard.applying is None or _is_of_the_machine(error):
                    raise
                send(request, {"error": _report(error), "entry": guard.applying})
                sys.exit(1)
            if request["op"] == "apply":
                machine.check(types=False)
            send(request, answer)


def _lines(requests, saver):
    """Yields the lines of an unbuffered file. A buffer would hide waiting lines from `poll`."""
    parts = []
    while True:
        saver.wait_for(requests)
        if not (chunk := requests.read(1 << 16)):
            break
        end, *starts = chunk.split(b"\n")
        parts.append(end)
        for start in starts:
            yield b"".join(parts)
            parts = [start]
    if any(parts):
        yield b"".join(parts)


def _interpreter_arguments():
    """Unlike `sys.argv`, they include `-m` and the other options of Python."""
    if hasattr(sys, "orig_argv"):  # Since Python 3.10.
        return sys.orig_argv[1:]
    with contextlib.suppress(OSError), open("/proc/self/cmdline", "rb") as command:
        return command.read().split(b"\0")[1:-1]
    return sys.argv


def _overrides(machine, *methods):
    return any(getattr(type(machine), name) is not getattr(Machine, name) for name in methods)


def _answer(machine, guard, request):
    operation, durable = request["op"], isinstance(machine, DurableMachine)
    if operation == "hello":
        machine.cluster = request["cluster"]
        answer = {"protocol": 1, "name": type(machine).__name__, "max_line_bytes": 1 << 24}
        if durable:
            position = machine.open(request["dir"])
            answer["applied"] = json.loads(position) if position else {"index": 0, "term": 0}
        if machine.compare_as in ("bytes", "json", "unordered", "never"):
            answer["compare"] = machine.compare_as
        elif not durable and not _overrides(machine, "snapshot", "save"):
            answer["compare"] = "json"  # No list stands for a set.
        answer["modules"] = []
        for path in sorted(_own_modules()):
            with contextlib.suppress(UnicodeError):  # JSON cannot name such a file.
                answer["modules"].append(os.fsencode(path).decode())
        return answer
    if operation == "apply":
        position = json.dumps(request["upto"])
        with machine.transaction(position) if durable else contextlib.nullcontext():
            return {"results": [
                guard.apply(entry["command"], Entry(machine.cluster, entry))
                for entry in request["entries"]
            ]}
    if operation == "query":
        try:
            return {"result": _result(machine, machine.query, request["query"])}
        except Exception as error:
            return {"result": {"refused": _report(error)}}
    if operation == "snapshot":
        try:
            machine.save(request["file"])
            return {"file": True}
        except Exception as error:
            return {"error": _report(error)}
    if operation == "restore":
        if "file" in request:
            machine.load(request["file"])
        else:
            machine.restore(request["state"])
        guard.remember()
        if durable:
            with machine.transaction(json.dumps(request["applied"])):
                pass
    if operation == "sync" and durable:
        machine.sync()
    return {}


def _report(error):
    """Logs an exception after which the program can continue. Returns its short text."""
    traceback.print_exc()
    return f"{type(error).__name__}: {error}"


def _is_of_the_machine(error):
    """Whether the error, or one behind it, may come from the disk, the memory or the setup."""
    errors = [error]
    for cause in errors:  # The list grows meanwhile.
        # All drivers of databases use these names (PEP 249).
        names = {kind.__name__ for kind in type(cause).__mro__}
        if (isinstance(cause, (OSError, MemoryError, ImportError)) or "OperationalError" in names
                or type(cause).__name__ in ("DatabaseError", "InternalError")):
            return True
        behind = [cause.__cause__, cause.__context__]
        if "BaseExceptionGroup" in names:
            behind += cause.exceptions
        errors += [other for other in behind if other is not None and other not in errors]
    return False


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


def _result(machine, function, argument, *entry):
    try:
        is_text = isinstance(argument, str)
        if machine.binary:
            argument = argument.encode() if is_text else base64.b64decode(argument["base64"])
        elif not is_text:
            raise Refused("not UTF-8 text")
        result = function(argument, *entry)
    except Refused as reason:
        return {"refused": str(reason)}
    if isinstance(result, bytes):
        return {"base64": base64.b64encode(result).decode()}
    if isinstance(result, str):
        return result
    try:
        text = json.dumps(result)
    except (TypeError, ValueError) as error:
        if not entry:
            raise
        # The command has changed the state, so it cannot be refused.
        return json.dumps({"error": f"done, but the result is not JSON: {_report(error)}"})
    if "NaN" in text or "Infinity" in text:  # JSON has neither. JavaScript writes null, too.
        text = json.dumps(json.loads(text, parse_constant=lambda _: None))
    return text


# ---- The files of the program -------------------------------------------------------------------


def _own_modules():
    """Returns the files of loaded modules that are not installed, each with its bytecode file."""
    # Not all of a prefix is installed: a program can be in /usr/src, or beside its pyvenv.cfg.
    library = tuple(
        os.path.join(prefix, name, f"python{sys.version_info.major}")
        for prefix in (sys.prefix, sys.base_prefix, sys.base_exec_prefix)
        for name in ("lib", sys.platlibdir))
    files = {}
    for module in list(sys.modules.values()):
        with contextlib.suppress(AttributeError, KeyError, TypeError):  # It has no file.
            fields = object.__getattribute__(module, "__dict__")  # Does not load a lazy module.
            path = os.path.abspath(os.fsdecode(fields["__file__"]))
            is_package = {"site-packages", "dist-packages"} & set(path.split(os.sep))
            if not is_package and not path.startswith(library) and os.path.isfile(path):
                files[path] = files.get(path) or getattr(fields.get("__spec__"), "cached", None)
    return files


def _avoid_stale_bytecode():
    """Starts the program again without cached bytecode, if a module differs from its source."""
    stale = [cache for path, cache in _own_modules().items() if cache and _is_stale(path, cache)]
    option = f"-Xpycache_prefix={os.devnull}"
    if stale and option not in map(os.fsdecode, _interpreter_arguments()):
        # Not deleted here: another node may have loaded it, and must still notice that.
        print(f"starting without cached bytecode: {stale[0]} is out of date; delete it",
              file=sys.stderr, flush=True)
        os.execv(sys.executable, [sys.executable, option, *_interpreter_arguments()])


def _is_stale(path, cache):
    """Python misses an edit that keeps the size of a file, and its time in seconds (PEP 552)."""
    try:
        with open(path, "rb") as source, open(cache, "rb") as bytecode:
            status, header = os.fstat(source.fileno()), bytecode.read(16)
            flags, *stamp = (int.from_bytes(header[at:at + 4], "little") for at in (4, 8, 12))
            is_trusted = flags == 1 or stamp == [int(status.st_mtime) % 2**32, status.st_size]
            if header[:4] != importlib.util.MAGIC_NUMBER or not is_trusted:
                return False
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # The import has shown them.
                code = compile(source.read(), path, "exec", dont_inherit=True)
            return code != marshal.loads(bytecode.read())
    except OSError:
        return False
    except (SyntaxError, ValueError, EOFError):
        return True


# ---- Saving the state ---------------------------------------------------------------------------

_SMALL_STATE_VALUES = 200  # Must be the same on all nodes.
_FORK_FROM_VALUES = 10_000  # Fewer are saved in a few milliseconds.
_MAX_DEPTH = 100  # Far below the limit of recursion.
_JSON_SCALARS = {str, int, float, bool, type(None)}
_SCALARS = {*_JSON_SCALARS, bytes}
_TABLE_HEADER = '"outrigger-python-1"\n'  # A reader that expects plain JSON fails after this line.


class _Guard:
    """Undoes and refuses a command that makes a small state impossible to save.

    That needs a copy for each command, which is too slow for a large state. Only the state decides
    whether there is a copy, so all nodes refuse the same commands.
    """

    def __init__(self, machine):
        self.machine, self.first_attributes = machine, {**vars(machine), "state": None}
        self.applying = None  # Index of the entry, while the program applies it.
        self.is_on = not _overrides(machine, "check", "snapshot", "save", "load") and (
            _overrides(machine, "restore") or not _may_have_cache(machine))
        self.remember()

    def remember(self):
        self.copies = _shallow_copies(self.machine.state) if self.is_on else None

    def apply(self, command, entry):
        """Returns the result for the protocol."""
        before, self.applying = self.copies, entry.index
        result = _result(self.machine, self.machine.apply, command, entry)
        self.applying = None
        self.remember()
        if before and not self.copies:
            try:
                _to_table(self.machine.state)
            except TypeError as error:
                print(f"entry {entry.index} is refused: {error}", file=sys.stderr)
                self.undo(*before)
                return {"refused": str(error)}
        return result

    def undo(self, state, copies):
        for holder, copy in copies:
            holder.clear()
            (holder.update if type(holder) is dict else holder.extend)(copy)
        machine = self.machine
        if _overrides(machine, "restore"):  # It may clear self.state before it reads its argument.
            machine.restore(_from_table(_to_table(state)))
        else:  # Drops caches that were built on demand, as a restart does.
            machine.__dict__ = {**self.first_attributes, "cluster": machine.cluster}
            machine.state = state
        self.remember()


class _Saver:
    """Saves a large state in a forked child, while commands continue.

    The child reports through a pipe. Only the parent answers requests, and it needs no thread.
    """

    def __init__(self, machine, send):
        self.machine, self.send, self.child = machine, send, None
        # Methods of the program may change something, and a child would lose that change.
        methods = ("snapshot", "save", "load")
        self.is_on = not (isinstance(machine, DurableMachine) or _overrides(machine, *methods)
                          or vars(machine).keys() & methods)

    def start(self, request):
        """Returns whether a child saves the state. If not, the caller must save it."""
        if self.child:  # Outrigger waits only for the newest snapshot.
            self.close()
            self.send(self.request, {"error": "a newer snapshot was requested"})
        try:
            if not (self.is_on and _is_large(self.machine.state) and _can_fork()):
                return False
            self.child, self.pipe = _fork_and_save(self.machine, request["file"])
        except Exception as error:
            print(f"commands wait for this snapshot: {error!r}", file=sys.stderr)
            return False
        self.request, self.report, self.thresholds = request, b"", gc.get_threshold()
        # A full garbage collection writes to all shared pages, which is slow. It can wait.
        gc.set_threshold(*self.thresholds[:2], 1 << 30)
        return True

    def wait_for(self, requests):
        """Answers the snapshot if the child ends before there is a request to read."""
        while self.child:
            with selectors.PollSelector() as selector:
                selector.register(requests, selectors.EVENT_READ)
                selector.register(self.pipe, selectors.EVENT_READ)
                if all(key.fd != self.pipe for key, _ in selector.select()):
                    return
            if part := os.read(self.pipe, 1 << 16):
                self.report += part
            else:
                self.send(self.request, self.finish())

    def finish(self):
        """Returns the answer of a child that has ended."""
        status = self.reap()
        try:
            answer, log = json.loads(self.report)
        except ValueError:
            self.is_on = False  # Without a child, a snapshot needs less memory.
            how = f"by signal {-status}" if status < 0 else "without a result"
            hint = "; it may have lacked memory" if status == -signal.SIGKILL else ""
            answer = {"error": f"the process that saved the state ended {how}{hint}"}
            log = f"{answer['error']}. From now on, commands wait for snapshots\n"
        sys.stderr.write(log)
        return answer

    def reap(self):
        """Returns the exit status of the child, or minus the number of its signal."""
        child, self.child = self.child, None
        os.close(self.pipe)
        gc.set_threshold(*self.thresholds)
        with contextlib.suppress(ChildProcessError):  # The program has called `os.wait`.
            return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        return 0

    def close(self):
        if self.child:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.child, signal.SIGKILL)
            self.reap()


def _is_large(state):
    """Looks at no more than `_FORK_FROM_VALUES` values. 100 characters count as a value."""
    values, left = [state], _FORK_FROM_VALUES
    for value in values:  # The list grows meanwhile.
        kind = type(value)
        if kind in (str, bytes):
            left -= len(value) // 100
        elif kind in (dict, list, tuple) and (left := left - len(value)) > 0:
            values += [*value, *value.values()] if kind is dict else value
        if left <= 0:
            return True
    return False


def _can_fork():
    """Another thread could hold a lock forever in the child. A handler would notice the child."""
    return (sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1
            and signal.getsignal(signal.SIGCHLD) == signal.SIG_DFL)


def _fork_and_save(machine, file):
    """Returns the id of the child, and the pipe with its report."""
    parent, collects = os.getpid(), gc.isenabled()
    reader, writer = os.pipe()
    # The child must run no finalizer and no signal handler of the program.
    gc.disable()
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        if child := os.fork():
            return child, reader
        try:
            _save_in_child(machine, file, parent, writer)
        finally:
            os._exit(0)  # Runs no `atexit` handler, and flushes no buffer of the parent.
    except BaseException:
        os.close(reader)
        raise
    finally:
        os.close(writer)
        if collects:
            gc.enable()
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)


def _save_in_child(machine, file, parent, pipe):
    import fcntl  # Not on Windows, where the client must work.

    # Among them are the pipes of the protocol, and the lock that the program has inherited.
    for descriptor in set(map(int, os.listdir("/proc/self/fd"))) - {0, 1, 2, pipe}:
        with contextlib.suppress(OSError):
            os.close(descriptor)
    # When the parent ends, the pipe loses its reader. Then SIGIO ends the child.
    signal.signal(signal.SIGIO, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGIO])
    fcntl.fcntl(pipe, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)
    if os.getppid() != parent:
        return
    with contextlib.suppress(OSError), open("/proc/self/oom_score_adj", "w") as score:
        score.write("1000")  # If memory runs out, the kernel kills the child first.
    try:
        machine.save(file)
        report = {"file": True}, ""
    except Exception as error:
        report = {"error": f"{type(error).__name__}: {error}"}, traceback.format_exc()
    fcntl.fcntl(pipe, fcntl.F_SETFL, 0)  # A read from the pipe would send SIGIO, too.
    with open(pipe, "w", closefd=False) as output:  # Stays open until the memory is free.
        json.dump(report, output)


def _may_have_cache(machine):
    """Whether a private attribute holds an object, other than a method or a _CONSTANT."""
    return any(
        name[0] == "_" and not (name.endswith("__") or name.isupper() or name == "_abc_impl")
        and type(value) not in _JSON_SCALARS and not hasattr(value, "__get__")
        for owner in (machine, *type(machine).__mro__) for name, value in vars(owner).items())


def _shallow_copies(state):
    """Returns the state, and its dicts and lists with a copy of each. None if large or invalid."""
    level, copies, left = [state], {}, _SMALL_STATE_VALUES
    for _ in range(_MAX_DEPTH):
        holders, level = [value for value in level if type(value) not in _SCALARS], []
        if not holders:
            return state, copies.values()
        for holder in holders:
            kind = type(holder)
            if id(holder) in copies:
                continue
            if kind not in (dict, list, tuple) or (left := left - len(holder)) < 0:
                return None
            level += holder
            if kind is dict:
                level += holder.values()
            if kind is not tuple:
                copies[id(holder)] = holder, holder.copy()
    return None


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


# ---- The client ---------------------------------------------------------------------------------


class Committed(Exception):
    """The command is in the log, but its result is not known. Do not submit it again.

    If it breaks the program, an operator can still skip it.
    """


class Unknown(Exception):
    """The command may have been applied, or may be applied later. Read the data to find out."""


class Client:
    """Sends commands and queries to a cluster, through the HTTP port of any node.

    `endpoints` is a list, or one text with commas. An endpoint is the `host:port` of a node, or a
    URL. Always name a proxy by its URL, such as `https://user:password@proxy/path`. Nodes on other
    machines need HTTPS and a `token`.

    The client repeats a request until it gets an answer, for at most `timeout` seconds. A repeated
    command is applied only once. Create one client and keep it. Threads can share it, but it sends
    one request at a time. In a forked process, and as a copy, it opens its own session.
    """

    def __init__(self, endpoints=("127.0.0.1:6003",), timeout=30, token=None):
        endpoints = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        self._urls = [_parse_endpoint(text.strip()) for text in endpoints if text.strip()]
        if not self._urls:
            raise ValueError("no endpoints: name at least one node, as host:port")
        self._timeout, self._token = timeout, token
        self._links = {}  # By process.

    def __getstate__(self):
        return {**vars(self), "_links": {}}

    def submit(self, command):
        """Sends a command. Returns the result: str if the command is str, bytes if it is bytes.

        Raises `Refused`, `Committed` or `Unknown`, and no other error of the cluster or network.
        """
        return self._call(_Link.submit, command)

    def query(self, query=""):
        """Reads the newest state. Returns a result like `submit`.

        Raises `Refused`, or `Unknown` if no node answered. You can always repeat a query.
        """
        return self._call(_Link.query, query)

    def close(self):
        """Closes the connections. The next request opens them again."""
        link = self._link()
        with link.lock:
            for node in link.nodes:
                node.connection.close()

    def _call(self, method, body):
        if not isinstance(body, (str, bytes)):
            raise TypeError(f"commands and queries are str or bytes, not {type(body).__name__}")
        data = body.encode() if isinstance(body, str) else body
        if len(data) > _MAX_BODY_BYTES:
            raise Refused(f"too large: {len(data)} bytes; the limit is {_MAX_BODY_BYTES}")
        link, deadline = self._link(), time.monotonic() + self._timeout
        with link.lock:
            result = method(link, data, deadline)
        return result if data is body else result.decode(errors="replace")

    def _link(self):
        # No lock: a thread that held it at a fork does not exist in the child.
        process, links = (os.getpid(), len(_forks)), self._links
        if process not in links:
            link = _Link([_Node(url, self._token) for url in self._urls], self._timeout / 3)
            self._links = {process: links.setdefault(process, link)}
        return links[process]


_MAX_BODY_BYTES = 1 << 20
_MANY_CLIENTS = 100
_clients = itertools.count(1)  # Those that have submitted a command.
# A process can get the id of an ancestor. But a server that forks in C may not call this hook.
_forks = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forks.append(None))


def _parse_endpoint(text):
    host, _, port = text.rpartition(":")
    if ":" in host and not set(host) & set("[/@"):
        text = f"[{host}]:{port}"
    with contextlib.suppress(ValueError):
        url = urllib.parse.urlsplit(text if "://" in text else f"//{text}")
        has_more = url.query or url.fragment or "@" in url.path
        if url.scheme in ("", "http", "https") and url.hostname and url.port != 0 and not has_more:
            return url
    shown = text.rpartition("@")[2]  # Without the password.
    raise ValueError(f"invalid endpoint {shown!r}: use host:port or http://host:port")


class _Link:
    """The session and the connections of one client in one process."""

    def __init__(self, nodes, attempt_seconds):
        self.nodes = collections.deque(nodes)  # The first one is in use.
        self.attempt_seconds = attempt_seconds
        self.session, self.sequence = None, 0
        self.lock = threading.Lock()

    def submit(self, data, deadline):
        result = None
        while result is None:
            if self.session is None:
                self.open_session(deadline)
            self.sequence += 1
            result = self.request("submit", data, deadline, Refused, {
                "Outrigger-Session": self.session,
                "Outrigger-Sequence": str(self.sequence),
                "Outrigger-Acked-Below": str(self.sequence),
            })
        return result

    def query(self, data, deadline):
        return self.request("query", data, deadline, Unknown, {})

    def open_session(self, deadline):
        try:
            session = json.loads(self.request("sessions", b"", deadline, Refused, {}))["session"]
        except (Unknown, Committed) as error:
            raise Refused(f"not sent, because no session was opened: {error}") from error
        except (ValueError, LookupError, TypeError):
            raise Refused(f"not sent: {self.nodes[0].name} is not an Outrigger node") from None
        if self.sequence == 0 and next(_clients) == _MANY_CLIENTS:
            warnings.warn(f"{_MANY_CLIENTS} Outrigger clients have each opened a session: "
                          "create one Client and keep it", stacklevel=5)
        self.sequence, self.session = 0, session

    def request(self, route, data, deadline, known, headers):
        """Repeats a request until an answer is final.

        `known` is the error to raise if time runs out. It changes when an attempt may have been
        applied. Returns None if the session has expired and no attempt was applied.
        """
        reason, pause, rejections = "no time left", 0.05, 0
        while (left := deadline - time.monotonic()) > 0.01:
            node = self.nodes[0]
            try:
                return node.post(route, data, headers, min(left, self.attempt_seconds))
            except _Failure as failure:
                error, reason, status, is_foreign = failure.args
            if is_foreign:  # Another endpoint may work.
                is_rejected = error is Refused or not headers
                rejections += is_rejected and 300 <= status < 500 and status not in _TRY_AGAIN
                is_final = rejections == len(self.nodes) or status == 413
            else:
                is_final = status < 500 and status not in _TRY_AGAIN
                if status in (413, 422):  # These hold for earlier attempts, too.
                    raise error(reason)
                if headers and status in (409, 410):
                    self.session = None
                    if status == 410 and known is Refused:
                        return None
            if error is not Refused and known is not Committed:
                known = error
            if is_final:
                raise (known if headers else Refused if is_foreign else error)(reason)
            node.connection.close()
            self.nodes.rotate(-1)
            time.sleep(min(pause, left))
            pause = min(2 * pause, 1)
        raise known(reason)


_TRY_AGAIN = (202, 408, 421, 429)  # And all statuses from 500.
# Other statuses of a proxy, such as 302 and 404, can be its error page for a node that failed.
_NOT_FORWARDED = (401, 407, 413, 429)


class _Failure(Exception):
    """Of one attempt: its outcome, the reason, the status or 0, and whether no node answered."""


class _Node:
    """A kept connection. `http.client` follows no redirect and uses no proxy of the environment."""

    def __init__(self, url, token):
        kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        self.connection = kind(url.hostname, url.port or kind.default_port)
        self.name, self.path = url.netloc.rpartition("@")[2], url.path.rstrip("/")
        self.may_be_proxy, self.usable_until = bool(url.scheme), -math.inf
        self.headers = {"Authorization": f"Bearer {token.strip()}"} if token else {}
        if url.username:
            login = urllib.parse.unquote_to_bytes(f"{url.username}:{url.password or ''}")
            self.headers = {"Authorization": f"Basic {base64.b64encode(login).decode()}"}

    def post(self, route, data, headers, wait):
        """Sends a request once. Returns the result, or raises `_Failure`."""
        path, outcome = f"{self.path}/v1/{route}?timeout_ms={int(wait * 900) + 1}", Refused
        try:
            self.connect(wait)
            outcome = Unknown
            try:
                self.connection.request("POST", path, data, {**self.headers, **headers})
            except OSError:  # A server can answer before it has read the body.
                self.connection.sock.settimeout(0.1)
            with self.connection.getresponse() as response:
                status, answer = response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            reason = f"{self.name}: {str(error) or type(error).__name__}"
            if hasattr(error, "verify_code"):
                reason += ". For your own certificate, set SSL_CERT_FILE"
            elif outcome is Unknown and self.connection.port % 10 == 4:
                reason += f". If this is the raft port, use {self.connection.port - 1} for HTTP"
            raise _Failure(outcome, reason, 0, True) from None
        if status in (200, 201, 422):
            self.usable_until = time.monotonic() + 20  # Firewalls forget idle connections.
        if status in (200, 201):
            return answer
        raise self.failure(status, answer)

    def connect(self, wait):
        # Only a complete answer makes it usable again: any exception can interrupt a request.
        is_usable, self.usable_until = time.monotonic() < self.usable_until, -math.inf
        if is_usable and self.connection.sock:
            with selectors.DefaultSelector() as selector:
                selector.register(self.connection.sock, selectors.EVENT_READ)
                is_usable = not selector.select(0)  # Readable: the other side has closed it.
        if not (is_usable and self.connection.sock):
            old = self.connection
            old.close()
            # A new object, because `close` keeps the headers of an interrupted request.
            self.connection = type(old)(old.host, old.port, timeout=min(wait, 2))
            self.connection.connect()
        self.connection.sock.settimeout(wait)

    def failure(self, status, answer):
        if status == 204:
            reason = "the command was applied, but its result is no longer kept"
            return _Failure(Committed, reason, status, False)
        errors = {
            "refused": Refused, "committed": Committed, "applied": Committed, "unknown": Unknown,
        }
        try:
            problem = json.loads(answer)
            error, reason = errors[problem["outcome"]], problem["detail"]
        except (ValueError, LookupError, TypeError):
            meaning = http.client.responses.get(status, "")
            reason = f"{self.name}: status {status} {meaning}, not from Outrigger"
            return _Failure(Refused if status in _NOT_FORWARDED else Unknown, reason, status, True)
        if status == 424 and problem.get("index"):
            error = Committed
        # With these, `unknown` only means an earlier attempt. But a proxy can have made one.
        if status in (408, 421, 503) and not self.may_be_proxy:
            error = Refused
        return _Failure(error, reason, status, False)
