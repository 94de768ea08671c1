#!/usr/bin/env bash
# Makes an installation on Kubernetes a new cluster, from its backup or from one of its learners (docs/run/kubernetes.md).
set -euo pipefail

usage() {
  cat <<'TEXT'
restore.sh NAMESPACE SOURCE [FLAGS…]: replaces the cluster in a namespace by a new one, with a new id. Clients keep their certificates.

  SOURCE   backup, or a learner such as learner-1
  FLAGS    go to `synodctl backup restore` or `synodctl cluster restore`, such as --at 10m

With a backup, it first checks and shows the point to restore. --at counts from now, or in this machine's time zone.
Then it stops all members, and asks nothing. What their volumes hold is kept there, as /data/before-ID.
If it is cut off, run it again. It needs kubectl, whose current context it uses.

Example:
  deploy/kubernetes/restore.sh synod backup

Exit codes: 0 the new cluster is ready; 64 wrong usage; any other: something failed.
TEXT
}

fail() {
  echo "restore.sh: $2" >&2
  exit "$1"
}

case "${1:-} ${2:-}" in
  --help* | -h*) usage && exit ;;
  ?*\ backup | ?*\ learner-[1-9]*) ;;
  *) fail 64 'name a namespace, and backup or learner-N; see --help' ;;
esac
namespace="$1" source="$2"
shift 2
at='' flags=()
while [ $# -gt 0 ]; do
  case "$1" in
    --at=?*) at="${1#--at=}" ;;
    --at | --at=)
      [[ "$1" = --at && -n "${2:-}" ]] || fail 64 '--at needs a time'
      at="$2"
      shift
      ;;
    *) flags+=("$1") ;;
  esac
  shift
done
[[ -z "$at" || "$source" = backup ]] || fail 64 '--at needs the source backup: a learner has only its last state'
# Pods run in UTC, so a local time takes the name of this machine's zone along.
if [[ "$at" =~ ^[0-9-]{10}[T\ ][0-9:.]+$ ]]; then
  zone="${TZ-/etc/localtime}"
  zone="${zone#:}"
  [ "$zone" != /etc/localtime ] || zone="$(readlink /etc/localtime || true)"
  [ -n "$zone" ] || fail 64 "the time zone of this machine is not known: set TZ, or add an offset to --at, such as +01:00"
  at="${at}[${zone##*zoneinfo/}]"
fi
WAIT=--timeout=15m

k() { kubectl --namespace "$namespace" "$@"; }
# of WORKLOAD FIELD  A field of its pods.
of() { k get "$1" --output "jsonpath={.spec.template.$2}"; }
# exists ARGUMENTS…  Whether `kubectl get` finds anything. An API server that does not answer is no "no".
exists() {
  local found
  found="$(k get "$@" --ignore-not-found --output name)" || exit
  [ -n "$found" ]
}

acceptors="$(k get statefulsets --selector app.kubernetes.io/part-of=synod,app.kubernetes.io/component=acceptor --output name)"
[ "$(wc -w <<<"$acceptors")" -eq 1 ] || fail 1 "the namespace $namespace must have exactly one installation of Synod"
acceptors="${acceptors#*/}"
# learner → team-synod-learner
named() { echo "${acceptors/synod-acceptor/synod-$1}"; }

settings="configmap/$(of "deployment/$(named ctl)" 'spec.containers[0].envFrom[0].configMapRef.name')"
setting() { k get "$settings" --output "jsonpath={.data.$1}"; }

# replicas WORKLOAD  As before the first run of this script that was cut off.
replicas() {
  local both
  both="$(k get "$1" --output 'jsonpath={.spec.replicas} {.metadata.annotations.synod/replicas-before-restore}')" || return
  both="${both% }"
  echo "${both#* }"
}

# The new cluster has the acceptors that the settings name. The scaler adds further ones.
[[ "$(setting SYNOD_ACCEPTORS)" =~ ^1-([3-7])=[^,]*$ ]] || fail 1 "SYNOD_ACCEPTORS in $settings must have the form 1-N=…"
founders="${BASH_REMATCH[1]}"
quorum="$(setting SYNOD_QUORUM)"
pinned="$(setting SYNOD_CLUSTER)"
[ -z "$pinned" ] || fail 1 'the settings name the id of the old cluster: first remove SYNOD_CLUSTER (cluster.id with Helm)'
[ "$(replicas "statefulset/$acceptors")" -ge "$founders" ] || fail 1 "first scale the acceptors to $founders: SYNOD_ACCEPTORS names so many"

backup="deployment/$(named backup)"
stopped=()
if exists "$backup"; then stopped+=("$backup"); elif [ "$source" = backup ]; then fail 1 "there is no $backup"; fi
# Each further group of learners has a StatefulSet of its own.
learners="$(k get statefulsets --selector app.kubernetes.io/part-of=synod,app.kubernetes.io/component=learner --output name)"
[[ "$source" = backup || "$(wc -w <<<"$learners")" -eq 1 ]] ||
  fail 1 "the learners are in several groups, and $source has only the stores of its own: restore the backup"
members=("statefulset/$acceptors" "statefulset/$(named proposer)")
for set in $learners; do members+=("statefulset/${set#*/}"); done
stopped+=("${members[@]}")

# The learner whose volume gets the data. It comes last, because it may be the source.
learner=1
[ "$source" = backup ] || learner="${source#learner-}"
first="data-$(named learner)-$learner"
claims="$(k get persistentvolumeclaims --output 'jsonpath={range .items[?(@.status.phase=="Bound")]}{.metadata.name}{"\n"}{end}')"
for claim in "$first" $(seq -f "data-$acceptors-%g" "$founders"); do
  grep -qx "$claim" <<<"$claims" || fail 1 "the claim $claim has no volume: wait until its pod has been scheduled"
done
others="$(grep -E "^data-($acceptors|$(named learner)(-[a-z][a-z0-9-]*)?)-[0-9]+$" <<<"$claims" | grep -vx "$first")"

# idle NAME DEPLOYMENT LABELS SPEC  Starts an idle pod like those of the Deployment. SPEC adds fields in YAML, with the volume `data`.
idle() {
  local spec container
  spec="$(of "$2" spec)" container="$(of "$2" 'spec.containers[0].name')"
  kubectl patch --local --filename - --output json --patch "
    metadata: { labels: { synod/restore: 'true' } }
    spec: {
      terminationGracePeriodSeconds: 1,
      containers: [{ name: $container, command: [sleep, infinity], args: null, volumeMounts: [{ name: data, mountPath: /data }] }],
      $4 }
  " <<<"{ \"apiVersion\": \"v1\", \"kind\": \"Pod\", \"metadata\": { \"name\": \"restore-$1\", \"labels\": $3 }, \"spec\": $spec }" |
    k create --filename -
}
# hold CLAIM DEPLOYMENT LABELS  Starts such a pod with the claim at /data.
hold() {
  local role="${1#data-}" security tolerations
  role="statefulset/${role%-*}"
  # The claims of a group outlive its StatefulSet.
  exists "$role" || role="statefulset/$(named learner)"
  security="$(of "$role" spec.securityContext)" tolerations="$(of "$role" spec.tolerations)"
  idle "$1" "$2" "$3" "securityContext: $security, tolerations: ${tolerations:-null},
      volumes: [{ name: data, persistentVolumeClaim: { claimName: $1 } }]"
}
release() { k delete pods --selector synod/restore --ignore-not-found; }

id="restored-$(od -An -N8 -tx1 /dev/urandom | tr -d ' \n')"
restore='cluster restore /data/synod --yes'
# shellcheck disable=SC2016 # The pod has these variables.
[ "$source" != backup ] || restore='backup restore "$SYNOD_TO" --key-file "$SYNOD_KEY_FILE"'
# restore_in POD FLAGS…
restore_in() {
  k exec "restore-$1" -- sh -ec "rm -rf /data/restored; synod ctl $restore \"\$@\"" sh \
    --into /data/restored --cluster "$id" --acceptors "$founders" --quorum "${quorum:-majority}" --learner "$learner" \
    ${flags[@]+"${flags[@]}"} "${@:2}"
}

if [ "$source" = backup ]; then
  echo 'Checking the backup …'
  release
  trap 'release; echo "restore.sh: this run has stopped and changed nothing." >&2' EXIT
  # Network policies let the backup's labels reach it. If it lies on a volume, that may be mounted on only one node.
  selector="$(k get "$backup" --output 'jsonpath={.spec.selector}')"
  idle check "$backup" "$(of "$backup" metadata.labels)" "volumes: [{ name: data, emptyDir: {} }],
      affinity: { podAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [
        { weight: 100, podAffinityTerm: { topologyKey: kubernetes.io/hostname, labelSelector: $selector } }] } }"
  k wait pods --selector synod/restore --for=condition=Ready "$WAIT"
  # The pod has taken time to start, and a duration counts from the start of this script.
  [[ "$at" != [0-9]*[smhd] ]] || at="$at${SECONDS}s"
  checked="$(restore_in check --dry-run --scratch /data --json ${at:+--at "$at"})"
  field() { sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p" <<<"$checked"; }
  if [ -n "$at" ]; then
    at="$(field at)"
    flags+=(--at "$at")
  fi
  echo "The backup has the state as of $(field time)${at:+, for --at $at}."
fi

echo 'Stopping the members …'
trap 'echo "restore.sh: the members may be stopped. Remove the cause, and run this again${at:+ with --at $at}." >&2' EXIT
for workload in "${stopped[@]}"; do
  count="$(replicas "$workload")"
  k annotate --overwrite "$workload" "synod/replicas-before-restore=$count"
done
k scale --replicas=0 "${stopped[@]}"
release
while exists pods --selector app.kubernetes.io/part-of=synod,apps.kubernetes.io/pod-index; do sleep 3; done

echo 'Mounting their volumes. If one is on a node that is gone, delete its claim …'
for claim in $others; do hold "$claim" "deployment/$(named ctl)" '{}'; done
if [ "$source" = backup ]; then
  hold "$first" "$backup" "$(of "$backup" metadata.labels)"
else
  hold "$first" "deployment/$(named ctl)" '{}'
fi
k wait pods --selector synod/restore --for=condition=Ready "$WAIT"

echo "Restoring as cluster $id …"
restore_in "$first" | sed '/^\/data\/restored holds/,$d' # What follows is advice for doing the rest by hand.

aside="[ ! -e /data/synod ] || mv /data/synod /data/before-$id"
for claim in $others; do k exec "restore-$claim" -- sh -ec "$aside; sync /data"; done
for number in $(seq "$founders"); do
  k exec "restore-$first" -- tar -C "/data/restored/acceptor-$number" -c . |
    k exec --stdin "restore-data-$acceptors-$number" -- sh -ec 'mkdir -m 700 /data/synod; tar -C /data/synod -x; sync -f /data'
done
k exec "restore-$first" -- sh -ec "$aside; mv /data/restored/learner-$learner /data/synod; rm -r /data/restored; sync -f /data"
release

# Without its record, init adopts the id that it finds. It keeps the authority, and revokes and replaces the members' certificates.
echo "Replacing the record and the members' certificates …"
job="$(named "${id:0:17}")"
k patch secret "$(named cluster)" --patch "{ \"stringData\": { \"SYNOD_CLUSTER\": \"$id\" } }"
k delete secret "$(named init)" --ignore-not-found
k create job "$job" --from "cronjob/$(named renew)"
until grep -q 'Members can start' <<<"$(k logs "job/$job" 2>/dev/null)"; do
  [ -z "$(k get job "$job" --output 'jsonpath={.status.failed}')" ] || fail 1 "init has failed: $(k logs "job/$job")"
  sleep 3
done

echo 'Starting the members …'
for workload in "${stopped[@]}"; do
  k scale --replicas="$(replicas "$workload")" "$workload"
  k annotate "$workload" synod/replicas-before-restore-
done
trap - EXIT
for name in ctl scaler console; do
  ! exists "deployment/$(named "$name")" || k rollout restart "deployment/$(named "$name")"
done
k wait "job/$job" --for=condition=Complete "$WAIT"
k delete job "$job"
for workload in "${members[@]}"; do k rollout status "$workload" "$WAIT"; done
echo "Cluster $id is ready. Restart all clients, and give the backup a new place."
