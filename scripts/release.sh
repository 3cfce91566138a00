#!/usr/bin/env bash
# The steps of .github/workflows/release.yml. All but `publish` run on a developer's machine, too.
#
#   release.sh build [TAG]      builds target/release-bin/SYSTEM-MACHINE/outrigger for this machine
#   release.sh package          makes target/packages from all executables in target/release-bin
#   release.sh try              installs and tries the packages for this machine
#   release.sh images           builds and tries the images for this machine, and saves them among the packages
#   release.sh publish TAG      makes the release on GitHub, and then publishes its files to npm, and to REGISTRY if that is set
#
# A TAG must be the version in Cargo.toml, and each long stage must have passed for that version.
# `build` and `try` also run with the bash of macOS. CARGO_TARGET_DIR takes the place of `target`.
set -euo pipefail
cd "${BASH_SOURCE[0]%/*}/.."

platform=$(uname -s)-$(uname -m)
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
tag=v$version
target=${CARGO_TARGET_DIR:-target}
packages=$target/packages
released=$target/released # The files of the release on GitHub.
image_names=(outrigger-python outrigger-node)
image_machines=(x86_64 aarch64)

fail() {
  echo "release.sh: $*" >&2
  exit 1
}

# With this beginning, GitHub shows the line on the page of the run.
warn() {
  echo "::warning::$*"
}

check_tag() { # TAG
  [[ $1 == "$tag" ]] || fail "the tag is $1, but Cargo.toml has the version $version"
  python3 scripts/checks/record.py check "$version" || fail "not each long stage has passed for $version"
}

# --- Build and try --------------------------------------------------------------------------------

build() {
  export CARGO_PROFILE_DIST_STRIP=symbols
  if [[ $platform == Linux-* ]]; then scripts/static.sh; else cargo build --profile dist --locked -p outrigger; fi
  mkdir -p "$target/release-bin/$platform"
  install "$target/dist/outrigger" "$target/release-bin/$platform/"
}

package() {
  local directory all=$target/release-bin/$platform
  command -v mdbook >/dev/null || cargo install --locked --version 0.5.2 mdbook
  # An artifact of GitHub loses its permissions.
  chmod +x "$target"/release-bin/*/outrigger
  for directory in "$target"/release-bin/*; do [[ $directory == */"$platform" ]] || all+=:$directory; done
  BIN=$all scripts/package.sh "$packages"
}

images() {
  packaging/images/build.sh "$packages"
  scripts/scenarios/images.sh
  docker save "${image_names[@]}" | gzip >"$packages/outrigger-images-$(uname -m).tar.gz"
}

# --- Publish --------------------------------------------------------------------------------------
# Each step first asks what is there already, so that a second run does what the first one has left.

# Only the files for macOS may be missing.
check_packages() {
  local pattern
  for pattern in "outrigger-$version"{.tgz,-manual.tar.gz,-{x86_64,aarch64}-linux.tar.gz} "outrigger_${version}_"{amd64,arm64}.deb \
    "outrigger_db-$version-*linux*_"{x86_64,aarch64}.whl outrigger-images-{x86_64,aarch64}.tar.gz; do
    (cd "$packages" && compgen -G "$pattern" >/dev/null) || fail "$packages lacks $pattern"
  done
  (cd "$packages" && sha256sum --check --quiet SHA256SUMS) || fail "a package has changed since it was made"
}

log_in_to_registry() {
  [[ -n ${REGISTRY_USER:-} && -n ${REGISTRY_PASSWORD:-} ]] || fail "REGISTRY needs REGISTRY_USER and REGISTRY_PASSWORD"
  docker login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}" <<<"$REGISTRY_PASSWORD"
}

# The release is a draft until it has all files. SHA256SUMS comes last, so a release with that file never changes.
release_on_github() {
  local is_draft uploaded name
  if ! is_draft=$(gh release view "$tag" --json isDraft --jq .isDraft 2>&1); then
    # After any other error, the release may exist, and GitHub would accept a second draft beside it.
    [[ $is_draft == *'release not found'* ]] || fail "cannot ask for the release $tag: $is_draft"
    gh release create "$tag" --draft --verify-tag --title "$tag" --notes 'See CHANGELOG.md.'
    is_draft=true
  fi

  uploaded=$(gh release view "$tag" --json assets --jq '.assets[] | select(.state == "uploaded") | .name')
  if ! grep -qx SHA256SUMS <<<"$uploaded"; then
    # The earlier run may have had other packages, such as those for macOS.
    for name in $uploaded; do
      [[ $name != outrigger* || -e $packages/$name ]] || gh release delete-asset "$tag" "$name" --yes
    done
    (cd "$packages" && sha256sum outrigger* >SHA256SUMS) # Now with the images.
    gh release upload "$tag" --clobber "$packages"/outrigger*
    gh release upload "$tag" --clobber "$packages/SHA256SUMS"
  fi

  [[ $is_draft == false ]] || gh release edit "$tag" --draft=false
}

# A second run may have built other bytes, but the registries must get those of the release.
download_release() {
  rm -rf "$released"
  gh release download "$tag" --dir "$released"
  (cd "$released" && sha256sum --check --quiet SHA256SUMS)
  [[ -e $released/outrigger-$version-aarch64-macos.tar.gz ]] ||
    warn "$tag has nothing for macOS, because its build or its try has failed"

  # The next step of the workflow gives this directory to PyPI.
  mkdir "$released/wheels"
  mv "$released"/*.whl "$released/wheels"
}

publish_to_npm() {
  local file=outrigger-$version.tgz ours theirs
  ours=$(sha1sum <"$released/$file")
  theirs=$(npm view "outrigger@$version" dist.shasum 2>/dev/null) || theirs=''
  [[ $theirs != "${ours%% *}" ]] || return 0
  [[ -z $theirs ]] || { warn "npm has another file as outrigger@$version" && return 1; }

  (cd "$released" && npm publish "./$file") && return
  warn "npm trusts a workflow only for a package that exists. For the first release, see \"A release\" in CONTRIBUTING.md"
  return 1
}

is_pushed() { # IMAGE
  docker manifest inspect "$1" >/dev/null 2>&1
}

push_images() {
  local machine name image
  for machine in "${image_machines[@]}"; do
    docker load --input "$released/outrigger-images-$machine.tar.gz" || return
    for name in "${image_names[@]}"; do
      image=$REGISTRY/$name:$version-$machine
      is_pushed "$image" || { docker tag "$name" "$image" && docker push "$image"; } || return
    done
  done
  for name in "${image_names[@]}"; do
    image=$REGISTRY/$name:$version
    is_pushed "$image" && continue
    docker manifest create --amend "$image" "${image_machines[@]/#/$image-}" && docker manifest push "$image" || return
  done
}

publish() {
  local left=()
  check_packages
  [[ -z ${REGISTRY:-} ]] || log_in_to_registry

  release_on_github
  download_release

  # No registry holds up another one. Before `||`, bash does not end a function at an error, so these two return by themselves.
  publish_to_npm || left+=(npm)
  [[ -z ${REGISTRY:-} ]] || push_images || left+=("$REGISTRY")
  ((${#left[@]} == 0)) || fail "$tag is released on GitHub, but not at: ${left[*]}. Remove the cause, and run this job again"
}

case ${1:-}:$# in
  build:1) build ;;
  build:2) check_tag "$2" && build ;;
  package:1) package ;;
  try:1) scripts/scenarios/packages.sh "$packages" ;;
  images:1) images ;;
  publish:2) check_tag "$2" && publish ;;
  *) sed -n '4,8s/^#   //p' "$0" >&2 && exit 2 ;;
esac
