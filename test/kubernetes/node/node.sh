#!/usr/bin/env bash
# node.sh STATE IMAGES  A Kubernetes of one node, as plain processes. It is process 1 of new namespaces (local.ts), so its end removes
# every process, mount and rule. It writes STATE/kubeconfig, the programs' logs, and STATE/ready once it takes pods.
set -euo pipefail
[ $$ = 1 ] || { echo 'node.sh must be process 1 of namespaces of its own' >&2 && exit 64; }

state="$1" images="$2"
here="$(cd "$(dirname "$0")" && pwd)"
ADDRESS=10.244.0.1
SERVICES=10.96.0.0/16
export KUBECONFIG="$state/kubeconfig" KUBECACHEDIR="$state/cache"
cd "$state"

# start PROGRAM ARGUMENTS…
start() { "$@" >"$state/$1.log" 2>&1 & }

isolate() {
  local name value cgroup
  hostname node
  for name in run var/lib var/log; do
    mkdir -p "$name"
    mount --bind "$name" "/$name"
  done
  # The kubelet would change these sysctls for the whole machine. Mount plain files with the values it expects over them.
  while read -r name value; do
    echo "$value" >"sysctl-${name##*/}"
    mount --bind "sysctl-${name##*/}" "/proc/sys/$name"
  done <<TEXT
vm/overcommit_memory 1
vm/panic_on_oom 0
kernel/panic 10
kernel/panic_on_oops 1
kernel/keys/root_maxkeys 1000000
kernel/keys/root_maxbytes 25000000
TEXT
  for cgroup in $(findmnt --noheadings --list --types cgroup,cgroup2 --output TARGET); do mount -o remount,bind,ro "$cgroup"; done
  mount --make-rshared /
}

# Creates the pods' network: a bridge with no link to the outside.
network() {
  ip link set lo up
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add "$ADDRESS/24" dev cni0
  ip link set cni0 up
  ip route add default dev cni0
  echo 1 >/proc/sys/net/ipv4/ip_forward
  echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
}

control_plane() {
  local version pki="$state/pki"
  version="$(kubeadm version --output short)"
  local flags=(--cert-dir "$pki" --apiserver-advertise-address "$ADDRESS" --kubernetes-version "${version%%[-+]*}")
  kubeadm init phase certs all "${flags[@]}" --service-cidr "$SERVICES"
  kubeadm init phase kubeconfig super-admin "${flags[@]}" --kubeconfig-dir "$state"
  mv super-admin.conf kubeconfig
  start etcd --data-dir etcd --unsafe-no-fsync
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$ADDRESS" --service-cluster-ip-range "$SERVICES" \
    --authorization-mode RBAC --client-ca-file "$pki/ca.crt" \
    --tls-cert-file "$pki/apiserver.crt" --tls-private-key-file "$pki/apiserver.key" \
    --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file "$pki/sa.pub" --service-account-signing-key-file "$pki/sa.key" \
    --kubelet-client-certificate "$pki/apiserver-kubelet-client.crt" --kubelet-client-key "$pki/apiserver-kubelet-client.key" \
    --kubelet-preferred-address-types InternalIP --watch-cache=false
  until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 3; done
  flags=(--kubeconfig kubeconfig --leader-elect=false --secure-port 0)
  start kube-controller-manager "${flags[@]}" --root-ca-file "$pki/ca.crt" --service-account-private-key-file "$pki/sa.key" \
    --flex-volume-plugin-dir /var/lib/volume-plugins
  start kube-scheduler "${flags[@]}"
  kubectl create --filename "$here/objects.yaml"
}

runtime() {
  local image
  # In rootless mode, runc continues even if it cannot set up cgroups.
  printf '#!/bin/sh\nexec runc --rootless=true "$@"\n' >/var/lib/runc-without-cgroups
  chmod +x /var/lib/runc-without-cgroups
  install -D "$here/bridge.conflist" /var/lib/cni/net.d/bridge.conflist
  start containerd --config "$here/containerd.toml"
  for image in "$images"/*.tar; do ctr --connect-timeout 2m --namespace k8s.io images import "$image"; done
}

node() {
  start kubelet --config "$state/kubelet.yaml" --kubeconfig kubeconfig --node-ip "$ADDRESS"
  start kube-proxy --kubeconfig kubeconfig --proxy-mode iptables --oom-score-adj 0 --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
  start coredns -conf "$here/Corefile"
  kubectl wait --for=create node/node --timeout=10m
  kubectl wait --for=condition=Ready node/node --timeout=10m
}

# Provisions a volume, backed by a directory, for each claim.
provision() {
  local namespace name uid size
  local fields='{.metadata.namespace} {.metadata.name} {.metadata.uid} {.spec.resources.requests.storage}{"\n"}'
  while read -r namespace name uid size; do
    [ ! -d "/var/lib/volumes/$uid" ] || continue
    mkdir -p "/var/lib/volumes/$uid"
    kubectl create --filename - <<TEXT
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$uid }
spec:
  storageClassName: standard
  capacity: { storage: $size }
  accessModes: [ReadWriteOnce]
  claimRef: { namespace: $namespace, name: $name, uid: '$uid' }
  local: { path: /var/lib/volumes/$uid }
  nodeAffinity:
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [node] }] }] }
TEXT
  done < <(kubectl get persistentvolumeclaims --all-namespaces --watch --output "jsonpath=$fields")
}

isolate
network
cp "$here/kubelet.yaml" .
runtime &
imported=$!
control_plane
wait "$imported"
node
touch ready
# Restart the provisioner whenever the API server closes its watch, about every half hour.
while :; do provision; sleep 1; done
