apiVersion: v2
name: synod
description: Paxos as services, with a store for clients of etcd and a console
version: 0.4.0-dev
appVersion: 0.4.0-dev
kubeVersion: '>=1.31.0-0'
annotations:
  # The protocol number of the build that this chart belongs to (shared/wire/protocol.ts).
  synod/protocol: '1'
