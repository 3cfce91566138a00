#!/usr/bin/env bash
# Checks the package for Python, with the tools that requirements.txt pins.
#
#   python.sh setup [--all]   makes or reuses the virtual environment target/python; --all adds gunicorn and Playwright
#   python.sh lint            lints, the format of new files, and types
#   python.sh test [PYTHON]   all tests, in that environment or with this interpreter
#   python.sh some ARGUMENT…  pytest with these arguments, in that environment
#   python.sh oldest PYTHON ARGUMENT…
#                             the same with an old interpreter. It leaves out the tests that are marked `first_python`,
#                             which judge the node or need a browser, and does not list those that need a newer Python
#
#   BIN               directory of `outrigger`                 [target/debug]
#   CARGO_TARGET_DIR  directory for the virtual environments   [target]
#   PYTEST_ADDOPTS    more options, such as --durations=20
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools=$target/python
unset PYTHONDONTWRITEBYTECODE # Some interpreters come without bytecode, and would compile their library at each start.

fail() {
  echo "python.sh: $*" >&2
  exit 1
}

# Makes a virtual environment, unless it exists for this interpreter and these pins. Then installs what is missing.
environment() { # DIRECTORY PYTHON [GROUP…]
  local directory=$1 python=$2 origin groups pins
  origin=$("$python" -c 'import sys; assert sys.version_info >= (3, 10); print(sys.base_prefix, sys.version)' 2>/dev/null) ||
    fail "$python is not Python 3.10 or later: install that"
  origin+=$'\n'$(<scripts/checks/requirements.txt)
  if [[ ! -x $directory/bin/python3 || $(cat "$directory/origin" 2>/dev/null) != "$origin" ]]; then
    # The interpreter can be that of the old environment, which is about to go.
    python=$("$python" -c 'import os, sys; print(os.path.realpath(sys.executable))')
    "$python" -m venv --clear "$directory" ||
      fail "$python cannot make a virtual environment: install its modules venv and ensurepip (Debian: python3-venv)"
    echo "$origin" >"$directory/origin"
    touch "$directory/installed"
  fi
  groups=$(IFS='|' && echo "${*:3}")
  mapfile -t pins < <(sed -En "s/^([^# ]+)( +# ($groups))?$/\1/p" scripts/checks/requirements.txt | grep -vxFf "$directory/installed")
  ((${#pins[@]} > 0)) || return 0
  "$directory/bin/python3" -m pip install --quiet --disable-pip-version-check "${pins[@]}" >&2 ||
    fail "pip cannot install scripts/checks/requirements.txt: it needs PyPI, a mirror in PIP_INDEX_URL, or their wheels in PIP_FIND_LINKS"
  printf '%s\n' "${pins[@]}" >>"$directory/installed"
}

lint() {
  # For Python 3.10, mypy would refuse `Annotated[(kind, *more)]`, which that Python accepts.
  local mypy=("$tools/bin/mypy" --python-version 3.11 --cache-dir "$tools/mypy-cache")
  environment "$tools" python3 lint
  "$tools/bin/ruff" check --no-cache
  "$tools/bin/ruff" format --no-cache --check
  "${mypy[@]}" --strict scripts/etcd_copy.py scripts/{bench,checks,scenarios}/*.py
  # The modules of the one-file library have few annotations, and stubs for their users. Those few are checked here.
  "${mypy[@]}" --disable-error-code var-annotated --disable-error-code has-type examples/python/outrigger.py
  MYPYPATH=python:python/tests "${mypy[@]}" --strict --exclude '_own_state/.*\.py$' python/outrigger python/tests/{conftest,support/judge_billing,test_docstrings,test_layout}.py \
    examples/{shop,invoices,seats.py,backfill.py}
  # Apart, because the shop has a module `web`, too.
  MYPYPATH=python "${mypy[@]}" --strict outrigger/src/nodes/init/python
}

run_tests() { # DIRECTORY PYTEST_ARGUMENTS…
  local bin
  bin=$(realpath -m "${BIN:-$target/debug}")
  [[ -x $bin/outrigger ]] || fail "$bin has no outrigger: build it, or set BIN"
  "$1/bin/python3" --version
  # Programs get the package as pip installs it. From the sources, each of their starts would compile it.
  # Each run has its own copy, because two runs may share the environment.
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  local packages=$scratch/site-packages
  mkdir "$packages" && cp -r python/outrigger "$packages"
  "$1/bin/python3" -m compileall -qf "$packages"
  PATH=$bin:$1/bin:$PATH PYTHONPATH=$packages "$1/bin/python3" -m pytest -q -rfEs -p no:cacheprovider "${@:2}" | tee "$scratch/report"
  sed -En 's/^SKIPPED \[[0-9]+\] //p' "$scratch/report" >>"${SKIPPED_TESTS:-/dev/null}"
}

environment_for() { # PYTHON [GROUP…]
  local version
  version=$("$1" -c 'import platform; print(platform.python_version())') || fail "$1 is no Python"
  directory=$tools-$version
  environment "$directory" "$@"
}

all_tests=(python examples/{shop,invoices})
case $* in
  setup) environment "$tools" python3 lint ;;
  'setup --all') environment "$tools" python3 lint web ;;
  lint) lint ;;
  test)
    environment "$tools" python3 lint
    run_tests "$tools" "${all_tests[@]}"
    ;;
  'test '*)
    environment_for "$2" web
    run_tests "$directory" "${all_tests[@]}"
    ;;
  'some '*)
    environment "$tools" python3 lint
    run_tests "$tools" "${@:2}"
    ;;
  'oldest '*)
    environment_for "$2"
    SKIPPED_TESTS='' run_tests "$directory" -m 'not first_python' "${@:3}"
    ;;
  *) fail "usage: python.sh setup [--all] | lint | test [PYTHON] | some ARGUMENT… | oldest PYTHON ARGUMENT…" ;;
esac
