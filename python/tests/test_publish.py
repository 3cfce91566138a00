"""`scripts/release.sh` publishes all or stops before anything, and a second run finishes the job.

It runs in a tree of its own, and finds release_mocks.py as `gh`, `npm` and `docker`.
"""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.first_python

TAG = "v1.2.3"
TARBALL = "outrigger-1.2.3.tgz"
FOR_LINUX = [
    TARBALL,
    "outrigger-1.2.3-manual.tar.gz",
    "outrigger-1.2.3-aarch64-linux.tar.gz",
    "outrigger-1.2.3-x86_64-linux.tar.gz",
    "outrigger_1.2.3_amd64.deb",
    "outrigger_1.2.3_arm64.deb",
    "outrigger_db-1.2.3-py3-none-manylinux_2_17_aarch64.musllinux_1_1_aarch64.whl",
    "outrigger_db-1.2.3-py3-none-manylinux_2_17_x86_64.musllinux_1_1_x86_64.whl",
]
FOR_MAC = [
    "outrigger-1.2.3-aarch64-macos.tar.gz",
    "outrigger_db-1.2.3-py3-none-macosx_11_0_arm64.whl",
]
SAVED_IMAGES = ["outrigger-images-aarch64.tar.gz", "outrigger-images-x86_64.tar.gz"]
IMAGES = [
    f"registry.invalid/us/outrigger-{language}:1.2.3{machine}"
    for language in ("python", "node")
    for machine in ("", "-x86_64", "-aarch64")
]
RECORD = """import os, sys
sys.exit(sys.argv[1:] != ["check", os.environ["RECORDED"]])
"""
STATIC = 'mkdir -p "$CARGO_TARGET_DIR/dist" && echo built >"$CARGO_TARGET_DIR/dist/outrigger"'


def write_script(file: Path, line: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!/bin/sh\n{line}\n")
    file.chmod(0o755)


class Release:
    def __init__(self, root: Path) -> None:
        self.tree = root / "tree"
        self.target = root / "elsewhere"
        self.packages = self.target / "packages"
        self.world = root / "world"
        self.variables = {
            "PATH": f"{root / 'bin'}:{os.defpath}",
            "CARGO_TARGET_DIR": str(self.target),
            "WORLD": str(self.world),
            "RECORDED": "1.2.3",
            "REGISTRY": "registry.invalid/us",
            "REGISTRY_USER": "ann",
            "REGISTRY_PASSWORD": "invented",
        }

        self.world.mkdir()
        python = shlex.join([sys.executable, "-I", "-S"])
        mocks = shlex.quote(str(ROOT / "python/tests/support/release_mocks.py"))
        write_script(root / "bin/python3", f'exec {python} "$@"')
        for tool in ("gh", "npm", "docker"):
            write_script(root / "bin" / tool, f'exec {python} {mocks} {tool} "$@"')

        (self.tree / "scripts/checks").mkdir(parents=True)
        shutil.copy(ROOT / "scripts/release.sh", self.tree / "scripts")
        write_script(self.tree / "scripts/static.sh", STATIC)
        (self.tree / "scripts/checks/record.py").write_text(RECORD)
        (self.tree / "Cargo.toml").write_text('[workspace.package]\nversion = "1.2.3"\n')
        self.make_packages(FOR_LINUX + FOR_MAC, "first build")

    def make_packages(self, names: list[str], build: str) -> None:
        shutil.rmtree(self.packages, ignore_errors=True)
        self.packages.mkdir(parents=True)
        for name in names + SAVED_IMAGES:
            (self.packages / name).write_text(build)
        sums = subprocess.check_output(["sha256sum", *names], cwd=self.packages)
        (self.packages / "SHA256SUMS").write_bytes(sums)

    def fail_once(self, *calls: str) -> None:
        (self.world / "faults").write_text("\n".join(calls))

    def run(self, *words: str, code: int) -> str:
        done = subprocess.run(
            [self.tree / "scripts/release.sh", *words],
            env=self.variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert done.returncode == code, done.stdout
        return done.stdout

    def publish(self, code: int = 0) -> str:
        return self.run("publish", TAG, code=code)

    def lines_of(self, name: str) -> list[str]:
        file = self.world / name
        return file.read_text().splitlines() if file.exists() else []

    def wheels_for_pypi(self) -> set[str]:
        return {wheel.name for wheel in self.target.glob("released/wheels/*")}

    def assert_all_is_published_once(self, names: list[str], build: str = "first build") -> None:
        first, *others = self.lines_of("published")
        assert first == "release"
        assert sorted(others) == sorted(["npm", *IMAGES])
        assert (self.world / "npm.tgz").read_text() == build
        assert self.wheels_for_pypi() == {name for name in names if name.endswith(".whl")}

        files = {file.name: file.read_text() for file in (self.world / "assets").iterdir()}
        summed = [line.split()[1] for line in files.pop("SHA256SUMS").splitlines()]
        assert files == dict.fromkeys(names + SAVED_IMAGES, build)
        assert sorted(summed) == sorted(files)


@pytest.fixture
def release(tmp_path: Path) -> Release:
    return Release(tmp_path)


def test_later_run_publishes_nothing_again(release: Release) -> None:
    assert "warning" not in release.publish()
    release.publish()
    release.assert_all_is_published_once(FOR_LINUX + FOR_MAC)


@pytest.mark.parametrize("step", ["view", "create", "upload", "edit"])
def test_nothing_is_public_after_a_failure_of_gh(release: Release, step: str) -> None:
    release.fail_once(f"gh release {step}")
    release.publish(code=1)
    assert release.lines_of("published") == []
    assert release.wheels_for_pypi() == set()

    release.publish()
    release.assert_all_is_published_once(FOR_LINUX + FOR_MAC)


def test_npm_holds_up_nothing_and_later_gets_the_file_of_the_release(release: Release) -> None:
    release.fail_once("npm publish")
    assert "released on GitHub, but not at: npm." in release.publish(code=1)
    assert sorted(release.lines_of("published")) == sorted(["release", *IMAGES])
    assert len(release.wheels_for_pypi()) == 3

    release.make_packages(FOR_LINUX, "second build")
    release.publish()
    release.assert_all_is_published_once(FOR_LINUX + FOR_MAC, "first build")


@pytest.mark.parametrize("call", [f"docker push {IMAGES[-1]}", "docker manifest push"])
def test_second_run_finishes_npm_and_the_images(release: Release, call: str) -> None:
    release.fail_once("npm publish", call)
    assert "but not at: npm registry.invalid/us." in release.publish(code=1)

    release.publish()
    release.assert_all_is_published_once(FOR_LINUX + FOR_MAC)


def test_half_uploaded_release_keeps_no_file_of_the_earlier_run(release: Release) -> None:
    release.fail_once("gh release upload")
    release.publish(code=1)
    assert (release.world / "assets" / FOR_MAC[0]).exists()

    release.make_packages(FOR_LINUX, "second build")
    assert f"::warning::{TAG} has nothing for macOS" in release.publish()
    release.assert_all_is_published_once(FOR_LINUX, "second build")


def test_same_version_of_a_stranger_on_npm_is_an_error(release: Release) -> None:
    del release.variables["REGISTRY"]
    (release.world / "npm.tgz").write_text("of a stranger")
    assert "npm has another file as outrigger@1.2.3" in release.publish(code=1)
    assert release.lines_of("published") == ["release"]


@pytest.mark.parametrize("step", ["build", "publish"])
def test_tag_needs_its_version_and_its_record(release: Release, step: str) -> None:
    assert "Cargo.toml has the version 1.2.3" in release.run(step, "v1.2.4", code=1)
    release.variables["RECORDED"] = "1.2.2"
    assert "not each long stage has passed" in release.run(step, TAG, code=1)
    assert release.lines_of("calls") == []
    assert not (release.target / "dist").exists()


def test_build_without_a_tag_needs_no_record(release: Release) -> None:
    release.variables["RECORDED"] = "1.2.2"
    release.run("build", code=0)
    built = release.target / f"release-bin/Linux-{os.uname().machine}/outrigger"
    assert built.read_text() == "built\n"


def test_bad_packages_and_credentials_stop_it_before_github(release: Release) -> None:
    release.fail_once("docker login")
    assert "docker: the connection was reset" in release.publish(code=1)
    release.variables["REGISTRY_PASSWORD"] = ""
    assert "REGISTRY needs" in release.publish(code=1)
    (release.packages / TARBALL).write_text("cut off")
    assert "a package has changed" in release.publish(code=1)
    (release.packages / SAVED_IMAGES[0]).unlink()
    assert f"lacks {SAVED_IMAGES[0]}" in release.publish(code=1)

    assert [call.split()[:2] for call in release.lines_of("calls")] == [["docker", "login"]]
