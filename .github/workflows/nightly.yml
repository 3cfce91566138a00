# Runs each long stage on a machine of its own, with a fresh seed. The log of a stage that fails says how to repeat it.
# The artifact `record` has the pages with the new rows, which a maintainer can commit.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "stages=$(scripts/checks/record.py stages | jq --raw-input . | jq --slurp --compact-output .)" >>"$GITHUB_OUTPUT"

  stage:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    env:
      STAGE: ${{ matrix.stage }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Earlier releases are built from the history.
      - uses: mamba-org/setup-micromamba@v3
      - run: rustup toolchain install
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      # Namespaces, mounts and Debian's packages need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" scripts/test.sh --long "$STAGE"
      - name: A stage that has skipped something has written no row
        run: |
          ! git diff --quiet docs/internals/long-stages.md
      - run: mkdir pages && git diff --name-only docs/internals | xargs cp --target-directory pages
      - uses: actions/upload-artifact@v7
        with:
          name: row-${{ matrix.stage }}
          path: pages
          overwrite: true

  record:
    needs: stage
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v8
        with:
          pattern: row-*
          path: target/rows
      - run: |
          find target/rows -name long-stages.md -exec scripts/checks/record.py merge {} +
          find target/rows -name mutants.md -exec cp {} docs/internals \;
          cat docs/internals/long-stages.md >>"$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        with:
          name: record
          path: |
            docs/internals/long-stages.md
            docs/internals/mutants.md
          overwrite: true
