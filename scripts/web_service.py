#!/usr/bin/env python3
"""Sends commands through nginx, a web service with 4 forked workers, and nginx again to 3 nodes.

nginx asks for a password and keeps its connections. The service uses its client before it forks.
Fails unless each command gets its own result and is applied once. Needs nginx and gunicorn.
"""

import argparse
import base64
import collections
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BROWSERS = 8
WORKERS = 4
PATIENCE_S = 60
LOGIN = {"Authorization": "Basic " + base64.b64encode(b"ann:secret").decode()}

MACHINE = """
from outrigger import Machine, run

class Orders(Machine):
    state = []

    def apply(self, command, entry):
        self.state.append(command)
        return command

    def query(self, query):
        return self.state

run(Orders())
"""

SERVICE = """
import os
from outrigger import Client

client = Client(os.environ["CLUSTER"])
client.submit("start")

def application(request, respond):
    command = request["wsgi.input"].read()
    result = client.submit(command) if command else client.query(b"")
    respond("200 OK", [("Worker", str(os.getpid())), ("Content-Length", str(len(result)))])
    return [result]
"""

NGINX = """
daemon off; master_process off; pid nginx.pid;
events {{}}
http {{
  log_format status $status;
  access_log statuses status;
  client_body_temp_path temp; proxy_temp_path temp;
  fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
  upstream service {{ server 127.0.0.1:{service}; keepalive 16; }}
  upstream nodes {{ {nodes} keepalive 16; }}
  server {{
    listen 127.0.0.1:{port};
    auth_basic shop; auth_basic_user_file passwords;
    proxy_http_version 1.1; proxy_set_header Connection ""; proxy_next_upstream off;
    location / {{ proxy_pass http://service; }}
    location /cluster/ {{ proxy_pass http://nodes/; }}
  }}
}}
"""


def post(port: int, command: str) -> tuple[str, str]:
    """Returns the result, and the process id of the worker."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    with contextlib.closing(connection):
        connection.request("POST", "/", command.encode(), LOGIN)
        answer = connection.getresponse()
        if answer.status != 200:
            sys.exit(f"FAILED: command {command!r} got the status {answer.status}")
        return answer.read().decode(), answer.headers["Worker"]


def start(stack: contextlib.ExitStack, root: Path, port: int, command: list[str]) -> None:
    """Returns when the server listens."""
    # gunicorn puts its control socket there.
    variables = os.environ | {"XDG_RUNTIME_DIR": str(root)}
    server = stack.enter_context(subprocess.Popen(command, cwd=root, env=variables))
    stack.callback(server.send_signal, signal.SIGINT)
    deadline = time.monotonic() + PATIENCE_S
    while server.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 1):
            return
        time.sleep(0.05)
    sys.exit(f"FAILED: {command[0]} did not start")


def start_all(stack: contextlib.ExitStack, root: Path, outrigger: str, port_base: int) -> int:
    """Returns the port of nginx."""
    port, service = port_base + 30, port_base + 31
    nodes = "".join(f"server 127.0.0.1:{port_base + offset};" for offset in (3, 13, 23))
    shutil.copy(Path(__file__).resolve().parents[1] / "examples/python/outrigger.py", root)
    (root / "orders.py").write_text(MACHINE)
    (root / "service.py").write_text(SERVICE)
    (root / "passwords").write_text("ann:{PLAIN}secret\n")
    (root / "nginx.conf").write_text(NGINX.format(port=port, service=service, nodes=nodes))

    data = ["--data", str(root / "data")]
    stack.callback(subprocess.call, [outrigger, *data, "stop"], stdout=subprocess.DEVNULL)
    subprocess.check_output([
        outrigger, "dev", "--detach", *data, "--port-base", str(port_base),
        "--", sys.executable, str(root / "orders.py"),
    ])
    start(stack, root, port, ["nginx", "-p", str(root), "-c", "nginx.conf", "-e", "stderr"])
    start(stack, root, service, [
        "gunicorn", "--preload", f"--workers={WORKERS}", f"--bind=127.0.0.1:{service}",
        "--log-level=warning", f"--env=CLUSTER=http://ann:secret@127.0.0.1:{port}/cluster",
        "service",
    ])
    return port


def send(port: int, commands: list[str]) -> set[str]:
    """Returns the workers that answered."""
    with ThreadPoolExecutor(BROWSERS) as browsers:
        answers = list(browsers.map(lambda command: post(port, command), commands))
    for command, (result, _) in zip(commands, answers):
        if result != command:
            sys.exit(f"FAILED: command {command} got the result of command {result}")
    return {worker for _, worker in answers}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--outrigger", default="target/release/outrigger", help="the program")
    parser.add_argument("--commands", type=int, default=10_000, help="number of commands")
    parser.add_argument("--idle-s", type=float, default=0, help="pause after half of the commands")
    parser.add_argument("--port-base", type=int, default=21_000 + os.getpid() % 20 * 40,
                        help="first of 32 ports")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    commands, half = [str(number) for number in range(options.commands)], options.commands // 2
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        port = start_all(stack, Path(directory), options.outrigger, options.port_base)
        workers = send(port, commands[:half])
        time.sleep(options.idle_s)
        workers |= send(port, commands[half:])
        applied = json.loads(post(port, "")[0])
        statuses = collections.Counter(Path(directory, "statuses").read_text().split())
    if sorted(applied) != sorted(["start", *commands]):
        sys.exit(f"FAILED: {len(applied) - 1} commands applied, {len(set(applied)) - 1} different")
    if len(workers) != WORKERS:
        sys.exit(f"FAILED: {len(workers)} workers answered, not {WORKERS}")
    print(f"{len(commands)} commands through {WORKERS} workers: each applied once, none unknown")
    print(f"statuses at nginx: {dict(statuses)}")


if __name__ == "__main__":
    main()
