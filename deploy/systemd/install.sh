#!/bin/sh
# Installs and starts members on this machine. Run it as root, with a tar file of their folders from synodctl init as its input:
#
#   tar -C prod -c acceptor-1 learner-1 | ssh HOST sudo /opt/synod/deploy/systemd/install.sh
#   tar -C prod -c acceptor-1 proposer-1 learner-1 | ssh HOST sudo /opt/synod/deploy/systemd/install.sh --node
#   tar -C prod -c operator | ssh HOST sudo /opt/synod/deploy/systemd/install.sh --backup
#
# With --node, new members run in one process. Those that are enabled keep their shape, with or without it.
# Members that run are not restarted. They read new certificates by themselves, and new settings at their next start.
set -eu

case "$*" in
  '' | --node | --backup) ;;
  *)
    echo "install.sh: $* is not expected; there are --node and --backup" >&2
    exit 64
    ;;
esac

here=$(cd "$(dirname "$0")" && pwd)
given=$(mktemp -d)
trap 'rm -rf "$given"' EXIT
tar -C "$given" -xf -
# The backup calls as an operator.
[ "${1:-}" != --backup ] || mv "$given/operator" "$given/backup"

# Before anything is installed: the folder of the authority, above all, belongs on no member's machine.
for folder in "$given"/*; do
  case ${folder##*/} in
    acceptor-[1-9]* | proposer-[1-9]* | learner-[1-9]* | console | backup) ;;
    *)
      echo "install.sh: ${folder##*/} is not the folder of a member or of the console" >&2
      exit 64
      ;;
  esac
done

add_user() {
  id "$1" >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin "$1"
}

install -d -m 0755 /etc/synod
install -m 0644 "$here"/*.service /etc/systemd/system/
systemctl daemon-reload
units=
for folder in "$given"/*; do
  name=${folder##*/}
  user=synod-${name%-*}
  unit=synod-$(echo "$name" | tr - @)
  add_user "$user"
  install -d -m 0750 -g "$user" "/etc/synod/$name"
  install -m 0640 -g "$user" "$folder"/* "/etc/synod/$name/"
  case $name in *-*)
    add_user synod-node
    usermod --append --groups "$user" synod-node
    id=${name#*-}
    # A change of shape is a restart, and up.sh would make it on all machines at once.
    if systemctl is-enabled --quiet "synod-node@$id"; then
      unit=synod-node@$id
    elif [ "${1:-}" = --node ]; then
      if systemctl is-enabled --quiet "synod-acceptor@$id" "synod-proposer@$id" "synod-learner@$id"; then
        echo "install.sh: $name stays a process of its own; docs/run/deploy.md says how to move it" >&2
      else
        unit=synod-node@$id
      fi
    fi
    ;;
  esac
  units="$units $unit"
done
# Only now: a node needs the folders of all its members.
for unit in $units; do
  systemctl enable --now "$unit"
done
