#!/bin/sh
# Makes the Go code of the protocol from proto/ of this repository.
#
#   ./generate.sh [FOLDER]     default: beside this script; the code goes into synod/v1 of it
#
# Needs protoc 3.15 or newer. Go builds its two plugins, which go.mod names as tools.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
proto=$here/../../../proto
mkdir -p "${1:-$here}"
out=$(cd "${1:-$here}" && pwd)

messages=$(go -C "$here" tool -n protoc-gen-go)
services=$(go -C "$here" tool -n protoc-gen-go-grpc)

# The pages name no Go package, so the package of each is named here.
package='example.com/synod-go-client/synod/v1;synodv1'
options='paths=source_relative'
cd "$proto"
for page in synod/v1/*.proto; do options="$options,M$page=$package"; done
protoc --plugin="$messages" --plugin="$services" --go_out="$options:$out" --go-grpc_out="$options:$out" synod/v1/*.proto
