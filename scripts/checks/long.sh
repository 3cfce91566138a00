# shellcheck shell=bash
# The long stages, for scripts/test.sh, which has the variables and the other functions.
#
# Each function `long_NAME` is a stage, and record.py finds the stages here. A stage draws from `seed`, installs what
# only it needs, and takes at most 45 minutes after the build. Its lines that begin with "counted: " go into its row.

seed=${seed:?} bin=${bin:?} target=${target:?} work=${work:?} previous_release=${previous_release:?}

counted() { # TEXT
  echo "counted: $*"
}

python_tests() { # PYTEST_ARGUMENTS…
  BIN=$bin scripts/checks/python.sh some "$@"
}

# --- Searches in simulations ----------------------------------------------------------------------

long_searches() {
  SEEDS=1000 tests core_simulation:: damage:: slow_simultaneous_joins decoders &&
    counted "1000 clusters of cores; 80000 power failures; 40000 flipped bits"
}

long_fuzz() {
  lacks c++ fuzz && return
  scripts/checks/fuzz.sh 30 && counted "$(scripts/checks/fuzz.sh list | wc -l) decoders, each for 30 s"
}

simulate() { # SEEDS SECONDS_OF_FAULTS [FEATURE]
  "$bin/simulate" --from "$seed" --seeds "$1" --chaos "$2" ${3:+--with "$3"} && counted "$1 clusters${3:+ with $3}"
}

long_worlds() {
  simulate 300 120 && simulate 300 60 packages
}

long_worlds_with_tables() {
  simulate 300 60 tables && simulate 100 60 once && simulate 100 30 brakes
}

# Its simulators begin at seed 0, so that two tables of mutants.md can be compared.
long_known_bugs() {
  "$bin/mutants" run && counted "$(sed -n 's/^Found in both ways: \(.*\)\.$/\1/p' docs/internals/mutants.md) bugs found in both ways"
}

# --- Earlier releases -----------------------------------------------------------------------------

long_old_data() {
  # The sets of an `--executable` need the examples in Rust.
  linted build --bins || return 1
  ALL_RELEASES=1 tests releases:: && ALL_RELEASES=1 python_tests python/tests/test_old_data.py &&
    counted "$(find outrigger/tests/releases -name '*.tar*' | wc -l) sets"
}

long_releases() {
  # The scenario has a network of its own, in which cargo reaches no registry.
  built_release "$previous_release" && built_release a4231c1b && tests old_nodes:: &&
    scenario releases "$previous_release" --clients 8 --waiting 300 --orders 20 --faults 1 --moments 5
}

# --- The packages for Python and TypeScript -------------------------------------------------------

long_judges() {
  local -x PATH=$PATH JUDGE_INPUTS=${JUDGE_INPUTS:-5000} JUDGE_SEED=$seed
  lacks node "judge of values in TypeScript" || PATH=$(realpath "$bin"):$PATH node --test --test-reporter=spec typescript/test/judge.test.js || return 1
  python_tests -s python/tests/test_judge_*.py
}

long_oldest_python() {
  oldest_python python examples/{shop,invoices}
}

long_sqlalchemy_suite() {
  local version
  version=$(python3 -c 'import sqlalchemy; print(sqlalchemy.__version__)') &&
    pip download --quiet --disable-pip-version-check --no-deps --no-binary sqlalchemy "sqlalchemy==$version" --dest "$work" &&
    tar -xf "$work/sqlalchemy-$version.tar.gz" -C "$work" &&
    PATH=$(realpath "$bin"):$PATH scripts/checks/sqlalchemy_suite.py "$work/sqlalchemy-$version"
}

long_documentation() {
  # With the hidden and the private modules.
  RUSTDOCFLAGS="-D warnings --cfg clippy" cargo doc --workspace --locked --no-deps --document-private-items
}

# --- Real processes among faults ------------------------------------------------------------------

# The nemesis lists the faults that this machine lacks, and also those that make no sense for a kind of cluster.
with_faults_that_apply() { # COMMAND…
  local reasons='the state machine is built in|a node is one process|the number of processes is fixed|switched off'
  BIN=$bin "$@" | sed -Eu "s/^skipped: (.*: ($reasons))$/does not apply: \1/"
}

long_nemesis() {
  may_skip nemesis with_faults_that_apply scripts/scenarios/nemesis.sh --long "$seed" && counted "5 histories"
}

long_mishaps() {
  scenario mishaps 180 && scenario full_disk && counted "180 s of mishaps; full disks"
}

long_explain() {
  scenario explain 100 && counted "100 elections"
}

long_upgrades() {
  scenario upgrades 20 && scenario bad_version 10000 --rows-mib 1000 && counted "20 upgrades; a rollback with 10000 workflows"
}

long_effects() {
  scenario effects 3000 --seconds 120 && scenario cinema --seconds 5 --late-ms 1000 && counted "3000 timers and effects; the cinema"
}

long_workflows() {
  scenario workflows 10000 600 && counted "10000 orders"
}

long_workflow_limits() {
  scenario long_workflow && scenario proof 100000 && counted "1000 steps; upgrades with 100000 waiting workflows"
}

long_shop() {
  scenario shop 120 && scenario invoices 16 && counted "120 s of faults; the invoices under 16 faults"
}

long_year() {
  scenario year
}

long_tpcc() {
  python3 scripts/bench/tpcc.py --kill-leaders --warehouses 1 --scale 0.1 --seconds 120 --seed "$seed" --outrigger "$bin/outrigger" &&
    counted "120 s with killed leaders"
}

long_live() {
  scenario live 180 --changes 1000 && counted "180 s of faults; 1000 changes"
}

long_tables_damage() {
  tests slow_thousand_kinds_of_damage && scenario tables_damage 10 && counted "1000 damaged files; 10 damaged nodes"
}

long_data() {
  scenario data 200 && counted "200 MiB"
}

long_archive() {
  scenario archive 2 --seconds 3 && counted "2 restores for each kind of state machine"
}

long_bucket() {
  local server
  program_from_conda minio minio-server
  for server in weed minio; do
    S3_SERVER=$server BUCKET_KILLS=20 BUCKET_MIB=200 BUCKET_IDLE_S=180 python_tests python/tests/test_bucket.py || return 1
  done
  counted "SeaweedFS and MinIO, each with 20 killed leaders and 200 MiB"
}

long_restores() {
  SEEDS=500 tests drawn_restores && counted "500 simulated histories" &&
    JUDGE_INPUTS=5000 JUDGE_SEED=$seed python_tests -s python/tests/test_drawn_restores.py
}

long_web_service() {
  install_nginx
  lacks nginx web-service && return
  scenario web_service --idle-s 45 && counted "10000 commands"
}

long_proxies() {
  local PATH=$PATH
  install_nginx && install_caddy
  # The curl of Debian 12 loses an answer over HTTP/2 that comes before the end of its upload.
  if from_conda curl curl; then PATH=$(realpath "$target")/curl/bin:$PATH; fi
  lacks nginx proxies || lacks caddy proxies || lacks chromium proxies || lacks "${NEW_NODE:-NEW_NODE}/node" proxies && return
  unpack_from_debian debian-caddy caddy && OLD_CADDY=$(realpath "$target")/debian-caddy/usr/bin/caddy scenario proxies
}

long_alerts() {
  lacks prometheus alerts || lacks promtool alerts || scenario alerts
}

# --- Programs that use the key-value store --------------------------------------------------------

long_etcd_compare() {
  install_etcd
  lacks "${ETCD:-etcd}" etcd-compare && return
  scenario etcd_compare 50000 && counted "50000 requests"
}

long_locks() {
  scenario locks 300 && counted "300 s of faults"
}

# The version that the manual names. The user postgres must be able to read it, and its interpreter.
long_patroni() {
  local place=$work/patroni
  lacks /usr/bin/python3 patroni && return
  chmod go+x "$work" && /usr/bin/python3 -m venv --without-pip "$place" &&
    pip --python "$place/bin/python3" install --quiet --disable-pip-version-check 'patroni[etcd3,psycopg2-binary]==4.1.*' &&
    scenario patroni 600 --patroni "$place/bin/patroni" && counted "$("$place/bin/patroni" --version); 600 s of faults"
}

long_kubernetes() {
  install_kubernetes
  lacks kube-apiserver kubernetes || lacks kubeadm kubernetes || scenario kubernetes
}

# --- What ships -----------------------------------------------------------------------------------

# From here on, `bin` has the file that a release would publish for this machine.
use_static_file() {
  bin=$work/static
  [[ ! -x $bin/outrigger ]] || return 0
  scripts/release.sh build || return 1
  mkdir -p "$bin"
  cp "$target/release-bin/$(uname -s)-$(uname -m)/outrigger" "$bin"
  ln -sf outrigger "$bin/raft-client"
}

# The bucket has a host name, and Debian 13 has the modules of nsswitch.conf that crash a static C library.
long_static() {
  use_static_file && BIN=$bin scripts/scenarios/smoke.sh && packages && readme && containers && scenario deploy restore --debian 13
}

# Without a registry, the base of an image is Debian with the interpreter of the tests.
stand_in() { # IMAGE INTERPRETER_PREFIX
  local context=$work/stand-in authorities=/etc/ssl/certs/ca-certificates.crt
  rm -rf "$context" && mkdir "$context" && cp -a "$2" "$context/prefix" && cp "$authorities" "$context/authorities" || return 1
  printf '%s\n' 'FROM debian:bookworm-slim' 'COPY prefix /usr/local' "COPY authorities $authorities" \
    "ENV SSL_CERT_FILE=$authorities PIP_CERT=$authorities" | docker build --quiet --tag "$1" --file - "$context"
}

long_images() {
  local -x PYTHON_IMAGE='' NODE_IMAGE=''
  docker version >/dev/null 2>&1 || { echo "images: no Docker engine is running" >>"$SKIPPED_TESTS" && return; }
  if ! docker pull --quiet node:24-bookworm-slim; then
    lacks "${NEWEST_PYTHON:-NEWEST_PYTHON}" images || lacks "${NEW_NODE:-NEW_NODE}/node" images && return
    PYTHON_IMAGE=outrigger-stand-in:python NODE_IMAGE=outrigger-stand-in:node
    docker/make-base-images.sh && stand_in "$PYTHON_IMAGE" "${NEWEST_PYTHON%/bin/*}" && stand_in "$NODE_IMAGE" "${NEW_NODE%/bin}" || return 1
  fi
  use_static_file && BIN=$bin scripts/package.sh "$work/packages" >/dev/null &&
    packaging/images/build.sh "$work/packages" && scripts/scenarios/images.sh
}

# The first command builds, as it is printed.
long_readme() {
  scripts/scenarios/readme.py --build
}

long_dockerfile() {
  may_skip dockerfile env BIN="$bin" scripts/scenarios/e2e-docker.sh
}

long_soak() {
  may_skip soak with_faults_that_apply scripts/scenarios/soak.sh 10 "$seed" && counted "10 minutes of faults"
}

long_chart() {
  install_kubernetes
  use_static_file && scenario chart
}

deploy() { # PART
  use_static_file && scenario deploy "$1"
}

long_deploy_short() { deploy short; }
long_deploy_units() { deploy units; }
long_deploy_typescript() { deploy typescript; }
long_deploy_manual() { deploy manual; }
long_deploy_changes() { deploy changes; }
long_deploy_restore() { deploy restore; }
long_deploy_history() { deploy history; }
long_deploy_kills() { deploy kills; }
long_deploy_refusals() { deploy refusals; }
long_deploy_web() { install_caddy && deploy web; }
long_deploy_web_typescript() { install_caddy && deploy web_typescript; }

long_arm() {
  if is_missing aarch64-linux-gnu-gcc || is_missing qemu-aarch64-static; then
    from_debian gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user-static
  fi
  lacks micromamba arm || lacks aarch64-linux-gnu-gcc arm || lacks qemu-aarch64-static arm && return
  scripts/checks/cross.sh arm && scenario arm "$target/cross/aarch64-unknown-linux-gnu/release/outrigger"
}

long_mac() {
  lacks micromamba mac || scripts/checks/cross.sh mac
}
