"""One client with many requests at a time, against a server whose answers the test decides."""

import http.server
import json
import os
import queue
import threading
import time
import unittest
import unittest.mock
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import outrigger

PATIENCE_S = 30


class Request(http.server.BaseHTTPRequestHandler):
    """Opens sessions by itself. Other requests wait for `answer`."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        url = urllib.parse.urlsplit(self.path)
        self.after_index = dict(urllib.parse.parse_qsl(url.query)).get("after_index")
        self.numbers = tuple(int(self.headers.get(f"Outrigger-{name}", 0))
                             for name in ("Session", "Sequence", "Acked-Below"))
        self.answers = queue.Queue()
        if url.path == "/v1/sessions":
            self.server.sessions += 1
            self.answer(json.dumps({"session": str(self.server.sessions)}), 201)
        else:
            self.server.requests.put(self)
        body, status, index = self.answers.get(timeout=PATIENCE_S)
        if body is None:
            self.close_connection = True
            return
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Outrigger-Index", str(index))
        self.end_headers()
        self.wfile.write(body.encode())

    def answer(self, body, status=200, index=1):
        """Without a body, it closes the connection."""
        self.answers.put((body, status, index))

    def fail(self, status, outcome):
        self.answer(json.dumps({"outcome": outcome, "detail": "detail"}), status)

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


class Client(unittest.TestCase):
    def setUp(self):
        self.server = Server(("127.0.0.1", 0), Request)
        self.server.requests, self.server.sessions = queue.Queue(), 0
        threading.Thread(target=self.server.serve_forever, args=[0.01], daemon=True).start()
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)
        self.client = outrigger.Client(f"127.0.0.1:{self.server.server_port}")
        self.addCleanup(self.client.close)
        self.threads = ThreadPoolExecutor(64)
        self.addCleanup(self.threads.shutdown)

    def next_request(self):
        return self.server.requests.get(timeout=PATIENCE_S)

    def begin(self, method, *arguments):
        """Returns the future result of a call, and its request."""
        return self.threads.submit(method, *arguments), self.next_request()

    def test_threads_share_one_session_and_32_connections(self):
        results = [self.threads.submit(self.client.submit, str(n)) for n in range(40)]
        first = [self.next_request() for _ in range(32)]
        self.assertEqual({request.numbers for request in first}, {(1, n + 1, 1) for n in range(32)})
        for request in first:
            request.answer(request.body)
        for _ in range(8):
            request = self.next_request()
            self.assertIn(request, first)  # One object serves a connection.
            request.answer(request.body)
        self.assertEqual([result.result() for result in results], [str(n) for n in range(40)])

    def test_busy_thread_does_not_overtake_one_that_waits(self):
        """With 200 threads on a cluster, one of them got no turn for 12 seconds."""
        with unittest.mock.patch.object(outrigger, "_MAX_REQUESTS", 1):
            _, request = self.begin(lambda: [self.client.query("busy") for _ in range(2)])
            self.threads.submit(self.client.query, "waits")
            deadline = time.monotonic() + PATIENCE_S
            while len(self.client._link().places.queue) < 2:
                self.assertLess(time.monotonic(), deadline)
                os.sched_yield()
            for body in ("waits", "busy"):
                request.answer("")
                request = self.next_request()
                self.assertEqual(request.body, body)
            request.answer("")

    def test_unanswered_command_is_not_acknowledged_and_limits_the_window(self):
        with unittest.mock.patch.object(outrigger, "_WINDOW", 3):
            slow, held = self.begin(self.client.submit, "slow")
            for sequence in (2, 3):
                result, request = self.begin(self.client.submit, "fast")
                self.assertEqual(request.numbers, (1, sequence, 1))
                request.answer("")
                result.result()
            with unittest.mock.patch.object(self.client, "_timeout", 0.02):
                self.assertRaisesRegex(outrigger.Refused, "much older", self.client.submit, "")
            result = self.threads.submit(self.client.submit, "waits")
            held.answer("")
            request = self.next_request()
            self.assertEqual(request.numbers, (1, 4, 4))
            request.answer("")
            self.assertEqual([slow.result(), result.result()], ["", ""])

    def test_session_that_expires_under_several_commands_is_replaced_once(self):
        calls = [self.begin(self.client.submit, command) for command in "abc"]
        for result, request in calls[:2]:
            request.fail(410, "unknown")
            again = self.next_request()
            self.assertEqual(again.numbers[0], 2)
            again.answer("done")
            self.assertEqual(result.result(), "done")
        result, request = calls[2]
        request.answer(None)  # This attempt may have been applied.
        self.next_request().fail(410, "unknown")
        self.assertRaises(outrigger.Unknown, result.result)
        result, request = self.begin(self.client.submit, "d")
        self.assertEqual(request.numbers, (2, 3, 3))
        request.answer("")

    def test_only_the_first_attempt_of_a_query_may_be_stale(self):
        result, request = self.begin(lambda: self.client.query("q", max_stale_ms=0))
        self.assertIn("max_stale_ms=0&", request.path)
        request.fail(504, "refused")
        request = self.next_request()
        self.assertNotIn("max_stale_ms", request.path)
        request.answer("new")
        self.assertEqual(result.result(), "new")
        self.assertRaises(ValueError, self.client.query, "q", 1, max_stale_ms=1)

    def test_queries_that_wait_block_no_other_request(self):
        waiting = [self.begin(self.client.query, b"q", 7) for _ in range(33)]
        result, request = self.begin(self.client.query, "q")
        self.assertIsNone(request.after_index)
        request.answer("now")
        self.assertEqual(result.result(), "now")
        for result, request in waiting:
            self.assertEqual(request.after_index, "7")
            request.answer("later", index=9)
            self.assertEqual((result.result().result, result.result().index), (b"later", 9))

    def test_watch_yields_changes_and_follows_the_index_until_it_is_stopped(self):
        stop, after_index = threading.Event(), 0
        results = self.threads.submit(list, self.client.watch("q", stop))
        for body, index in [("", 5), ("", 5), ("", 6), ("a", 2**51), (None, 2**51), ("b", 3)]:
            request = self.next_request()
            self.assertEqual(request.after_index, str(after_index))
            request.answer(body, index=(after_index := index))
        self.next_request().fail(424, "unknown")
        request = self.next_request()
        stop.set()
        request.answer("c")
        self.assertEqual(results.result(), ["", "a", "b"])

    def test_watch_ends_when_its_query_is_refused(self):
        results, request = self.begin(list, self.client.watch("q"))
        request.fail(422, "refused")
        self.assertRaises(outrigger.Refused, results.result)


if __name__ == "__main__":
    unittest.main()
