#!/usr/bin/env bash
# Stands in for kubectl in restore.test.ts. It describes one installation, and appends each call to $FAKE_DIR/calls.
# The pod that checks the backup is a shell on this machine, in UTC, with $FAKE_DIR as its /data.
set -euo pipefail
[ "$1" != --namespace ] || shift 2
echo "${*//$'\n'/ }" >>"$FAKE_DIR/calls"
case "$*" in
  'get statefulsets '*=learner*) printf 'statefulset.apps/synod-%s\n' learner learner-blue ;;
  'get statefulsets '*) echo statefulset.apps/synod-acceptor ;;
  'get persistentvolumeclaims '*) printf 'data-synod-%s\n' acceptor-{1..3} learner-1 learner-blue-101 ;;
  'get deployment/synod-backup --ignore-not-found '*) echo deployment.apps/synod-backup ;;
  get*SYNOD_ACCEPTORS*) echo '1-3=synod-acceptor-{id}:7101' ;;
  get*.spec.replicas*) echo '3 ' ;;
  'patch --local '* | 'create --filename -') cat ;;
  'exec restore-check -- '*)
    command=("${@:4}")
    TZ=UTC "${command[@]//\/data/$FAKE_DIR}"
    ;;
  # The test ends where the restore itself would begin.
  exec*) exit 9 ;;
esac
