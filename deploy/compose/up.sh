#!/bin/sh
# Starts compose.yaml, waits until the cluster is created, and says how to connect. It can be run again.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
compose() { docker compose --file "$here/compose.yaml" "$@"; }

compose up --build --detach
# It says what it waits for.
compose logs --follow --no-log-prefix init | sed '/^To connect:/,$d'
[ "$(compose ps --all --format '{{.ExitCode}}' init)" = 0 ] || exit 1

keys=$here/keys
rm -rf "$keys"
mkdir -m 0700 "$keys"
for holder in operator client; do compose cp "init:/data/cluster/$holder" "$keys/$holder"; done

cat <<TEXT
Synod runs. The console is at http://127.0.0.1:7701 (its log has the token), Grafana at http://127.0.0.1:3000. To connect:

  export SYNOD_TLS_CA='$keys/operator/ca.crt' SYNOD_TLS_CERT='$keys/operator/tls.crt' SYNOD_TLS_KEY='$keys/operator/tls.key'
  export PATH='$(cd "$here/../../bin" && pwd)':"\$PATH"
  synodctl status
  etcdctl --endpoints https://127.0.0.1:2379 --cacert '$keys/client/ca.crt' --cert '$keys/client/tls.crt' --key '$keys/client/tls.key' put greeting hello
TEXT
