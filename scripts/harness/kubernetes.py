"""A kube-apiserver on a store with etcd's API. Both check the other's certificate."""

import base64
import http.client
import json
import os
import secrets
import ssl
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .cluster import Cluster
from .node import ETCD
from .run import PATIENCE_S, Run, fail

Object = dict[str, Any]
PORT_OFFSET = 60
# The name that kubeadm gives to this certificate.
CLIENT = "kube-apiserver-etcd-client"


def make_certificates(run: Run) -> None:
    """Writes NAME.pem and NAME.key for `ca`, `server` and `client`."""
    new = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    signed = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
    for file, name, more in ("ca", "ca", ""), ("server", "server", signed), ("client", CLIENT, signed):
        command = f"{new} -subj /CN={name} -keyout {file}.key -out {file}.pem {more}"
        subprocess.run(command.split(), cwd=run.root, check=True, capture_output=True)


def start_store(cluster: Cluster) -> list[str]:
    """Starts nodes that serve only the apiserver's certificate. Returns their URLs."""
    root = cluster.run.root
    tls = f"--http-certificate {root}/server.pem --http-certificate-key {root}/server.key"
    cluster.start("--etcd", f"--raft-flags=--client-auth all {tls}")
    for words in ["trust", str(root / "ca.pem")], ["grant", CLIENT, "write"]:
        if cluster.command("access", *words).returncode:
            fail(f"access {words[0]} has failed")
    return [f"https://127.0.0.1:{node.port + ETCD}" for node in cluster.nodes]


def named(name: str, size: int = 0) -> Object:
    """Returns a ConfigMap or Secret whose data has this many characters of base64."""
    return {"metadata": {"name": name}, "data": {"v": base64.b64encode(os.urandom(size * 3 // 4)).decode()}}


class ApiServer:
    def __init__(self, run: Run, urls: list[str]) -> None:
        self.run, self.urls, self.port = run, urls, run.port_base + PORT_OFFSET
        self.token, self.local = secrets.token_hex(16), threading.local()
        self.tls = ssl.create_default_context(cafile=run.root / "ca.pem")
        self.process: subprocess.Popen[bytes] | None = None
        self.starts = 0
        (run.root / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")

    def start(self, *flags: str) -> None:
        """Starts it, or starts it again. Returns when its caches are filled."""
        self.stop()
        self.starts += 1
        command = f"""kube-apiserver --etcd-servers={",".join(self.urls)} --etcd-cafile=ca.pem
            --etcd-certfile=client.pem --etcd-keyfile=client.key --bind-address=127.0.0.1
            --advertise-address=127.0.0.1 --secure-port={self.port} --endpoint-reconciler-type=none
            --tls-cert-file=server.pem --tls-private-key-file=server.key --token-auth-file=tokens.csv
            --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/16
            --service-account-issuer=https://127.0.0.1 --service-account-key-file=server.pem
            --service-account-signing-key-file=server.key""".split()
        self.process = self.run.start_server(
            f"apiserver{self.starts}", [*command, *flags], lambda: self.ask("GET", "/readyz")[0] == 200
        )
        self.run.stack.callback(self.stop)

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self) -> str:
        return "".join(log.read_text(errors="replace") for log in self.run.root.glob("apiserver*.log"))

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=PATIENCE_S, context=self.tls)

    def ask(self, method: str, path: str, body: Object | None = None) -> tuple[int, bytes]:
        """Each thread keeps its connection. A failure has the status 0."""
        if getattr(self.local, "starts", 0) != self.starts:
            self.local.starts, self.local.connection = self.starts, self.connect()
        connection = self.local.connection
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        try:
            connection.request(method, path, body and json.dumps(body).encode(), headers)
            answer = connection.getresponse()
            return answer.status, answer.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            return 0, str(error).encode()

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        status, answer = self.ask(method, path, body)
        if status // 100 != 2:
            fail(f"{method} {path}: {status} {answer[:300]!r}")
        return dict(json.loads(answer))

    def watch(self, path: str) -> Iterator[Object]:
        connection = self.connect()
        connection.request("GET", f"{path}&watch=1", headers={"Authorization": f"Bearer {self.token}"})
        return map(json.loads, connection.getresponse())

    def namespace(self, name: str, resource: str = "configmaps") -> str:
        """Creates it. Returns the path of a resource in it."""
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        return f"/api/v1/namespaces/{name}/{resource}"

    def create(self, path: str, count: int, size: int, clients: int) -> None:
        def create_share(first: int) -> None:
            for number in range(first, count, clients):
                self.call("POST", path, named(f"o{number:06}", size))

        with ThreadPoolExecutor(clients) as pool:
            list(pool.map(create_share, range(clients)))
