//go:build tools

// Package etcd pins the server that the store is compared with, the command line that both are asked by, and the
// tool that restores snapshots.
package etcd

import (
	_ "go.etcd.io/etcd/etcdctl/v3"
	_ "go.etcd.io/etcd/etcdutl/v3"
	_ "go.etcd.io/etcd/server/v3"
)
