version: v2
modules:
  - path: proto
    # It repeats a part of synod/v1 for clients, under the same names.
    excludes: [proto/client]
lint:
  use: [STANDARD]
  # Their names are etcd's.
  ignore: [proto/etcd]
breaking:
  # What is sent and stored, by number and by name; fields that are gone are reserved. Calls stay.
  use: [WIRE_JSON, RPC_NO_DELETE, PACKAGE_SERVICE_NO_DELETE]
