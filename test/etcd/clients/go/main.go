// Uses a store through etcd's client for Go, as judge.ts says.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const ttl = 30

var (
	ctx    = context.Background()
	client *clientv3.Client
	prefix string
	isOver atomic.Bool
	output sync.Mutex
)

type line map[string]any

func say(what line) {
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(what); err != nil {
		log.Fatal(err)
	}
}

func pause() { time.Sleep(20 * time.Millisecond) }

// Calls fail while a member dies; whoever asks again is answered.
func persist[T any](call func() (T, error)) T {
	for {
		answer, err := call()
		if err == nil {
			return answer
		}
		log.Print(err)
		pause()
	}
}

func write(key, value string, options ...clientv3.OpOption) int64 {
	answer := persist(func() (*clientv3.PutResponse, error) { return client.Put(ctx, key, value, options...) })
	say(line{"did": "wrote", "key": key, "value": value, "revision": answer.Header.Revision})
	return answer.Header.Revision
}

func read(key string) *clientv3.GetResponse {
	return persist(func() (*clientv3.GetResponse, error) { return client.Get(ctx, key) })
}

func putAndDelete() {
	for i := 1; !isOver.Load(); i++ {
		key := fmt.Sprintf("%skv/%d", prefix, i)
		write(key, fmt.Sprintf("value %d", i))
		var value any
		for _, found := range read(key).Kvs {
			value = string(found.Value)
		}
		say(line{"did": "read", "key": key, "value": value})
		if i%2 == 0 {
			answer := persist(func() (*clientv3.DeleteResponse, error) { return client.Delete(ctx, key) })
			// If it was already done by a call whose answer was lost, nobody knows its revision.
			if answer.Deleted == 1 {
				say(line{"did": "wrote", "key": key, "value": nil, "revision": answer.Header.Revision})
			}
		}
		pause()
	}
}

func count() {
	key := prefix + "kv/counter"
	for !isOver.Load() {
		next, revision := 1, int64(0)
		for _, found := range read(key).Kvs {
			last, _ := strconv.Atoi(string(found.Value))
			next, revision = last+1, found.ModRevision
		}
		value := strconv.Itoa(next)
		answer := persist(func() (*clientv3.TxnResponse, error) {
			isSame := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
			return client.Txn(ctx).If(isSame).Then(clientv3.OpPut(key, value)).Commit()
		})
		if answer.Succeeded {
			say(line{"did": "wrote", "key": key, "value": value, "revision": answer.Header.Revision})
		}
		pause()
	}
}

func keepLease() {
	lease := persist(func() (*clientv3.LeaseGrantResponse, error) { return client.Grant(ctx, ttl) })
	write(prefix+"kv/leased", "x", clientv3.WithLease(lease.ID))
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for range renewals {
			say(line{"did": "renewed"})
		}
		log.Print("the lease is lost")
	}()
}

// Takes something with a session, and gives it back. `take` returns how.
func takeTurns(what, who string, take func(*concurrency.Session) (func(context.Context) error, error)) {
	for !isOver.Load() {
		session := persist(func() (*concurrency.Session, error) {
			return concurrency.NewSession(client, concurrency.WithTTL(ttl))
		})
		give, err := take(session)
		if err == nil {
			say(line{"did": "took", "what": what, "who": who})
			pause()
			say(line{"did": "gave", "what": what, "who": who})
			err = give(ctx)
		}
		if err != nil {
			log.Print(err)
		}
		// This also gives back what a failed call left.
		persist(func() (any, error) {
			err := session.Close()
			if errors.Is(err, rpctypes.ErrLeaseNotFound) {
				err = nil
			}
			return nil, err
		})
	}
}

func lock(who string) {
	takeTurns("lock", who, func(session *concurrency.Session) (func(context.Context) error, error) {
		mutex := concurrency.NewMutex(session, prefix+"lock")
		return mutex.Unlock, mutex.Lock(ctx)
	})
}

func lead(who string) {
	takeTurns("election", who, func(session *concurrency.Session) (func(context.Context) error, error) {
		election := concurrency.NewElection(session, prefix+"election")
		return election.Resign, election.Campaign(ctx, who)
	})
}

func watch(revision int64) {
	for answer := range client.Watch(ctx, prefix+"kv/", clientv3.WithPrefix(), clientv3.WithRev(revision)) {
		if err := answer.Err(); err != nil {
			log.Fatal(err)
		}
		for _, event := range answer.Events {
			key := string(event.Kv.Key)
			var value any
			if event.Type == clientv3.EventTypePut {
				value = string(event.Kv.Value)
			}
			say(line{"did": "saw", "key": key, "value": value, "revision": event.Kv.ModRevision})
			if key == prefix+"kv/end" {
				return
			}
		}
	}
	log.Fatal("the watch ended")
}

func main() {
	prefix = os.Args[2]
	var err error
	client, err = clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: zap.NewNop()})
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		isOver.Store(true)
	}()
	var watched, working sync.WaitGroup
	begin := write(prefix+"kv/begin", "")
	watched.Go(func() { watch(begin) })
	keepLease()
	for _, work := range []func(){
		putAndDelete, count, count,
		func() { lock("a") }, func() { lock("b") },
		func() { lead("a") }, func() { lead("b") },
	} {
		working.Go(work)
	}
	working.Wait()
	write(prefix+"kv/end", "")
	watched.Wait()
}
