# A tag such as v0.1.21 builds each package, tries it on its own platform, and only then publishes.
# scripts/release.sh has the steps, and CONTRIBUTING.md says what the repository needs once.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# Each upload has `overwrite`, because a job that runs again finds its earlier artifact.
jobs:
  build:
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install
      - run: scripts/release.sh build "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: bin-${{ matrix.machine }}
          path: target/release-bin
          overwrite: true

  # The one package for npm has all executables. So the executable for macOS is first tried in packages that
  # are never published, and joins the artifacts bin-* only if it has passed.
  build-mac:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install
      - run: scripts/release.sh build "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: untried-bin
          path: target/release-bin
          overwrite: true

  package-mac:
    needs: [build, build-mac]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v8
        with:
          pattern: "{bin-ubuntu-24.04,untried-bin}"
          merge-multiple: true
          path: target/release-bin
      - run: rustup toolchain install
      - run: scripts/release.sh package
      - uses: actions/upload-artifact@v7
        with:
          name: untried-packages
          path: target/packages
          overwrite: true

  try-mac:
    needs: package-mac
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: untried-packages
          path: target/packages
      - run: scripts/release.sh try
      - uses: actions/download-artifact@v8
        with:
          name: untried-bin
          path: target/release-bin
      - uses: actions/upload-artifact@v7
        with:
          name: bin-macos
          path: target/release-bin
          overwrite: true

  # Without its `if`, a failure for macOS would skip this job, and each later one.
  package:
    needs: [build, try-mac]
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v8
        with:
          pattern: bin-*
          merge-multiple: true
          path: target/release-bin
      - run: rustup toolchain install
      - run: scripts/release.sh package
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: target/packages
          overwrite: true

  try:
    needs: package
    if: ${{ !cancelled() && needs.package.result == 'success' }}
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: target/packages
      - run: scripts/release.sh try
      - run: scripts/release.sh images
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.machine }}
          path: target/packages/outrigger-images-*
          overwrite: true

  publish:
    needs: try
    if: ${{ !cancelled() && needs.try.result == 'success' }}
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      id-token: write # PyPI and npm trust this workflow, so it needs no token of theirs.
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24 # Its npm is new enough for trusted publishing.
      - uses: actions/download-artifact@v8
        with:
          pattern: packages*
          merge-multiple: true
          path: target/packages
      - run: scripts/release.sh publish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      # The wheels are there once the release on GitHub is complete, also if npm has failed since.
      - if: ${{ !cancelled() && hashFiles('target/released/wheels/*.whl') != '' }}
        uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: target/released/wheels
          skip-existing: true
