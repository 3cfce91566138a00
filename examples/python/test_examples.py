"""Runs the examples as Outrigger does, and the client against a small HTTP server."""

import contextlib
import decimal
import http.server
import json
import os
import pickle
import py_compile
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import unittest.mock
import warnings
from copy import copy as shallow_copy

import outrigger

HERE = os.path.dirname(os.path.abspath(__file__))


class Program:
    """A replicated program. It gets one request at a time."""

    def __init__(self, file, directory, hash_seed):
        self.index, self.id = 0, 0
        environment = {**os.environ, "PYTHONPATH": HERE, "PYTHONHASHSEED": hash_seed}
        self.process = subprocess.Popen(
            [sys.executable, os.path.join(HERE, file)], env=environment,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        )
        self.hello = self.ask("hello", protocol=[1, 1], cluster="c1", node="n1", dir=directory)

    def send(self, operation, **fields):
        self.id += 1
        request = {"id": self.id, "op": operation, "field-of-a-later-version": 1, **fields}
        self.process.stdin.write(json.dumps(request).encode() + b"\n")
        self.process.stdin.flush()
        return self.id

    def receive(self, request):
        line = self.process.stdout.readline()
        if not line:
            raise EOFError
        answer = json.loads(line)
        assert answer.pop("id") == request
        return answer

    def ask(self, operation, **fields):
        return self.receive(self.send(operation, **fields))

    def apply(self, *commands, time_ms=1_735_689_600_000):
        entries = []
        for command in commands:
            self.index += 1
            entries.append({"index": self.index, "time_ms": time_ms, "command": command})
        answer = self.ask("apply", entries=entries, upto={"index": self.index, "term": 1})
        return answer["results"]

    def query(self, query):
        return self.ask("query", query=query)["result"]

    def end(self):
        """Ends standard input. Returns the exit status and the text on standard error."""
        _, errors = self.process.communicate(timeout=5)
        return self.process.returncode, errors.decode()


class ProgramTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name

    def start(self, file, directory="", hash_seed="0"):  # With 0, programs start faster.
        directory = os.path.join(self.directory, directory)
        os.makedirs(directory, exist_ok=True)
        program = Program(file, directory, hash_seed)
        self.addCleanup(program.process.communicate, timeout=30)
        self.addCleanup(program.process.kill)
        return program

    def copy(self, program, file):
        """Returns a new process with a snapshot of the state."""
        snapshot = os.path.join(self.directory, "snapshot")
        self.assertEqual(program.ask("snapshot", file=snapshot), {"file": True})
        copy = self.start(file, "copy")
        applied = {"index": program.index, "term": 1}
        self.assertEqual(copy.ask("restore", file=snapshot, applied=applied), {})
        copy.index = program.index
        return copy

    def probe(self, methods):
        """Starts a program with these methods."""
        file = os.path.join(self.directory, "probe.py")
        with open(file, "w") as source:
            source.write("import os\nfrom outrigger import Machine, run\nclass Probe(Machine):\n")
            source.write(methods + "\nrun(Probe())\n")
        return self.start(file, hash_seed="random")


class Counter(ProgramTest):
    def test_bad_commands_are_refused_and_change_nothing(self):
        counter = self.start("counter.py")
        self.assertNotIn("applied", counter.hello)
        results = counter.apply("5", "x", {"base64": "/w=="}, "9" * 5000, "-7")
        self.assertEqual([results[0], results[4]], ["5", "-2"])
        for result in results[1:4]:
            self.assertEqual(list(result), ["refused"])
        self.assertEqual(counter.query(""), "-2")

    def test_unknown_operation_gets_an_empty_answer(self):
        counter = self.start("counter.py")
        self.assertEqual(counter.ask("operation-of-a-later-version"), {})
        self.assertEqual(counter.ask("sync"), {})

    def test_program_stops_when_standard_input_ends(self):
        self.assertEqual(self.start("counter.py").end(), (0, ""))

    def test_state_is_restored_from_a_file_or_from_the_request(self):
        counter = self.start("counter.py")
        counter.apply("41")
        copy = self.copy(counter, "counter.py")
        self.assertEqual(copy.apply("1"), ["42"])
        copy.ask("restore", state=7, applied={"index": 9, "term": 1})
        self.assertEqual(copy.query(""), "7")


class Bank(ProgramTest):
    def test_overdraft_is_refused_and_changes_nothing(self):
        bank = self.start("bank.py")
        results = bank.apply("deposit ann 100", "transfer ann bob 30", "transfer ann bob 71")
        self.assertEqual(results, ["100", "70", {"refused": "ann has only 70"}])
        balances = {"ann": 70, "bob": 30}
        self.assertEqual(json.loads(bank.query("")), balances)
        copy = self.copy(bank, "bank.py")
        self.assertEqual(json.loads(copy.query("")), balances)
        self.assertEqual(copy.query("bob"), "30")


class Helper(ProgramTest):
    def test_print_does_not_break_the_protocol(self):
        probe = self.probe("""
            def apply(self, command, entry):
                print("from print")
                os.system("echo from a child; cat")
                return "result"
        """)
        self.assertEqual(probe.apply("c"), ["result"])
        self.assertEqual(probe.end(), (0, "from print\nfrom a child\n"))

    def test_results_can_be_text_bytes_or_json(self):
        probe = self.probe("""
            def apply(self, command, entry):
                return {"text": "é\\ud800", "bytes": b"\\xff", "json": [1, None]}[command]
        """)
        results = probe.apply("text", "bytes", "json")
        self.assertEqual(results, ["é?", {"base64": "/w=="}, "[1, null]"])

    def test_binary_program_gets_all_commands_as_bytes(self):
        probe = self.probe("""
            binary = True
            def apply(self, command, entry):
                return repr(command)
        """)
        self.assertEqual(probe.apply("a", {"base64": "/w=="}), ["b'a'", "b'\\xff'"])

    def test_random_numbers_and_order_of_sets_are_the_same_on_all_nodes(self):
        methods = """
            def apply(self, command, entry):
                return [entry.random.random(), entry.random.random(), list({"a", "b", "c", "d"})]
        """
        first, second = self.probe(methods).apply("", ""), self.probe(methods).apply("", "")
        self.assertEqual(first, second)
        self.assertNotEqual(first[0], first[1])

    def test_unexpected_exception_names_its_command_and_stops_the_program(self):
        probe = self.probe("""
            def apply(self, command, entry):
                return 1 // int(command)
        """)
        entries = [{"index": 5 + i, "time_ms": 1, "command": c} for i, c in enumerate("101")]
        answer = probe.ask("apply", entries=entries, upto={"index": 7, "term": 1})
        self.assertEqual((answer["entry"], answer["error"][:17]), (6, "ZeroDivisionError"))
        status, errors = probe.end()
        self.assertEqual(status, 1)
        self.assertIn("ZeroDivisionError", errors)

    def test_exception_without_a_text_is_reported_like_any_other(self):
        probe = self.probe("""
            def query(self, query, *_):
                import outrigger
                base = outrigger.Refused if query == "refuse" else Exception
                raise type("Mute", (base,), {"__str__": lambda it: it.missing})
            apply = query
            def perform(self, effect):
                self.query(effect.name)
        """)
        text = "<exception str() failed>"
        effect = {"id": "1-0", "time_ms": 0, "data": None}
        self.assertEqual(probe.apply("refuse"), [{"refused": text}])
        self.assertEqual(probe.query("fail"), {"refused": f"Mute: {text}"})
        self.assertEqual(probe.ask("perform", effect={**effect, "name": "fail"}, attempt=1), {"error": f"Mute: {text}"})
        self.assertEqual(probe.ask("perform", effect={**effect, "name": "refuse"}, attempt=1), {"result": {"refused": text}})

    def test_error_of_the_machine_blames_no_command(self):
        for cause in ("OSError(28, 'full')", "MemoryError()", "sqlite3.OperationalError('full')"):
            probe = self.probe(f"""
                def apply(self, command, entry):
                    import sqlite3
                    raise ValueError("cannot sell") from {cause}
            """)
            with self.assertRaises(EOFError):
                probe.apply("")
            self.assertEqual(probe.end()[0], 1)

    def test_mistake_in_a_statement_blames_its_command(self):
        for statement in ("SELECT nothing_of_this_name", "SELEKT 1", "DELETE FROM missing"):
            probe = self.probe(f"""
                def apply(self, command, entry):
                    import sqlite3
                    sqlite3.connect(":memory:").execute("{statement}")
            """)
            entries = [{"index": 6, "time_ms": 1, "command": ""}]
            answer = probe.ask("apply", entries=entries, upto={"index": 6, "term": 1})
            self.assertEqual((answer["entry"], answer["error"][:16]), (6, "OperationalError"))
            self.assertEqual(probe.end()[0], 1)

    def test_result_that_is_not_json_blames_its_command(self):
        probe = self.probe("""
            def apply(self, command, entry):
                return {command}
        """)
        entries = [{"index": 6, "time_ms": 1, "command": ""}]
        answer = probe.ask("apply", entries=entries, upto={"index": 6, "term": 1})
        self.assertEqual(answer["entry"], 6)
        self.assertRegex(answer["error"], "the result is not JSON: .* set ")

        class Prices(outrigger.Machine):
            def apply(self, command, entry):
                return {"price": decimal.Decimal(command)}

        with self.assertRaisesRegex(TypeError, "the result is not JSON: .* Decimal "):
            outrigger.Simulation(Prices()).submit("1.10")

    def test_apply_that_would_never_run_is_refused_at_the_start(self):
        class Waits(outrigger.Machine):
            async def apply(self, command, entry):
                pass

        class Yields(outrigger.Machine):
            def apply(self, command, entry):
                yield

        for machine in (Waits(), Yields()):
            with self.assertRaisesRegex(TypeError, "must not be async"):
                outrigger.Simulation(machine)

    def test_unexpected_exception_in_a_query_only_refuses_the_query(self):
        probe = self.probe("""
            def query(self, query):
                return {"a": 1}[query]
        """)
        self.assertEqual(probe.query("b"), {"refused": "KeyError: 'b'"})
        self.assertEqual(probe.query("a"), "1")

    def test_data_that_would_be_lost_is_refused(self):
        for name, value, reason in (
            ("state", {1: set()}, "set in self.state at the key 1"),
            ("left", 10, "put self.left into it"),
        ):
            machine = outrigger.Machine()
            machine.check()
            setattr(machine, name, value)
            with self.assertRaisesRegex(TypeError, reason):
                machine.check()

    def test_program_whose_data_would_be_lost_stops_at_the_first_command(self):
        probe = self.probe("""
            def apply(self, command, entry):
                self.last = command
        """)
        with self.assertRaises(EOFError):
            probe.apply("")
        self.assertTrue(probe.end()[1].endswith("put self.last into it\n"))

    def test_module_is_started_again_with_the_same_options(self) -> None:
        os.mkdir(os.path.join(self.directory, "app"))
        with open(os.path.join(self.directory, "app", "main.py"), "w") as source:
            source.write("import sys, outrigger\n"
                         "vars(sys).pop('orig_argv', None)\n"  # As in Python 3.9.
                         "outrigger.run(outrigger.Machine())\n"
                         "print(__package__, sys.flags.optimize, sys.argv[1:])")
        printed = subprocess.check_output(
            [sys.executable, "-O", "-m", "app.main", "a b", ""], cwd=self.directory, input=b"",
            env={**os.environ, "PYTHONPATH": HERE, "PYTHONHASHSEED": "1"}, stderr=subprocess.STDOUT,
        )
        self.assertEqual(printed, b"app 1 ['a b', '']\n")


class State(ProgramTest):
    def evaluator(self, methods: str = "") -> Program:
        """Commands and queries are code, in which `s` is the state."""
        return self.probe("""
            state = {}
            def apply(self, command, entry):
                exec(command, {"s": self.state})
            def query(self, query):
                return eval(query, {"s": self.state})
            """ + methods)

    def restore(self, program: Program) -> bytes:
        file = os.path.join(self.directory, "snapshot")
        self.assertEqual(program.ask("snapshot", file=file), {"file": True})
        program.ask("restore", file=file)
        with open(file, "rb") as saved:
            return saved.read()

    def test_values_are_restored_exactly(self) -> None:
        program = self.evaluator()
        for value in [
            "{1: 2, '1': 3, None: 4, (1, b'a'): 5}", "(1, [2, ()])", "b'\\xff'", "{'b': 1, 'a': 2}",
            "[float('nan'), -1e999, -0.0, 1.0, True, -2**70]", "chr(0xd83d) + chr(0xde00)",
        ]:
            self.assertEqual(program.apply(f"s['a'] = {value}"), ["null"])
            self.restore(program)
            self.assertEqual(program.query("ascii(s['a'])"), ascii(eval(value)))

    def test_shared_deep_and_huge_values_are_restored(self) -> None:
        program = self.evaluator()
        for command, check in [
            ("s['a'] = {}; s['b'] = [s['a']]", "s['a'] is s['b'][0]"),
            ("s['a'] = (s,)", "s['a'][0] is s"),
            ("s['a'] = 10**5000", "s['a'] == 10**5000"),
            ("for n in range(5000): s['a'] = [n, s.get('a')]", "s['a'][1][0] == 4998"),
        ]:
            program.apply("s.clear()", command)
            self.restore(program)
            self.assertEqual(program.query(check), "true", command)

    def test_only_a_json_state_is_readable_as_json(self) -> None:
        program = self.evaluator()
        program.apply("s['a'] = [1, {}]")
        self.assertEqual(self.restore(program), b'{"a": [1, {}]}')
        program.apply("s[1] = 1")
        self.assertRaises(ValueError, json.loads, self.restore(program))

    def test_refusals_do_not_depend_on_batches_or_restores(self) -> None:
        bad = "s['n'] += 1; s['tags'] = set()"
        commands = ["s['n'] = 1", bad, "s['a'] = [0] * 999", "del s['a']", bad,
                    "s['a'] = [[0] * 999, [len]]", "s['n'] += 1"]
        together, alone = self.evaluator(), self.evaluator()
        results = together.apply(*commands)
        self.assertEqual([i for i, result in enumerate(results) if result != "null"], [1, 4, 5])
        self.assertIn("set in self.state at the key 'tags'", results[1]["refused"])
        for command, result in zip(commands, results):
            self.assertEqual(alone.apply(command), [result])
            self.restore(alone)
        self.assertEqual([together.query("s"), alone.query("s")], ['{"n": 2}'] * 2)

    def test_cache_agrees_with_the_state_after_a_command_that_cannot_be_saved(self) -> None:
        for cache, names in [
            ("_names = None", ["a", "b"]),
            ("_names = []", ["a", "bad", "b"]),  # Nothing could build it again: no undo.
            ("""_names = []
            def restore(self, state):
                self.state.clear()
                self.state.update(state)
                self._names = list(state)""", ["a", "b"]),
        ]:
            program = self.probe("""
            state = {}
            def apply(self, name, entry):
                self._names = self._names or list(self.state)
                self._names.append(name)
                self.state[name] = set() if name == "bad" else 1
                return [self._names, list(self.state), self.cluster]
            """ + cache)
            self.assertEqual(json.loads(program.apply("a", "bad", "b")[2]), [names, names, "c1"])

    def test_undo_keeps_objects_and_their_order(self) -> None:
        program = self.evaluator()
        program.apply("s.update(a=([1],), b=s)")
        before = program.query("repr(s), id(s['a'][0])")
        for bad in ["s.pop('a')[0].append(len); s['a'] = len", "s['a'][0][0] = {(len,): 1}"]:
            self.assertIn("refused", program.apply(bad)[0])
            self.assertEqual(program.query("repr(s), id(s['a'][0])"), before)

    def test_own_snapshot_can_extend_the_default(self) -> None:
        program = self.evaluator("def snapshot(self): return {**super().snapshot(), 'v': 2}")
        program.apply("s['a'] = 1")
        self.assertEqual(self.restore(program), b'{"a": 1, "v": 2}')

    def test_snapshot_of_a_large_state_fails_with_the_reason(self) -> None:
        program = self.evaluator()
        program.apply("s['a'] = [0] * 999", "s['tags'] = set()")
        error = program.ask("snapshot", file=os.path.join(self.directory, "failed"))["error"]
        self.assertIn("set in self.state at the key 'tags'", error)
        program.apply("del s['tags']")
        self.restore(program)
        self.assertEqual(program.end()[1].splitlines()[-1], error)

    def test_own_snapshot_is_json_with_a_warning_if_that_changes_it(self) -> None:
        program = self.evaluator("def snapshot(self): return {1: (2,)}")
        self.assertEqual(self.restore(program), b'{"1": [2]}')
        self.assertIn("JSON changes the value of snapshot()", program.end()[1])

    def test_query_with_a_result_that_is_not_json_is_refused(self) -> None:
        self.assertIn("the result is not JSON", self.evaluator().query("{1}")["refused"])

    def test_nan_in_a_result_is_null(self) -> None:
        result = self.evaluator().query("[float('nan'), -1e999, 'NaN']")
        self.assertEqual(result, '[null, null, "NaN"]')


class Modules(ProgramTest):
    def write(self, name, text=""):
        path = os.path.join(os.path.realpath(self.directory), name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as source:
            source.write(text)
        return path

    def test_hello_lists_loaded_files_that_are_not_installed(self):
        own = [self.write(name) for name in ("app/rules/__init__.py", "app/rules/é.py", "lib/a.py")]
        for name in ("app/unused.py", "app/site-packages/b.py", "app/\udcff/c.py"):
            self.write(name)
        main = self.write("app/main.py", """if True:
            import sys, sqlite3, outrigger
            sys.path += [sys.path[0] + end for end in ("/../lib", "/site-packages", "/\\udcff")]
            import rules.é, a, b, c
            sys.modules.update(blocked=None, strange=7)
            sys.prefix = sys.path[0]  # As after `python3 -m venv .`
            outrigger.run(outrigger.Machine())
        """)
        expected = sorted([main, *own, os.path.join(HERE, "outrigger.py")])
        self.assertEqual(self.start(main).hello["modules"], expected)

    def test_surroundings_change_with_the_files_of_a_package_and_not_with_its_place(self):
        def surroundings(place, rate, late):
            self.write(f"{place}/site-packages/tax.py", f"RATE = {rate}")
            self.write(f"{place}/site-packages/money/__init__.py", "__version__ = '1.2'")
            self.write(f"{place}/site-packages/money/late.py", late)
            self.write(f"{place}/site-packages/unused.py")
            return self.start(self.write(f"{place}/main.py", """if True:
                import sys, sqlite3, outrigger
                sys.path.append(sys.path[0] + "/site-packages")
                import money, tax
                outrigger.run(outrigger.Machine())
            """)).hello["surroundings"]

        first, other = surroundings("a", 19, "a"), surroundings("c", 17, "b")
        self.assertLessEqual({"money", "outrigger", "python", "tax"}, set(first))
        self.assertFalse({"main", "sqlite3", "unused"} & set(first))
        self.assertRegex(first["money"], r"^1\.2 \w{8}$")
        self.assertEqual(surroundings("b", 19, "a"), first)
        self.assertEqual({name for name in first if first[name] != other[name]}, {"money", "tax"})

    def test_late_module_is_listed_and_never_loaded_after_an_edit(self):
        for root, late in (("site-packages", "shop.late"), ("src", "shop.late"), ("app", "flat")):
            package = os.path.dirname(self.write(f"{root}/shop/__init__.py", f"""if True:
                import outrigger
                class Shop(outrigger.Machine):
                    def query(self, query):
                        import {late}
            """))
            file = self.write(f"{root}/{late.replace('.', '/')}.py")
            program = self.start(self.write("app/main.py", f"""if True:
                import sys, outrigger
                sys.path.insert(0, {os.path.dirname(package)!r})
                import shop
                outrigger.run(shop.Shop())
            """))
            self.assertEqual(program.hello["package"], {"python": package})
            self.assertIn(file, program.hello["modules"])
            self.assertNotIn("shop", program.hello["surroundings"])
            self.write(file, "edited = True")
            self.assertRaises(EOFError, program.query, "")
            self.assertIn(f"{file} has changed", program.end()[1])

    def test_edit_that_keeps_size_and_time_of_a_module_takes_effect(self):
        main = self.write("main.py", """if True:
            import outrigger, rules
            class Shop(outrigger.Machine):
                def query(self, query): return rules.PRICE
            outrigger.run(Shop())
        """)
        modes = py_compile.PycInvalidationMode
        for mode in (modes.TIMESTAMP, modes.UNCHECKED_HASH):
            for price in "12":
                rules = self.write("rules.py", f"PRICE = {price}")
                os.utime(rules, (1, 1))
                if price == "1":
                    py_compile.compile(rules, invalidation_mode=mode)
                program = self.start(main)
                self.assertEqual(program.query(""), price)
                self.assertEqual("is out of date" in program.end()[1], price == "2")


class LargeSnapshot(ProgramTest):
    """A snapshot into a named pipe does not end until the test reads the pipe."""

    def large(self, methods=""):
        program = self.probe("""
            state = {"a": [0] * 20_000}
            def apply(self, command, entry):
                exec(command, {"s": self.state, "os": os})
            def query(self, query):
                return eval(query, {"s": self.state, "os": os})
            """ + methods)
        watchdog = threading.Timer(30, program.process.kill)
        watchdog.start()
        self.addCleanup(watchdog.cancel)
        self.file = os.path.join(self.directory, "snapshot")
        return program

    def hold(self, program):
        """Begins a snapshot. Returns the id of the request, the pipe and the child."""
        pipe = os.path.join(self.directory, f"pipe{program.id}")
        os.mkfifo(pipe)
        request = program.send("snapshot", file=pipe)
        self.assertEqual(program.query("1"), "1")
        (child,) = self.children(program)
        return request, pipe, child

    def status(self, process):
        """Returns state and parent of a process. One that is gone counts as a zombie."""
        with contextlib.suppress(OSError), open(f"/proc/{process}/stat", "rb") as stat:
            state, parent = stat.read().rpartition(b")")[2].split()[:2]
            return state, int(parent)
        return b"Z", 0

    def children(self, program):
        processes = map(int, filter(str.isdigit, os.listdir("/proc")))
        return [each for each in processes if self.status(each)[1] == program.process.pid]

    def wait_until(self, condition):
        deadline = time.monotonic() + 30
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            os.sched_yield()

    def wait_until_ready(self, child):
        def is_first_to_be_killed():
            # In one read: a second one would get the end of a newer value.
            with open(f"/proc/{child}/oom_score_adj", "rb", buffering=0) as score:
                return int(score.read(64)) == 1000
        self.wait_until(is_first_to_be_killed)

    def test_commands_continue_and_are_not_in_the_snapshot(self):
        program = self.large()
        program.apply("import atexit; atexit.register(print, 'at exit')")
        settings = "(gc := __import__('gc')).isenabled(), gc.get_threshold(), os.listdir('/dev/fd')"
        before = program.query(settings)
        request, pipe, _ = self.hold(program)
        self.assertEqual(program.apply(f"s['b'] = '{'x' * 200_000}'"), ["null"])
        with open(pipe) as saved:
            self.assertEqual(json.load(saved), {"a": [0] * 20_000})
        self.assertEqual(program.receive(request), {"file": True})
        self.assertEqual(self.children(program), [])
        self.assertEqual(program.query(settings), before)
        self.assertEqual(program.end(), (0, "at exit\n"))

    def test_few_long_values_are_a_large_state(self):
        program = self.large()
        program.apply("s['a'] = ['x' * 2_000_000]")
        self.hold(program)

    def test_child_keeps_no_file_and_runs_no_handler_of_the_program(self):
        program = self.large()
        program.apply("import signal; signal.signal(signal.SIGUSR1, lambda *_: os._exit(1))",
                      "os.open('/dev/zero', os.O_RDONLY)")
        request, pipe, child = self.hold(program)
        self.wait_until_ready(child)
        # The standard streams, and the pipe for the report.
        self.wait_until(lambda: len(os.listdir(f"/proc/{child}/fd")) == 4)
        os.kill(child, signal.SIGUSR1)
        with open(pipe) as saved:
            saved.read()
        self.assertEqual(program.receive(request), {"file": True})

    def test_error_of_the_child_is_the_answer(self):
        program = self.large()
        program.apply("s['tags'] = set()")
        request = program.send("snapshot", file=self.file)
        error = program.receive(request)["error"]
        self.assertRegex(error, "^TypeError: set in self.state at the key 'tags'")
        program.apply("del s['tags']")
        self.hold(program)
        self.assertEqual(program.end()[1].splitlines()[-1], error)

    def test_killed_child_fails_the_snapshot_and_the_next_one_needs_no_child(self):
        program = self.large()
        request, _, child = self.hold(program)
        os.kill(child, signal.SIGKILL)
        self.assertIn("signal 9; it may have lacked memory", program.receive(request)["error"])
        self.assertEqual(self.children(program), [])
        program.apply("os.fork = lambda: os._exit(1)")
        self.assertEqual(program.ask("snapshot", file=self.file), {"file": True})

    def test_child_ends_if_its_parent_has_closed_the_pipe_before_it_is_ready(self):
        """A killed parent closes its files a moment before the child gets another parent."""
        program = self.large()
        program.apply(
            "os.pipe = lambda pipe=os.pipe, os=os: "
            "(os.close((ends := pipe())[0]), os.open(os.devnull, os.O_RDONLY), ends[1])[1:]")
        pipe = os.path.join(self.directory, "pipe")
        os.mkfifo(pipe)
        self.assertIn("without a result", program.ask("snapshot", file=pipe)["error"])

    def test_newer_snapshot_ends_the_older_one(self):
        program = self.large()
        older, _, _ = self.hold(program)
        newer = program.send("snapshot", file=self.file)
        self.assertIn("error", program.receive(older))
        self.assertEqual(program.receive(newer), {"file": True})
        self.assertEqual(self.children(program), [])

    def test_end_of_input_ends_program_and_child(self):
        program = self.large()
        _, _, child = self.hold(program)
        self.assertEqual(program.end(), (0, ""))
        self.assertFalse(os.path.exists(f"/proc/{child}"))

    def test_child_ends_when_the_program_is_killed(self):
        program = self.large()
        _, _, child = self.hold(program)
        self.wait_until_ready(child)
        program.process.kill()
        self.wait_until(lambda: self.status(child)[0] == b"Z")

    def test_program_saves_the_state_itself_if_fork_fails(self):
        program = self.large()
        program.apply("def fail(): raise OSError(12, 'no memory')\nos.fork = fail")
        self.assertEqual(program.ask("snapshot", file=self.file), {"file": True})
        self.assertEqual(program.query("__import__('gc').isenabled()"), "true")
        self.assertIn("no memory", program.end()[1])

    def test_no_child_if_the_program_could_notice_it_or_the_state_is_small(self):
        for methods, command in [
            ("def snapshot(self): return 1", ""),
            ("def save(self, file): super().save(file)", ""),
            ("", "import _thread, signal; _thread.start_new_thread(signal.pause, ())"),
            ("", "import signal; signal.signal(signal.SIGCHLD, print)"),
            ("", "s['a'] = [0] * 999"),
        ]:
            program = self.large(methods)
            program.apply(command, "os.fork = lambda: os._exit(1)")
            self.assertEqual(program.ask("snapshot", file=self.file), {"file": True})


class Sqlite(ProgramTest):
    def test_killed_program_continues_at_its_stored_position(self):
        sqlite = self.start("sqlite.py")
        self.assertEqual(sqlite.hello["applied"], {"index": 0, "term": 0})
        results = sqlite.apply("CREATE TABLE t (a)", "INSERT INTO t VALUES (1), (2)")
        self.assertEqual(results, ["0", "2"])
        self.assertEqual(sqlite.ask("sync"), {})
        sqlite.ask("apply", entries=[], upto={"index": 5, "term": 2})
        sqlite.process.kill()
        sqlite.process.wait()
        sqlite = self.start("sqlite.py")
        self.assertEqual(sqlite.hello["applied"], {"index": 5, "term": 2})
        self.assertEqual(json.loads(sqlite.query("SELECT a FROM t")), [{"a": 1}, {"a": 2}])

    def test_program_killed_during_a_transaction_gets_its_commands_again(self):
        sqlite = self.start("sqlite.py")
        sqlite.apply("CREATE TABLE t (a)")
        endless = "WITH RECURSIVE c AS (SELECT 1 UNION ALL SELECT 1 FROM c) SELECT count(*) FROM c"
        entries = [
            {"index": index, "time_ms": 0, "command": command}
            for index, command in enumerate(["INSERT INTO t VALUES (1)", endless], 2)
        ]
        request = {"id": 9, "op": "apply", "entries": entries, "upto": {"index": 3, "term": 1}}
        sqlite.process.stdin.write(json.dumps(request).encode() + b"\n")
        sqlite.process.stdin.flush()
        file = os.path.join(self.directory, "database.sqlite")
        with contextlib.closing(sqlite3.connect(file, timeout=0, isolation_level=None)) as other:
            with self.assertRaisesRegex(sqlite3.OperationalError, "database is locked"):
                while True:  # Until the program has started its transaction.
                    other.execute("BEGIN IMMEDIATE")
                    other.execute("ROLLBACK")
        sqlite.process.kill()
        sqlite.process.wait()
        sqlite = self.start("sqlite.py")
        self.assertEqual(sqlite.hello["applied"], {"index": 1, "term": 1})
        self.assertEqual(sqlite.query("SELECT a FROM t"), "[]")

    def test_snapshot_restores_data_and_position(self):
        sqlite = self.start("sqlite.py")
        sqlite.apply("CREATE TABLE t (a)", "INSERT INTO t VALUES (x'ff')", "DELETE FROM t",
                     '[["INSERT INTO t VALUES (?)", "it\'s"]]')
        copy = self.copy(sqlite, "sqlite.py")
        query = "SELECT rowid, a FROM t"
        self.assertEqual(copy.query(query), sqlite.query(query))
        copy.process.kill()
        copy.process.wait()
        self.assertEqual(self.start("sqlite.py", "copy").hello["applied"], {"index": 4, "term": 1})

    def test_nodes_agree_on_time_and_random_numbers(self):
        commands = [
            "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b, c DEFAULT CURRENT_TIMESTAMP)",
            "INSERT INTO t (a, b) VALUES (random(), datetime('now', 'localtime', '+1 day'))",
            "INSERT INTO t (a, b) VALUES (hex(randomblob(4)), strftime('%s'))",
            "INSERT INTO t (a, b) VALUES (last_insert_rowid(), changes())",
        ]
        together, alone = self.start("sqlite.py"), self.start("sqlite.py", "alone")
        together.apply(*commands)
        for command in commands[:-1]:
            alone.apply(command)
        alone.end()
        alone = self.start("sqlite.py", "alone")
        alone.index = len(commands) - 1
        alone.apply(commands[-1])
        rows = together.query("SELECT * FROM t")
        self.assertEqual(rows, alone.query("SELECT * FROM t"))
        first, second, _ = json.loads(rows)
        self.assertEqual((first["b"], first["c"]), ("2025-01-02 00:00:00", "2025-01-01 00:00:00"))
        self.assertEqual(second["b"], "1735689600")

    def test_refused_commands_change_nothing(self):
        sqlite = self.start("sqlite.py")
        sqlite.apply("CREATE TABLE t (a UNIQUE)", "INSERT INTO t VALUES (1)",
                     "CREATE TABLE child (a REFERENCES t (a))", "INSERT INTO child VALUES (1)")
        refused = [
            "nonsense", "[", "[1]", '["SELECT 1"]', '[["SELECT ?", {}]]', "SELECT 1; SELECT 2",
            "INSERT OR FAIL INTO t VALUES (2), (1)", "INSERT OR ROLLBACK INTO t VALUES (1)",
            '[["INSERT INTO t VALUES (3)"], ["INSERT INTO t VALUES (1)"]]',
            "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT command", "RELEASE command", "VACUUM",
            "PRAGMA foreign_keys = OFF", "ATTACH 'other' AS other", "CREATE TEMP TABLE u (a)",
            "DROP TABLE OUTRIGGER", "UPDATE outrigger SET position = NULL",
            "SELECT total_changes()", "INSERT INTO child VALUES (2)", "DROP TABLE t",
            "CREATE TABLE u (a REFERENCES t (a) DEFERRABLE INITIALLY DEFERRED)",
        ]
        for command, result in zip(refused, sqlite.apply(*refused)):
            self.assertIn("refused", result, command)
        self.assertEqual(sqlite.query("SELECT a FROM t"), '[{"a": 1}]')
        self.assertEqual(sqlite.apply("DELETE FROM child RETURNING a"), ['[{"a": 1}]'])

    def test_queries_cannot_write(self):
        sqlite = self.start("sqlite.py")
        sqlite.apply("CREATE TABLE t (a)")
        other = os.path.join(self.directory, "other")
        for query in ["INSERT INTO t VALUES (1)", "DROP TABLE t", "PRAGMA query_only = OFF",
                      f"ATTACH '{other}' AS other", f"VACUUM INTO '{other}'", "BEGIN"]:
            self.assertIn("refused", sqlite.query(query), query)
        self.assertFalse(os.path.exists(other))
        self.assertEqual(sqlite.query('[["SELECT ? AS a", "x"]]'), '[{"a": "x"}]')


def problem(status, outcome):
    return status, json.dumps({"outcome": outcome, "detail": f"detail of {status}"})


DROPPED = None
SESSION = (201, '{"session": "000000000000000d", "ttl_ms": 3600000}')


class Node(http.server.BaseHTTPRequestHandler):
    """Gives the prepared answers, one after the other. Repeats the last one."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        self.server.login = self.headers["Authorization"]
        if int(self.headers["Content-Length"]) > 100_000:
            return self.send_error(413)
        body = self.rfile.read(int(self.headers["Content-Length"]))
        session = self.headers["Outrigger-Session"], self.headers["Outrigger-Sequence"]
        self.server.requests.append((self.path.split("?")[0], *session, body.decode()))
        answers = self.server.answers
        answer = answers.pop(0) if len(answers) > 1 else answers[0]
        if answer is DROPPED:
            self.close_connection = True
            return
        if isinstance(answer, bytes):  # With its head.
            self.close_connection = answer.endswith(b"cut")
            self.wfile.write(answer)
            return
        self.send_response(answer[0])
        self.send_header("Content-Length", str(len(answer[1].encode())))
        self.send_header("Outrigger-Index", "7")
        self.end_headers()
        self.server.connection = self.connection
        self.wfile.write(answer[1].encode())

    def log_message(self, *_):
        pass


class Clock:
    """Replaces the module `time` in the client. Pauses take no time."""

    now = 0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


class Client(unittest.TestCase):
    def setUp(self):
        patch = unittest.mock.patch.object(outrigger, "time", Clock())
        patch.start()
        self.addCleanup(patch.stop)

    def client(self, *answers):
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
        self.server.daemon_threads = True
        self.server.requests, self.server.answers = [], list(answers)
        self.port = self.server.server_port
        thread = threading.Thread(target=self.server.serve_forever, args=[0.01])
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)
        return self.closed_later(outrigger.Client([f"127.0.0.1:{self.port}"]))

    def closed_later(self, client):
        self.addCleanup(client.close)
        return client

    def test_result_has_the_type_of_the_command(self):
        client = self.client(SESSION, (200, "é"), (200, "é"), (200, "é"))
        self.assertEqual(client.submit("é"), "é")
        self.assertEqual(client.submit(b"b"), "é".encode())
        self.assertEqual(client.query("q"), "é")
        session = "000000000000000d"
        self.assertEqual(self.server.requests, [
            ("/v1/sessions", None, None, ""),
            ("/v1/submit", session, "1", "é"),
            ("/v1/submit", session, "2", "b"),
            ("/v1/query", None, None, "q"),
        ])

    def test_usual_head_needs_no_parser_and_any_other_head_is_still_read(self) -> None:
        head = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\noutrigger-index: 7\r\n%s\r\n\r\n"
        client = self.client(head % b"content-length: 9" + b"cut", head % b"content-length: 1" + b"a",
                             head % b"content-length: 0", head % b"content-length: 100000" + b"b" * 100_000,
                             head % b"transfer-encoding: chunked" + b"1\r\nc\r\n0\r\n\r\n",
                             head % b"content-length: 1\r\nconnection: close" + b"d")
        with unittest.mock.patch("http.client.HTTPResponse.begin", side_effect=AssertionError):
            answers = [client.query(after_index=0) for _ in range(3)]
        self.assertEqual(answers, [("a", 7), ("", 7), ("b" * 100_000, 7)])
        self.assertEqual([client.query(after_index=0) for _ in range(3)], [("c", 7), ("d", 7), ("d", 7)])

    def test_retry_has_the_same_session_and_sequence_number(self):
        client = self.client(SESSION, DROPPED, problem(503, "unknown"), (200, "1"), (200, "2"))
        self.assertEqual(client.submit("a"), "1")
        self.assertEqual(client.submit("b"), "2")
        first, second, third, next_command = self.server.requests[1:]
        self.assertEqual(first, ("/v1/submit", "000000000000000d", "1", "a"))
        self.assertEqual([second, third], [first, first])
        self.assertEqual(next_command[2:], ("2", "b"))

    def test_second_node_is_used_if_the_first_does_not_run(self):
        self.client(SESSION, (200, "1"))
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))  # Refuses connections, because it does not listen.
            endpoints = [f"127.0.0.1:{port}" for port in (unused.getsockname()[1], self.port)]
            client = self.closed_later(outrigger.Client(",".join(endpoints)))
            self.assertEqual(client.submit("a"), "1")
            client = outrigger.Client(endpoints[:1])
            self.assertRaises(outrigger.Refused, client.submit, "a")
            self.assertRaises(outrigger.Unknown, client.query, "q")

    def test_refused_command_is_not_repeated(self):
        client = self.client(SESSION, problem(422, "refused"))
        with self.assertRaisesRegex(outrigger.Refused, "^detail of 422$"):
            client.submit("a")
        self.assertEqual(len(self.server.requests), 2)

    def test_error_tells_what_is_known_when_time_runs_out(self):
        for error, answers in [
            (outrigger.Refused, [problem(503, "unknown")]),
            (outrigger.Unknown, [DROPPED, problem(503, "unknown")]),
            (outrigger.Unknown, [problem(504, "unknown")]),
            (outrigger.Unknown, [(503, "from a proxy")]),
            (outrigger.Unknown, [(502, "from a proxy"), (401, "from a proxy")]),
            (outrigger.Unknown, [(504, "from a proxy")]),
            (outrigger.Unknown, [DROPPED, problem(401, "refused")]),
            (outrigger.Refused, [DROPPED, problem(422, "refused")]),
            (outrigger.Committed, [(424, '{"outcome": "unknown", "detail": "", "index": 7}')]),
            (outrigger.Committed, [problem(202, "committed"), DROPPED]),
            (outrigger.Committed, [problem(504, "committed"), DROPPED]),
        ]:
            with self.subTest(answers):
                client = self.client(SESSION, *answers)
                self.assertRaises(error, client.submit, "a")

    def test_applied_command_without_result_is_committed(self):
        self.assertRaises(outrigger.Committed, self.client(SESSION, (204, "")).submit, "a")

    def test_expired_session_is_replaced(self):
        second = (201, '{"session": "00000000000000ff"}')
        client = self.client(SESSION, problem(410, "unknown"), second, (200, "1"))
        self.assertEqual(client.submit("a"), "1")
        self.assertEqual(self.server.requests[3], ("/v1/submit", "00000000000000ff", "1", "a"))

    def test_session_that_expires_between_attempts_makes_the_outcome_unknown(self):
        client = self.client(SESSION, DROPPED, problem(410, "unknown"), SESSION, (200, "2"))
        self.assertRaises(outrigger.Unknown, client.submit, "a")
        self.assertEqual(client.submit("b"), "2")

    def test_forked_process_has_its_own_session_although_a_request_is_in_progress(self) -> None:
        client = self.client(SESSION, DROPPED, (201, '{"session": "child"}'), (200, "1"))

        def fork(_seconds: float) -> None:
            if (child := os.fork()) == 0:
                try:
                    signal.alarm(20)
                    client.submit("b")
                finally:
                    os._exit(0)
            os.waitpid(child, 0)

        with unittest.mock.patch.object(outrigger.time, "sleep", fork):
            client.submit("a")
        self.assertEqual([request[1:] for request in self.server.requests[3:]],
                         [("child", "1", "b"), ("000000000000000d", "1", "a")])

    def test_copy_has_its_own_session(self) -> None:
        client = self.client(*[SESSION, (200, "1")] * 3)
        client.submit("a")
        for other in [shallow_copy(client), pickle.loads(pickle.dumps(client))]:
            self.closed_later(other).submit("b")
        self.assertEqual([request[2] for request in self.server.requests], [None, "1"] * 3)

    def test_rejection_by_a_proxy_is_refused_at_once(self) -> None:
        for status in [401, 413]:
            with self.assertRaisesRegex(outrigger.Refused, f"status {status}"):
                self.client(SESSION, (status, "<html>")).submit("a")
            self.assertEqual(len(self.server.requests), 2)
        self.assertRaises(outrigger.Refused, self.client((200, "<html>")).submit, "a")

    def test_page_of_a_proxy_is_no_result(self) -> None:
        for status in b"200 OK", b"204 No Content":
            page = b"HTTP/1.1 %b\r\nContent-Length: 0\r\n\r\n" % status
            self.assertRaisesRegex(outrigger.Unknown, "not from Outrigger", self.client(SESSION, page).submit, "a")
            self.assertRaises(outrigger.Unknown, self.client(page).query)
            self.assertRaises(outrigger.Unavailable, self.client(page).submit, "a")

    def test_error_page_of_a_proxy_is_no_refusal_of_a_command(self) -> None:
        for page in [(302, ""), (404, ""), (410, "")]:
            self.assertRaises(outrigger.Unknown, self.client(SESSION, page).submit, "a")
            self.assertEqual(self.client(SESSION, page, (200, "1")).submit("a"), "1")
            self.assertRaises(outrigger.Refused, self.client(page, (200, "1")).query)

    def test_proxy_may_have_sent_the_command_to_another_node_before(self) -> None:
        self.client(SESSION, problem(503, "unknown"))
        client = self.closed_later(outrigger.Client(f"http://127.0.0.1:{self.port}"))
        self.assertRaises(outrigger.Unknown, client.submit, "a")

    def test_reused_sequence_number_is_refused_and_ends_the_session(self) -> None:
        client = self.client(SESSION, problem(409, "refused"), SESSION, (200, "1"))
        self.assertRaises(outrigger.Refused, client.submit, "a")
        self.assertEqual(client.submit("b"), "1")
        self.assertEqual([request[2] for request in self.server.requests], [None, "1"] * 2)

    def test_large_command_is_refused_at_once(self) -> None:
        client = self.client(SESSION, (200, "1"))
        client.submit("a")
        connection = client._link().nodes[0].idle[0].http
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)  # The write fails.
        self.assertRaisesRegex(outrigger.Refused, "status 413", client.submit, bytes(1 << 20))
        self.assertRaisesRegex(outrigger.Refused, "too large", client.submit, bytes(9 << 20))
        self.assertEqual((client.submit("a"), outrigger.time.now), ("1", 0))

    def test_endpoint_can_be_a_url(self) -> None:
        self.client((200, "1"))
        for endpoint, token, path, login in [
            (" http://127.0.0.1:{}/, ", "t\n", "/v1/query", "Bearer t"),
            ("http://a:b%40@127.0.0.1:{}/raft/", None, "/raft/v1/query", "Basic YTpiQA=="),
        ]:
            self.closed_later(outrigger.Client(endpoint.format(self.port), token=token)).query()
            self.assertEqual((self.server.requests[-1][0], self.server.login), (path, login))
        with self.assertRaisesRegex(ValueError, "^invalid endpoint 'localhost:x'"):
            outrigger.Client("http://a:secret@localhost:x")

    def test_interrupted_request_does_not_break_the_next(self) -> None:
        for method in ["socket.socket.sendall", "socket.socket.recv"]:
            client = self.client(SESSION, (200, "1"))
            self.server.handle_error = lambda *_: None
            client.submit("a")
            with unittest.mock.patch(method, side_effect=KeyboardInterrupt):
                self.assertRaises(KeyboardInterrupt, client.submit, "b")
            self.assertEqual((client.submit("c"), outrigger.time.now), ("1", 0))
            self.assertIn(("/v1/submit", "000000000000000d", "3", "c"), self.server.requests)

    def test_connection_that_the_server_closed_makes_nothing_unknown(self) -> None:
        client = self.client(SESSION, (200, "1"), problem(503, "unknown"))
        client.submit("a")
        self.server.connection.shutdown(socket.SHUT_RDWR)
        client._link().nodes[0].idle[0].http.sock.recv(1)  # Waits for the end.
        self.assertRaises(outrigger.Refused, client.submit, "b")

    def test_many_clients_cause_one_warning(self) -> None:
        client = self.client(*[SESSION, (200, "1")] * 100)
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            for _ in range(100):
                self.closed_later(shallow_copy(client)).submit("a")
        self.assertEqual(sum("create one Client" in str(each.message) for each in caught), 1)


if __name__ == "__main__":
    unittest.main()
