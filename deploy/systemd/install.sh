#!/bin/sh
# Installs and starts members on this machine. Run it as root, with a tar file of their folders from synodctl init as its input:
#
#   tar -C prod -c acceptor-1 learner-1 | ssh HOST sudo /opt/synod/deploy/systemd/install.sh
#   tar -C prod -c operator | ssh HOST sudo /opt/synod/deploy/systemd/install.sh --backup
#
# Members that run are not restarted. They read new certificates by themselves, and new settings at their next start.
set -eu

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

install -d -m 0755 /etc/synod
install -m 0644 "$here"/*.service /etc/systemd/system/
systemctl daemon-reload
for folder in "$given"/*; do
  name=${folder##*/}
  user=synod-${name%-*}
  id "$user" >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin "$user"
  install -d -m 0750 -g "$user" "/etc/synod/$name"
  install -m 0640 -g "$user" "$folder"/* "/etc/synod/$name/"
  systemctl enable --now "synod-$(echo "$name" | tr - @)"
done
