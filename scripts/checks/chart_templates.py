#!/usr/bin/env python3
"""What the Helm chart renders and refuses, with and without access to Kubernetes. Needs only helm.

A small server stands for Kubernetes, and answers the chart's lookups. scenarios/chart.py runs real pods.
"""

import json
import os
import re
import subprocess
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

CHART = os.environ.get("CHART", str(Path(__file__).resolve().parents[2] / "packaging/chart"))
OWN_SECRETS = {"keySecret": "key", "tlsSecret": "tls"}
PROGRAM = {"program": {"image": "shop:1", "command": ["python3", "shop.py"]}}
BUCKET: dict[str, Any] = {"bucket": "s3://backups/shop", "secret": "shop-bucket"}
BUCKET_FILES = [
    'secretName: "shop-bucket"', "mountPath: /etc/outrigger/bucket,",
    "KEY_FILE, value: /etc/outrigger/bucket/archive.key", "CREDENTIALS, value: /etc/outrigger/bucket/credentials",
]
KINDS = {
    "v1": ["ConfigMap", "PersistentVolumeClaim", "Pod", "Secret", "Service"],
    "apps/v1": ["Deployment", "StatefulSet"], "batch/v1": ["Job"], "policy/v1": ["PodDisruptionBudget"],
}

# Each object of the namespace by the end of its path, such as secrets/shop-key.
Objects = dict[str, dict[str, Any]]


class Kubernetes(BaseHTTPRequestHandler):
    objects: Objects

    def find(self, path: str) -> dict[str, Any] | None:
        if path == "/version":
            return {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}
        if path == "/api":
            return {"versions": ["v1"]}
        if path == "/apis":
            groups = [it.split("/")[0] for it in KINDS if "/" in it]
            return {"groups": [{"name": it, "versions": [{"groupVersion": f"{it}/v1", "version": "v1"}]} for it in groups]}
        group, _, name = path.split("/", 2)[-1].partition("/namespaces/default/")
        kinds = {f"{kind.lower()}s": kind for kind in KINDS.get(group, [])}
        if kinds and not name:
            resources = [{"name": it, "kind": kind, "namespaced": True, "verbs": ["get"]} for it, kind in kinds.items()]
            return {"groupVersion": group, "resources": resources}
        if name in kinds:
            return {"apiVersion": group, "kind": f"{kinds[name]}List", "items": []}
        if name in self.objects:
            return {"apiVersion": group, "kind": kinds[name.split("/")[0]], **self.objects[name]}
        return None

    def do_GET(self) -> None:
        found = self.find(self.path.partition("?")[0])
        self.send_response(404 if found is None else 200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(found or {}).encode())

    def log_message(self, *_: object) -> None:
        pass


def helm(values: dict[str, Any], objects: Objects | None = None, *flags: str) -> "subprocess.CompletedProcess[str]":
    """Without `objects`, the chart is only rendered."""
    handler = type("WithObjects", (Kubernetes,), {"objects": objects})
    with tempfile.TemporaryDirectory() as home, ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        access = [] if objects is None else ["--dry-run=server", "--disable-openapi-validation"]
        done = subprocess.run(
            ["helm", "template", "shop", CHART, "--kube-version=1.34.0", "--values=-", *access, *flags,
             f"--kube-apiserver=http://127.0.0.1:{server.server_port}"],
            input=json.dumps({"image": "outrigger:1"} | values), env={"HOME": home, "PATH": os.environ["PATH"]},
            capture_output=True, text=True, check=False, timeout=60)
        server.shutdown()
    return done


def pods(ready: int, **statuses: dict[str, Any]) -> Objects:
    """Three pods of an earlier revision."""
    found: Objects = {f"pods/{name.replace('_', '-')}": {"status": it} for name, it in statuses.items()}
    return found | {"statefulsets/shop": {"spec": {"replicas": 3}, "status": {"readyReplicas": ready} if ready else {}}}


class Chart(unittest.TestCase):
    def render(self, values: dict[str, Any], objects: Objects | None = None, *flags: str) -> str:
        done = helm(values, objects, *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def refused(self, reason: str, values: dict[str, Any], objects: Objects | None = None, *flags: str) -> None:
        done = helm(values, objects, *flags)
        self.assertTrue(done.returncode and reason in done.stderr, f"{values}: {done.stderr or 'it is rendered'}")

    def test_no_secret_is_made_where_an_existing_one_cannot_be_seen(self) -> None:
        for values in {}, {"keySecret": "key"}, {"tlsSecret": "tls"}:
            self.refused("set keySecret and tlsSecret", values)
        self.refused("set keySecret and tlsSecret", {}, None, "--is-upgrade")

    def test_secrets_are_made_once_also_in_a_namespace_that_does_not_exist_yet(self) -> None:
        self.assertEqual(self.render({}, {}).count("kind: Secret"), 2)
        made: Objects = {"secrets/shop-key": {}, "secrets/shop-tls": {}, "configmaps/kube-root-ca.crt": {}}
        self.assertNotIn("kind: Secret", self.render({}, made, "--is-upgrade"))

    def test_rendered_chart_is_always_the_same_and_has_no_hook(self) -> None:
        values = OWN_SECRETS | PROGRAM | {"archive": {"enabled": True}}
        first = self.render(values)
        self.assertEqual(first, self.render(values))
        self.assertNotRegex(first, "helm.sh/hook|kind: Job")

    def test_only_helm_gets_the_job_that_shrinks(self) -> None:
        self.assertIn("hook: pre-rollback\n", self.render({}, {}))
        five: Objects = {"statefulsets/shop": {"spec": {"replicas": 5}, "status": {"readyReplicas": 5}}}
        self.assertIn("hook: pre-rollback,pre-upgrade\n", self.render({}, five, "--is-upgrade"))
        self.assertNotIn("kind: Job", self.render(OWN_SECRETS, None, "--is-upgrade"))

    def test_only_helm_restores(self) -> None:
        values = OWN_SECRETS | {"restore": {"from": "main"}}
        self.refused("restore.from needs `helm install`", values)
        self.assertIn("hook-output-log-policy", self.render(values, {"persistentvolumeclaims/shop-archive": {}}))

    def test_nodes_get_key_and_credentials_of_their_bucket_as_files(self) -> None:
        text = self.render(OWN_SECRETS | {"archive": BUCKET | {"keepFor": "30d"}})
        for part in r'archive = \"s3://backups/shop\"', r'archive_keep_for = \"30d\"', *BUCKET_FILES:
            self.assertEqual(text.count(part), 1, part)
        self.assertNotIn("kind: Deployment", text)
        beside_volume = self.render(OWN_SECRETS | {"archive": BUCKET | {"enabled": True}})
        self.assertEqual([beside_volume.count(it) for it in BUCKET_FILES], [1] * len(BUCKET_FILES))
        self.assertNotIn("bucket", self.render(OWN_SECRETS))
        self.refused("needs archive.secret", OWN_SECRETS | {"archive": BUCKET | {"secret": ""}})
        self.refused("/archive/bucket", OWN_SECRETS | {"archive": BUCKET | {"bucket": "backups/shop"}})
        self.refused("use archive.bucket", OWN_SECRETS | {"settings": {"archive": "s3://backups/shop"}})

    def test_restore_from_a_bucket_needs_its_secret_and_no_claim(self) -> None:
        values = OWN_SECRETS | {"restore": {"from": "s3://backups/old"}}
        job = self.render(values | {"archive": {"secret": "shop-bucket"}}, {}, "--show-only=templates/restore.yaml")
        for part in '- "s3://backups/old"', *BUCKET_FILES:
            self.assertIn(part, job)
        self.assertNotIn("shop-archive", job)
        self.refused("needs archive.secret", values, {})

    def test_restore_below_the_old_prefix_names_what_it_replaces(self) -> None:
        old = "0123456789abcdef" * 2
        for source in "s3://backups/shop", f"s3://backups/shop/{old}/":
            values = OWN_SECRETS | {"archive": BUCKET, "restore": {"from": source}}
            self.refused("set restore.replaces", values, {})
            self.assertIn(old, self.render(values | {"restore": {"from": source, "replaces": old}}, {}))

    def test_argo_cd_never_deletes_the_archive(self) -> None:
        self.assertIn("Prune=false,Delete=false", self.render(OWN_SECRETS | {"archive": {"enabled": True}}))

    def test_upgrade_that_would_leave_pods_pending_is_refused_with_the_way_out(self) -> None:
        no_machine = {"conditions": [{"type": "PodScheduled", "reason": "Unschedulable"}]}
        no_image = {"containerStatuses": [{"state": {"waiting": {"reason": "ImagePullBackOff"}}}]}
        shared, running = {"separateMachines": False}, {"phase": "Running"}
        self.refused("delete statefulset shop", shared, pods(0, shop_0=running, shop_1=no_machine), "--is-upgrade")
        self.refused("shop-0 (ImagePullBackOff)", {}, pods(0, shop_0=no_image), "--is-upgrade")
        for objects in pods(2, shop_2=no_image), pods(0, shop_0=running), {}:
            self.render(shared, objects, "--is-upgrade")

    def test_pods_repel_only_those_that_ask_for_separate_machines(self) -> None:
        separate = self.render(OWN_SECRETS)
        self.assertRegex(separate, 'kubernetes.io/hostname.*"outrigger/separate":"true"')
        self.assertIn('outrigger/separate: "true"', separate)
        self.assertNotIn("outrigger/separate", self.render(OWN_SECRETS | {"separateMachines": False}))

    def test_trials_of_the_archive_get_the_settings_of_the_state_machine(self) -> None:
        cases: list[tuple[dict[str, Any], dict[str, Any], list[str]]] = [
            (PROGRAM, {}, []),
            (PROGRAM, {"answer_timeout_ms": 600_000, "versions": False}, ["--answer-timeout-ms=600000 --versions=false"]),
            (PROGRAM, {"answer_timeout_ms": 500, "state_machine_flags": "--answer-timeout-ms 900"}, ["--answer-timeout-ms 900"]),
            ({}, {"answer_timeout_ms": 500, "executable": "/app/shop"}, []),
        ]
        for program, settings, expected in cases:
            text = self.render(OWN_SECRETS | program | {"archive": {"enabled": True}, "settings": settings})
            self.assertEqual(re.findall('"--state-machine-flags=(.*)"', text), expected)

    def test_each_release_has_an_alert_for_its_archive(self) -> None:
        values = OWN_SECRETS | {"prometheus": {"enabled": True, "tokenSecret": "token", "rules": False, "labels": None}}
        self.assertIn('{schedule="main"}', self.render(values | {"archive": {"enabled": True}}))
        self.assertNotIn("PrometheusRule", self.render(values))
        self.refused("outrigger token monitor", OWN_SECRETS | {"prometheus": {"enabled": True}})

    def test_null_is_empty_or_refused_by_its_name(self) -> None:
        needed = ["imagePullPolicy", "replicas", "separateMachines", "storage", "clusterDomain"]
        names = re.findall(r"^(\w+):", Path(CHART, "values.yaml").read_text(), re.MULTILINE)
        # These lose a default.
        changing = dict.fromkeys(["resources", "podSecurityContext", "securityContext"])
        empty = dict.fromkeys(set(names) - {"image", *needed, *OWN_SECRETS, *changing})
        self.assertEqual(self.render(OWN_SECRETS | empty), self.render(OWN_SECRETS))
        self.render(OWN_SECRETS | changing)
        for name in needed:
            self.refused(f"'{name}'", OWN_SECRETS | {name: None})
        self.refused("archive.name is null", OWN_SECRETS | {"archive": {"enabled": True, "name": None}})


if __name__ == "__main__":
    unittest.main()
