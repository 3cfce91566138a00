"""A whole Kubernetes on this machine, with pods, and without a registry.

It runs in namespaces of its own. Outside of them, it makes only a cgroup, which it removes. Needs root,
cgroup v1, the programs in NEEDS, and the CNI plugins `bridge` and `host-local` in CNI_PATH.
"""

import hashlib
import io
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from .run import Run, fail, until

NEEDS = [
    "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl", "helm",
    "coredns", "containerd", "ctr", "runc", "nft", "ip", "unshare", "openssl",
]
CNI = Path(os.environ.get("CNI_PATH", "/usr/lib/cni"))
CGROUPS, INSIDE = Path("/sys/fs/cgroup"), "OUTRIGGER_SCENARIO_CGROUP"
ADDRESS, PODS, SERVICES = "10.200.0.1", "10.244.0.0/24", "10.96.0.0/16"
# The kubelet insists on these settings of the whole machine. It sees files in their place.
KERNEL = {
    "vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000, "kernel/keys/root_maxbytes": 25_000_000,
}

# Each file of a layer, by its path in the image: a file or directory of this machine, or a text.
Files = Mapping[str, Path | str]


def lacking() -> str | None:
    """Returns why this machine cannot run it."""
    if missing := [name for name in NEEDS if not shutil.which(name)]:
        return f"{missing[0]} is not installed"
    if not (CNI / "bridge").exists():
        return f"the CNI plugins are not in {CNI}"
    if not os.access(CGROUPS / "cpuset", os.W_OK):
        return "it needs root, and cgroup v1"
    if subprocess.call(["unshare", "--net", "--mount", "--pid", "--fork", "true"], stderr=subprocess.DEVNULL):
        return "namespaces are not allowed"
    return None


def isolate() -> None:
    """Starts this script again as the first process of new namespaces. All processes end with it."""
    if os.getppid() == 1 and INSIDE in os.environ:
        return
    name = f"outrigger-chart-{os.getpid()}"
    cgroups = {it.resolve() / name for it in CGROUPS.iterdir()}
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    unshare = ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--mount-proc", "--kill-child"]
    # The first process must collect orphans. A shell does.
    command = [*unshare, "sh", "-c", '"$@"; exit', "-", sys.executable, *sys.argv]
    try:
        for cgroup in cgroups:
            cgroup.mkdir()
        for setting in "cpuset.cpus", "cpuset.mems":
            (CGROUPS / "cpuset" / name / setting).write_text((CGROUPS / "cpuset" / setting).read_text())
        sys.exit(subprocess.run(command, env=os.environ | {INSIDE: name}, check=False).returncode)
    finally:
        for cgroup in filter(Path.exists, cgroups):
            remove = ["find", str(cgroup), "-depth", "-type", "d", "-delete"]
            until("the cgroup is removed", lambda: not subprocess.call(remove, stderr=subprocess.DEVNULL))  # noqa: B023


def libraries(programs: Iterable[Path]) -> dict[str, Path]:
    """Returns the shared libraries that these files need."""
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout
    return {path: Path(path) for path in re.findall(r"(/\S+) \(0x", listed)}


def add(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(content)
    archive.addfile(entry, io.BytesIO(content))


def layer(files: Files, leave_out: str = "^$") -> bytes:
    """`leave_out` is a pattern for paths in the image."""
    def choose(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.mode |= 0o555 if entry.mode & 0o100 else 0o444
        return None if re.search(leave_out, entry.name) else entry

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", dereference=True) as archive:
        for path, source in files.items():
            if isinstance(source, str):
                add(archive, path.lstrip("/"), source.encode())
            else:
                archive.add(source, path, filter=choose)
    return packed.getvalue()


class Kubernetes:
    """Call `isolate` first. Its own store is Outrigger, too."""

    def __init__(self, run: Run, pause: tuple[list[bytes], list[str]], caches_names: bool) -> None:
        """`pause` has the layers and the command of a container that only waits.

        With `caches_names`, the name server tells the old address of a pod for up to 30 s, as many do.
        """
        self.run, self.root = run, run.root / "kubernetes"
        self.root.mkdir()
        os.environ.update(KUBECONFIG=f"{self.root}/kubeconfig", HOME=str(self.root))
        self.prepare_machine()
        self.start_control_plane()
        self.start_runtime()
        self.add_image("pause", *pause)
        until("the apiserver is ready", lambda: self.works("get", "--raw", "/readyz"))
        self.start_node(caches_names)

    def shell(self, lines: str) -> None:
        subprocess.run(["sh", "-ec", lines], cwd=self.root, check=True, capture_output=True)

    def write(self, name: str, content: str | dict[str, Any]) -> str:
        (self.root / name).write_text(content if isinstance(content, str) else json.dumps(content))
        return str(self.root / name)

    def start(self, name: str, command: str) -> None:
        """It ends with the namespace."""
        with (self.run.root / f"{name}.out").open("w") as log:
            subprocess.Popen(command.split(), cwd=self.root, stdout=log, stderr=log)

    def prepare_machine(self) -> None:
        # So the files of the pods leave the run's directory at once, although they are in use.
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", self.root], check=True)
        self.run.stack.callback(subprocess.call, ["umount", "--lazy", self.root])
        for number, (setting, value) in enumerate(KERNEL.items()):
            self.shell(f"mount --bind {self.write(f'kernel{number}', str(value))} /proc/sys/{setting}")
        self.shell(f"""
            hostname node
            for path in /run /var/lib /var/log; do mount -t tmpfs tmpfs $path; done
            mount --make-rshared /
            ip link add eth0 type veth peer name nowhere
            ip address add {ADDRESS}/24 dev eth0
            for link in lo eth0 nowhere; do ip link set $link up; done
            ip route add default dev eth0
            echo 1 >/proc/sys/net/ipv4/ip_forward""")

    def start_control_plane(self) -> None:
        new = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
        self.shell(f"""
            {new} -subj /CN=ca -keyout ca.key -out ca.pem
            {new} -subj /CN=admin/O=system:masters -keyout admin.key -out admin.pem -CA ca.pem -CAkey ca.key \\
                -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{ADDRESS}
            kubectl config set-cluster it --server=https://{ADDRESS}:6443 --certificate-authority=ca.pem
            kubectl config set-credentials it --client-certificate=admin.pem --client-key=admin.key
            kubectl config set-context it --cluster=it --user=it
            kubectl config use-context it""")
        outrigger = os.path.abspath(self.run.given.outrigger)
        self.shell(f"{outrigger} new-cluster store")
        self.start("store", f"{outrigger} node store --etcd --bootstrap now --raft-flags=--client-auth=remote")
        self.start("apiserver", f"""kube-apiserver --etcd-servers=http://127.0.0.1:2379
            --advertise-address={ADDRESS} --service-cluster-ip-range={SERVICES} --authorization-mode=RBAC
            --client-ca-file=ca.pem --tls-cert-file=admin.pem --tls-private-key-file=admin.key
            --service-account-issuer=https://{ADDRESS} --service-account-key-file=admin.pem
            --service-account-signing-key-file=admin.key --kubelet-preferred-address-types=InternalIP
            --kubelet-client-certificate=admin.pem --kubelet-client-key=admin.key""")

    def start_runtime(self) -> None:
        bridge = {"type": "bridge", "isDefaultGateway": True, "hairpinMode": True,
                  "ipam": {"type": "host-local", "subnet": PODS}}
        self.write("pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})
        settings = self.write("containerd.toml", f"""
            version = 2
            root = "{self.root}/containerd"
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "local/pause:1"
            # Root in a container may lack the rights for these.
            restrict_oom_score_adj = true
            disable_apparmor = true
            cni = {{ bin_dir = "{CNI}", conf_dir = "{self.root}" }}""")
        self.start("containerd", f"containerd --config {settings}")
        until("containerd listens", Path("/run/containerd/containerd.sock").exists)

    def start_node(self, caches_names: bool) -> None:
        common = "--kubeconfig=kubeconfig --secure-port=0 --leader-elect=false"
        self.start("controllers", f"""kube-controller-manager {common} --flex-volume-plugin-dir=flex
            --service-account-private-key-file=admin.key --root-ca-file=ca.pem --pvclaimbinder-sync-period=1s""")
        self.start("scheduler", f"kube-scheduler {common}")
        settings = self.write("kubelet.yaml", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "cgroupDriver": "cgroupfs", "cgroupRoot": f"/{os.environ[INSIDE]}", "protectKernelDefaults": True,
            "oomScoreAdj": 0, "failSwapOn": False, "volumePluginDir": f"{self.root}/flex",
            "evictionHard": {"memory.available": "100Mi"}, "imageGCHighThresholdPercent": 100,
            "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "resolvConf": "",
            "syncFrequency": "10s", "authentication": {"x509": {"clientCAFile": f"{self.root}/ca.pem"}},
        })
        self.start("kubelet", f"""kubelet --config={settings} --kubeconfig=kubeconfig --node-ip={ADDRESS}
            --root-dir={self.root}/kubelet""")
        self.start("proxy", f"""kube-proxy --kubeconfig=kubeconfig --proxy-mode=nftables --cluster-cidr={PODS}
            --conntrack-max-per-core=0 --oom-score-adj=0""")
        self.write("Corefile", f""". {{
            bind {ADDRESS}
            kubernetes cluster.local {{
                kubeconfig kubeconfig it
                ttl 30
            }}
            {"cache 30" if caches_names else ""}
        }}""")
        self.start("dns", "coredns")
        until("the node is ready", lambda: self.works("wait", "--for=condition=Ready", "node/node", "--timeout=1s"))
        until("pods can be made", lambda: self.works("get", "serviceaccount", "default"))

    def add_image(self, name: str, layers: list[bytes], command: list[str] | None = None) -> str:
        """Returns its full name."""
        tag, digests = f"local/{name}:1", [hashlib.sha256(it).hexdigest() for it in layers]
        config = {
            "os": "linux", "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
            "config": {"Entrypoint": command, "Env": ["PATH=/usr/local/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{it}" for it in digests]},
        }
        manifest = [{"Config": "config", "RepoTags": [tag], "Layers": digests}]
        with tarfile.open(self.root / "image.tar", "w") as archive:
            add(archive, "manifest.json", json.dumps(manifest).encode())
            add(archive, "config", json.dumps(config).encode())
            for digest, content in zip(digests, layers):
                add(archive, digest, content)
        self.shell("ctr -n k8s.io images import image.tar")
        return tag

    def add_volumes(self, count: int) -> None:
        """Each serves one claim, once."""
        anywhere = [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]
        volumes = []
        for number in range(count):
            (path := self.root / f"volume{number}").mkdir()
            volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": {
                "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": anywhere}}}})
        self.kubectl("create", "-f", "-", given=json.dumps({"apiVersion": "v1", "kind": "List", "items": volumes}))

    def attempt(self, *command: str, given: str = "") -> "subprocess.CompletedProcess[str]":
        return subprocess.run(command, input=given, capture_output=True, text=True, check=False)

    def works(self, *words: str) -> bool:
        return self.attempt("kubectl", *words).returncode == 0

    def command(self, *command: str, given: str = "") -> str:
        """Runs a command that must succeed. Returns its output."""
        done = self.attempt(*command, given=given)
        if done.returncode:
            fail(f"{' '.join(command)}: {done.stdout}{done.stderr}")
        return done.stdout.strip()

    def kubectl(self, *words: str, given: str = "") -> str:
        return self.command("kubectl", *words, given=given)

    def keep_logs(self) -> None:
        """Writes the state and the output of the pods beside the other logs of the run."""
        for pod in self.attempt("kubectl", "get", "pods", "-o", "name").stdout.split():
            for kind, words in ("output", ["logs", "--all-containers"]), ("state", ["describe"]):
                done = self.attempt("kubectl", *words, pod)
                (self.run.root / f"{pod[4:]}-{kind}.log").write_text(done.stdout + done.stderr)
