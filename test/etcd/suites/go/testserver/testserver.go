// Package testserver takes the place of k8s.io/apiserver/pkg/storage/etcd3/testserver, which starts an etcd for each
// test. This one has a store of Synod created, by whoever listens at the URL in SYNOD_STORES.
package testserver

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// NewTestConfig has this type because the tests name it. Nothing reads it: they only ask for progress notices each
// second, which every store sends, and for a larger quota.
func NewTestConfig(testing.TB) *embed.Config {
	return &embed.Config{}
}

// RunEtcd returns a client of an empty store, which is deleted when the test ends.
func RunEtcd(t testing.TB, _ *embed.Config) *kubernetes.Client {
	name, endpoints, _ := strings.Cut(ask(t, "/create"), " ")
	t.Cleanup(func() { ask(t, "/delete/"+name) })
	client, err := kubernetes.New(clientv3.Config{
		Endpoints:   strings.Split(endpoints, ","),
		DialTimeout: time.Minute,
		Logger:      zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	// Tests count the reads that reach the store.
	lists := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV, client.Kubernetes = storagetesting.NewKVRecorder(client.KV, lists), lists
	return client
}

func ask(t testing.TB, path string) string {
	response, err := http.Post(os.Getenv("SYNOD_STORES")+path, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v", path, body, err)
	}
	return string(body)
}
