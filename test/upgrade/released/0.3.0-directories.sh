#!/usr/bin/env bash
# Made 0.3.0-directories.tgz, in a built checkout of that release (2e55b298): bash 0.3.0-directories.sh OUT.
# The keys and the secret belong to these throw-away clusters.
set -eu
out=$1; mkdir -p "$out"
ctl() { node bin/synodctl.mjs "$@"; }

ctl init --dir "$out/prod" --no-wait --acceptors '1-3=node-*.invalid:7101' --proposers '1-3=node-*.invalid:7201' --learners '1-3=node-*.invalid:7301'
ctl cert issue acceptor/4 --dir "$out/prod/authority" --hosts node-4.invalid
ctl cert issue client/shop --dir "$out/prod/authority"

node deploy/local/start.mjs --port-base 9000 --tls --no-console --data "$out/data" >"$out/start.log" 2>&1 & cluster=$!
until grep -q 'is ready' "$out/start.log"; do sleep 1; done
ctl kv put greeting hello --port-base 9000 --timeout 60
kill -INT $cluster; wait $cluster
rm -r "$out/data/logs" "$out/start.log"

OUT=$out node --input-type=module -e "
import { startCluster } from './dist/services/local/embedded/index.js';
const cluster = await startCluster({ data: process.env.OUT + '/embedded', learners: 1 });
await cluster.connect().store.put('greeting', 'hello');
await cluster.close();"
