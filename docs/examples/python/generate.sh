#!/bin/sh
# Makes the Python code of the protocol from proto/ of this repository.
#
#   ./generate.sh [FOLDER]     default: generated, beside this script
#
# Run it in a virtual environment that has requirements.txt installed; see README.md.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
proto=$here/../../../proto
out=${1:-$here/generated}

mkdir -p "$out"
python3 -m grpc_tools.protoc --proto_path="$proto" --python_out="$out" --grpc_python_out="$out" "$proto"/synod/v1/*.proto
