#!/bin/sh
# Brings a cluster up with TLS, with an acceptor, a proposer and a learner on each machine (docs/run/deploy.md). It can be run again, which
# also renews certificates, and with --restart rolls a new build or new settings through the machines.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
node='' restart=''
while :; do
  case ${1:-} in
    --node) node=--node ;;
    --restart) restart=yes ;;
    *) break ;;
  esac
  shift
done
if [ $# -lt 4 ]; then
  cat >&2 <<TEXT
Usage: up.sh [--node] [--restart] DIR HOST HOST HOST…

  --node     on new machines, run the three roles in one process
  --restart  then restart one machine at a time, so that it runs its new build or settings
  DIR        a folder on this machine, for the record of the cluster and its keys
  HOST       a name or an IPv4 address, by which the machines reach one another and ssh reaches them; always in the same order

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

# Prints what the members report, or nothing if the cluster is new or stopped.
report() (
  [ -f "$dir/connect.sh" ] || return 0
  # shellcheck source=/dev/null
  . "$dir/connect.sh"
  node "$here/../../bin/synodctl.mjs" status --json 2>/dev/null || true
)

protocol=$(node "$here/../../bin/synod.mjs" --protocol)
check_running_members() {
  other=$(report | grep -o '"protocol":[0-9][0-9]*' | cut -d: -f2 | grep -vx "$protocol" | head -n 1)
  [ -n "$other" ] || return 0
  cat >&2 <<TEXT
up.sh: members with protocol $other are running, and this build has protocol $protocol. They cannot run beside one another.
Take a backup, run "systemctl stop 'synod-*'" on every machine, and put the newer build into /opt/synod there.
Then run up.sh of that build (docs/run/maintain.md#upgrade).
TEXT
  exit 78
}

# An acceptor that has lost its disk waits as a standby, and only "survives" shows that no machine can be spared.
wait_until_ready() {
  echo 'Waiting until all members are ready, and one machine may stop; synodctl status shows what is missing.'
  until now=$(report) && echo "$now" | grep -q '"survives":[1-9]' &&
    ! echo "$now" | grep -Eq '"state":"(not ready|down|missing)"'; do
    sleep 1
  done
}

check_running_members
for host; do
  # Releases up to 0.3.0 do not know the flag, and exit with code 78.
  installed=$(ssh "$host" 'node /opt/synod/bin/synod.mjs --protocol 2>/dev/null || { [ $? = 78 ] && echo 0; }') || {
    echo "up.sh: node /opt/synod/bin/synod.mjs does not run on $host" >&2
    exit 1
  }
  [ "$installed" = "$protocol" ] || {
    echo "up.sh: the build on $host has protocol $installed, and this one has $protocol. Use the same build on all machines" >&2
    exit 78
  }
done

init --acceptors "$(list 7101 "$@")" --proposers "$(list 7201 "$@")" --learners "$(list 7301 "$@")" --no-wait
id=0
for host; do
  id=$((id + 1))
  tar -C "$dir" -cf - "acceptor-$id" "proposer-$id" "learner-$id" | ssh "$host" sudo /opt/synod/deploy/systemd/install.sh $node
done
init
[ -n "$restart" ] || exit 0

# The first check has heard no member if the operator's certificate had expired. It is renewed now.
check_running_members
id=0
for host; do
  id=$((id + 1))
  wait_until_ready
  echo "Restarting $host."
  # This restarts only the units that run, so the machine keeps its shape.
  # shellcheck disable=SC2029
  ssh "$host" sudo systemctl try-restart "synod-acceptor@$id" "synod-proposer@$id" "synod-learner@$id" "synod-node@$id"
done
wait_until_ready
echo 'All machines are restarted.'
