//go:build tools

// Package suites pins the packages whose tests are run, and all that those tests import.
package suites

import (
	_ "k8s.io/apiserver/pkg/storage/cacher"
	_ "k8s.io/apiserver/pkg/storage/etcd3"
)
