# What etcd's clients send, and the commands of stores: all 64 bits of a number count there, and the same messages travel as JSON.
version: v2
clean: true
inputs:
  - directory: proto
    paths: [proto/etcd, proto/synod/store]
plugins:
  - local: protoc-gen-ts_proto
    out: shared/wire/gen-store
    strategy: all
    opt:
      - esModuleInterop=true
      - importSuffix=.ts
      - outputServices=grpc-js
      # Calls are made from the definitions of methods, and a role need not load grpc-js.
      - outputClientImpl=false
      - oneof=unions-value
      - forceLong=bigint
      - env=both
      - useDate=false
      - unrecognizedEnum=false
      - enumsAsLiterals=true
      # JSON has the names of the fields as they stand here.
      - snakeToCamel=keys
      - protoJsonFormat=false
      - outputTypeRegistry=false
      - outputPartialMethods=true
  - local: [node, scripts/gen-descriptors.mjs]
    out: shared/wire/gen-store
    strategy: all
