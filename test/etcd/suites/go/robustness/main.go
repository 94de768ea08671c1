// Command robustness sends the traffic of etcd's tests/robustness to an empty store until its input ends. Then it has
// etcd's validators judge what the clients saw, and prints their verdicts as JSON.
//
//	robustness etcd|kubernetes HOST:PORT…
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

var kinds = map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}

func main() {
	kind, endpoints := kinds[os.Args[1]], os.Args[2:]
	logger, err := zap.NewProduction()
	check(err)
	// With their 200 ms, a busy machine would answer too few requests.
	traffic.RequestTimeout, traffic.WatchTimeout = time.Second, time.Second

	ctx, began, ids := context.Background(), time.Now(), identity.NewIDProvider()
	callers, watchers := client.NewSet(ids, began), client.NewSet(ids, began)
	check(traffic.CheckEmptyDatabaseAtStart(ctx, logger, endpoints, callers))
	last := make(chan int64, 1)
	go func() { last <- send(ctx, logger, kind, endpoints, callers) }()
	check(client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
		Lg: logger, Endpoints: endpoints, MaxRevisionChan: last, ClientSet: watchers,
	}))

	reports := append(callers.Reports(), watchers.Reports()...)
	persisted, err := persistedRequests(reports)
	check(err)
	config := validate.Config{ExpectRevisionUnique: kind.ExpectUniqueRevision()}
	result := validate.ValidateAndReturnVisualize(logger, config, reports, persisted, 5*time.Minute)
	calls := traffic.CalculateStats(reports, 0, time.Since(began))
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"assumptions":   result.Assumptions.String(),
		"linearization": result.Linearization.String(),
		"watch":         result.Watch.String(),
		"serializable":  result.Serializable.String(),
		"answered":      calls.Successes,
		"failed":        calls.Failures,
		"events":        traffic.CalculateWatchStats(reports, 0, time.Since(began)).Events,
	}))
}

// send reads, writes, watches and compacts until the input ends, and returns the last revision.
func send(ctx context.Context, logger *zap.Logger, kind traffic.Traffic, endpoints []string, set *client.ClientSet) int64 {
	var loops sync.WaitGroup
	finish := make(chan struct{})
	profile := traffic.KeyValueVeryLow
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS)
	keys, objects := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	check(traffic.SimulateKeyValueTraffic(ctx, &loops, &profile, endpoints, set, kind, traffic.RunTrafficLoopParam{
		QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish,
		IDs: set.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
	}))
	check(traffic.SimulateWatchTraffic(ctx, &loops, &traffic.WatchDefault, endpoints, set, kind, traffic.RunWatchLoopParam{
		QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish, Config: traffic.WatchDefault, Logger: logger,
	}))
	check(traffic.SimulateCompactionTraffic(ctx, &loops, &traffic.CompactionDefault, endpoints, set, kind,
		traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: finish}))

	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
	close(finish)
	loops.Wait()

	// The validators need a history that ends with an answered write.
	closing, err := set.NewClient(endpoints)
	check(err)
	answer, err := closing.Put(ctx, "end", "end")
	check(err)
	return answer.Header.Revision
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
