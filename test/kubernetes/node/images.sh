#!/usr/bin/env bash
# images.sh DIR NAME…  Makes the images that the node needs as DIR/NAME.tar, without a registry. Those that are up to date are
# kept. Run it under `unshare --mount`, so that buildah's mounts stay private.
set -euo pipefail

folder="$1"
shift
root="$(cd "$(dirname "$0")/../../.." && pwd)"
export BUILDAH_ISOLATION=chroot BUILDAH_FORMAT=docker
mkdir -p "$folder/npm"
work="$(mktemp -d "$folder/work-XXXXXX")"
trap 'rm -rf --one-file-system "$work"' EXIT

buildah() { command buildah --root "$folder/buildah" --runroot "$folder/buildah-run" --storage-driver overlay "$@"; }

# commit NAME  Makes an image of $work/NAME; further arguments go to `buildah config`.
commit() {
  local container
  container="$(buildah from scratch)"
  buildah copy --quiet "$container" "$work/$1" /
  buildah config "${@:2}" "$container"
  buildah commit --quiet --rm "$container" "localhost/$1"
}

# save NAME TAG
save() {
  buildah push --quiet "localhost/$1" "docker-archive:$work/$1.tar:$2"
  mv "$work/$1.tar" "$folder/"
}

# wrap NAME PROGRAM  An image of one program of this machine, with its libraries.
wrap() {
  local program library
  [ ! -e "$folder/$1.tar" ] || return 0
  program="$(command -v "$2")"
  install -D "$program" "$work/$1/bin/$2"
  # Include a shell's libraries, because ldd omits the dynamic loader for a program that needs no other library.
  for library in $(ldd "$program" /bin/sh | grep -oP '/\S+(?= \()'); do install -D "$library" "$work/$1$library"; done
  commit "$1" --entrypoint "[\"/bin/$2\"]" "${@:3}"
  save "$1" "localhost/$1:test"
}

image_pause() { wrap pause sleep --cmd infinity; }
image_prometheus() { wrap prometheus prometheus; }
image_s3() { wrap s3 weed; }

# Builds a substitute for node:VERSION-bookworm-slim: Debian, with this machine's Node and npm.
image_base() {
  base="node-$(node --version)"
  ! buildah inspect --type image "localhost/$base" >/dev/null 2>&1 || return 0
  debootstrap --variant=minbase --include=libatomic1 bookworm "$work/$base" >/dev/null
  rm -r "$work/$base"/var/cache/apt/archives/*.deb "$work/$base"/var/lib/apt/lists/* "$work/$base"/usr/share/{doc,locale,man}
  local prefix="$work/$base/usr/local"
  install "$(node --print process.execPath)" "$prefix/bin/"
  mkdir "$prefix/lib/node_modules"
  cp -r "$(dirname "$(readlink -f "$(command -v npm)")")/.." "$prefix/lib/node_modules/npm"
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$prefix/bin/npm"
  ln -s ../lib/node_modules/npm/bin/npx-cli.js "$prefix/bin/npx"
  # Let the build trust this machine's CA certificates, which image_synod mounts at that path.
  commit "$base" --env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin --env NODE_EXTRA_CA_CERTS=/run/authorities.crt
}

image_synod() {
  local copied sources
  mapfile -t copied < <(sed -n 's/^!//p' "$root/.dockerignore")
  sources="$(cd "$root" && find deploy/docker "${copied[@]}" -type f -exec sha256sum {} + | sort | sha256sum) $(node --version)"
  [ "$sources" != "$(cat "$folder/synod.sources" 2>/dev/null)" ] || return 0
  image_base
  buildah build --layers --pull-never --build-arg "NODE_IMAGE=localhost/$base" --tag localhost/synod \
    --volume /etc/ssl/certs/ca-certificates.crt:/run/authorities.crt:ro --volume "$folder/npm:/root/.npm" \
    --file "$root/deploy/docker/Dockerfile" "$root"
  # Kubernetes resolves the image name synod:kind to this full name.
  save synod docker.io/library/synod:kind
  echo "$sources" >"$folder/synod.sources"
}

for name in "$@"; do "image_$name"; done
