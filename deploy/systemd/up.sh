#!/bin/sh
# Brings a cluster up with TLS, with an acceptor, a proposer and a learner on each machine (docs/run/deploy.md). It can be run again, which
# also renews certificates.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
node=
if [ "${1:-}" = --node ]; then
  node=--node
  shift
fi
if [ $# -lt 4 ]; then
  cat >&2 <<TEXT
Usage: up.sh [--node] DIR HOST HOST HOST…

  --node on new machines, run the three roles in one process
  DIR    a folder on this machine, for the record of the cluster and its keys
  HOST   a name or an IPv4 address, by which the machines reach one another and ssh reaches them; always in the same order

Each machine needs Synod in /opt/synod, Node in /usr/bin, and sudo without a password.
TEXT
  exit 64
fi
dir=$1
shift

list() {
  port=$1 id=0
  shift
  for host; do
    id=$((id + 1))
    printf '%s=%s:%s\n' "$id" "$host" "$port"
  done | paste -s -d, -
}
init() { node "$here/../../bin/synodctl.mjs" init --dir "$dir" "$@"; }

init --acceptors "$(list 7101 "$@")" --proposers "$(list 7201 "$@")" --learners "$(list 7301 "$@")" --no-wait
id=0
for host; do
  id=$((id + 1))
  tar -C "$dir" -cf - "acceptor-$id" "proposer-$id" "learner-$id" | ssh "$host" sudo /opt/synod/deploy/systemd/install.sh $node
done
init
