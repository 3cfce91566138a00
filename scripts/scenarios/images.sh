#!/usr/bin/env bash
# Uses the images of packaging/images/build.sh with the manual's line: a project in a directory of the host answers on a
# published port, and a file that is saved takes effect.
#
# PREFIX takes the place of `outrigger` in the names of the images. Needs curl.
set -euo pipefail

work=$(mktemp -d) container=''
trap '[[ -z $container ]] || docker rm --force "$container" >/dev/null; rm -rf "$work"' EXIT

answers() { # TEXT WANTED
  local deadline=$((SECONDS + 180))
  until [[ $(curl --silent --max-time 5 --data "{\"text\": \"$1\"}" "$address/v1/call/add") == *"$2"* ]]; do
    ((SECONDS < deadline)) || { docker logs "$container" && echo "images.sh: $image does not answer $2" && exit 1; } >&2
    sleep 0.2
  done
}

for kind in python:python node:typescript; do
  image=${PREFIX:-outrigger}-${kind%:*} project=$work/${kind%:*} began=$SECONDS
  mkdir "$project"
  docker run --rm --user "$(id -u)" --volume "$project:/app" "$image" outrigger init --language "${kind#*:}" >/dev/null
  container=$(docker run --detach --volume "$project:/app" --publish 127.0.0.1::6003 "$image")
  address=$(docker port "$container" 6003)
  answers hello hello
  docker exec "$container" raft-client query notes | grep hello >/dev/null
  sed -i 's/a note needs a text/write something/' "$project"/app.[pt][ys]
  answers ' ' 'write something'
  docker stop --time 60 "$container" >/dev/null
  [[ $(docker wait "$container") == 0 ]] || { docker logs "$container" && exit 1; } >&2
  docker rm "$container" >/dev/null
  container=''
  echo "images.sh: $image has passed in $((SECONDS - began)) s"
done
