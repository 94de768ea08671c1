version: v2
clean: true
inputs:
  - directory: proto
    exclude_paths: [proto/etcd, proto/synod/store]
  - directory: node_modules/grpc-health-check/proto
plugins:
  - local: protoc-gen-ts_proto
    out: shared/wire/gen
    strategy: all
    opt:
      - esModuleInterop=true
      - importSuffix=.ts
      - outputServices=grpc-js
      # Calls are made from the definitions of methods, and a role need not load grpc-js.
      - outputClientImpl=false
      - oneof=unions-value
      # Fields that count are numbers that throw above 2^53; ids are bytes.
      - forceLong=number
      # Bytes stay views of what was received.
      - env=both
      - useDate=false
      - unrecognizedEnum=false
      - enumsAsLiterals=true
      - outputJsonMethods=false
      - outputTypeRegistry=false
      # Messages are written as object literals, which the compiler checks for missing fields.
      - outputPartialMethods=false
