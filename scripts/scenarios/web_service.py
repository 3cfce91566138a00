#!/usr/bin/env python3
"""Sends commands through nginx, a web service with 4 forked workers, and nginx again to 3 nodes.

nginx asks for a password and keeps its connections. The service uses its client before it forks.
Fails unless each command gets its own result and is applied once. Needs nginx and gunicorn.
"""

import argparse
import base64
import collections
import contextlib
import json
import time
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.node import HTTP
from harness.run import PATIENCE_S, Run, begin, fail
from harness.web import Connection, listens

BROWSERS = 8
WORKERS = 4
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
    with contextlib.closing(Connection(port, PATIENCE_S)) as connection:
        connection.request("POST", "/", command.encode(), LOGIN)
        answer = connection.getresponse()
        if answer.status != 200:
            fail(f"command {command!r} got the status {answer.status}")
        return answer.read().decode(), answer.headers["Worker"]


def start_all(run: Run) -> int:
    """Returns the port of nginx."""
    root, port, service = run.root, run.port_base + 30, run.port_base + 31
    cluster = Cluster(run, dev="data")
    nodes = "".join(f"server 127.0.0.1:{node.port + HTTP};" for node in cluster.nodes)
    (root / "service.py").write_text(SERVICE)
    (root / "passwords").write_text("ann:{PLAIN}secret\n")
    (root / "nginx.conf").write_text(NGINX.format(port=port, service=service, nodes=nodes))
    cluster.start(*run.save_program("orders.py", MACHINE))
    nginx = ["nginx", "-p", str(root), "-c", "nginx.conf", "-e", "stderr"]
    run.start_server("nginx", nginx, lambda: listens(port))
    gunicorn = [
        "gunicorn", "--preload", f"--workers={WORKERS}", f"--bind=127.0.0.1:{service}",
        "--log-level=warning", f"--env=CLUSTER=http://ann:secret@127.0.0.1:{port}/cluster",
        "service",
    ]
    # gunicorn puts its control socket into that directory.
    run.start_server("gunicorn", gunicorn, lambda: listens(service), XDG_RUNTIME_DIR=str(root))
    return port


def send(port: int, commands: list[str]) -> set[str]:
    """Returns the workers that answered."""
    with ThreadPoolExecutor(BROWSERS) as browsers:
        answers = list(browsers.map(lambda command: post(port, command), commands))
    for command, (result, _) in zip(commands, answers):
        if result != command:
            fail(f"command {command} got the result of command {result}")
    return {worker for _, worker in answers}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--commands", type=int, default=10_000, help="number of commands")
    parser.add_argument("--idle-s", type=float, default=0, help="pause after half of the commands")
    with begin(parser, "web-service", "release") as run:
        commands = [str(number) for number in range(run.given.commands)]
        port, half = start_all(run), len(commands) // 2
        workers = send(port, commands[:half])
        time.sleep(run.given.idle_s)
        workers |= send(port, commands[half:])
        applied = json.loads(post(port, "")[0])
        statuses = collections.Counter((run.root / "statuses").read_text().split())
        if sorted(applied) != sorted(["start", *commands]):
            fail(f"{len(applied) - 1} commands applied, {len(set(applied)) - 1} different")
        if len(workers) != WORKERS:
            fail(f"{len(workers)} workers answered, not {WORKERS}")
    print(f"{len(commands)} commands through {WORKERS} workers: each applied once, none unknown")
    print(f"statuses at nginx: {dict(statuses)}")


if __name__ == "__main__":
    main()
