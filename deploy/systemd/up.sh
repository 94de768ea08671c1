#!/bin/sh
# Brings a cluster up with TLS, with an acceptor, a proposer and a learner on each machine (docs/run/deploy.md). It can be run again, which
# also renews certificates and adds new hosts, and with --restart rolls a new build or new settings through the machines.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
node='' restart='' witnesses=''
while :; do
  case ${1:-} in
    --node) node=--node ;;
    --restart) restart=yes ;;
    --witness)
      witnesses="$witnesses ${2:?--witness needs a host}"
      shift
      ;;
    *) break ;;
  esac
  shift
done
if [ $# -lt 2 ]; then
  cat >&2 <<TEXT
Usage: up.sh [--node] [--restart] [--witness [ZONE=]HOST] DIR [ZONE=]HOST…

  --node     on new machines, run the three roles in one process
  --restart  then restart one machine at a time, so that it runs its new build or settings
  --witness  a machine with only an acceptor (docs/run/zones.md)
  DIR        a folder on this machine, for the record of the cluster and its keys
  HOST       a name or an IPv4 address, by which the machines reach one another and ssh reaches them. Name all; new ones are added

Each machine needs Synod in /opt/synod, Node in /usr/bin, and sudo without a password.
TEXT
  exit 64
fi
dir=$1
shift

synodctl() { node "$here/../../bin/synodctl.mjs" "$@"; }
# Each line of hosts.txt has a host, the word "member" or "joining", and the directories of its members.
hosts_in() { [ ! -f "$dir/hosts.txt" ] || grep "^[^ ]* $1" "$dir/hosts.txt" | cut -d' ' -f1; }
directories_of() { while read -r name _ list; do [ "$name" != "$1" ] || echo "$list"; done <"$dir/hosts.txt"; }
is_new() { ! hosts_in . | grep -qixF "${1#*=}"; }

# Prints what the members report, or nothing if the cluster is new or stopped.
report() (
  [ -f "$dir/connect.sh" ] || return 0
  # shellcheck source=/dev/null
  . "$dir/connect.sh"
  synodctl status --json 2>/dev/null || true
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
for host in "$@" $witnesses; do
  host=${host#*=}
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

# The lists below are split at spaces on purpose: hosts, zones and the names of directories have none.
if grep -qs '"isFinished"' "$dir/init.json" && [ -f "$dir/hosts.txt" ]; then
  for host in $(hosts_in .); do
    # shellcheck disable=SC2086
    printf '%s\n' "$@" $witnesses | sed 's/.*=//' | grep -qixF "$host" || {
      echo "up.sh: $host is not named: name it, or first use synodctl host remove or host replace (docs/run/hosts.md)" >&2
      exit 1
    }
  done
  new=''
  for host; do if is_new "$host"; then new="$new $host"; fi; done
  for host in $witnesses; do if is_new "$host"; then new="$new --witness $host"; fi; done
  # shellcheck disable=SC2086
  [ -z "$new" ] || synodctl host add --dir "$dir" --no-wait $new
fi
for host in $witnesses; do set -- "$@" --witness "$host"; done
synodctl init --dir "$dir" --no-wait "$@"
for host in $(hosts_in .); do
  directories=$(directories_of "$host")
  case $directories in *learner*) shape=$node ;; *) shape='' ;; esac
  # shellcheck disable=SC2086
  tar -C "$dir" -cf - $directories | ssh "$host" sudo /opt/synod/deploy/systemd/install.sh $shape
done
synodctl init --dir "$dir"
joining=$(hosts_in joining)
# shellcheck disable=SC2086
[ -z "$joining" ] || synodctl host add --dir "$dir" --yes $joining
[ -n "$restart" ] || exit 0

# The first check has heard no member if the operator's certificate had expired. It is renewed now.
check_running_members
for host in $(hosts_in .); do
  wait_until_ready
  echo "Restarting $host."
  units=$(for name in $(directories_of "$host"); do echo "synod-${name%-*}@${name#*-}" "synod-node@${name#*-}"; done)
  # This restarts only the units that run, so the machine keeps its shape.
  # shellcheck disable=SC2029,SC2046,SC2086
  ssh "$host" sudo systemctl try-restart $(printf '%s\n' $units | sort -u)
done
wait_until_ready
echo 'All machines are restarted.'
