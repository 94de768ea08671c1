//! Uses a store through etcd-client, as judge.ts says.

use std::fmt::Display;
use std::io::{Read, stdin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use etcd_client::{
    Client, Compare, CompareOp, EventType, LockOptions, PutOptions, ResignOptions, Txn, TxnOp,
    WatchOptions,
};
use serde_json::{Value, json};

const TTL: i64 = 30;
static IS_OVER: AtomicBool = AtomicBool::new(false);

fn is_over() -> bool {
    IS_OVER.load(Ordering::Relaxed)
}

async fn pause() {
    tokio::time::sleep(Duration::from_millis(20)).await;
}

/// Calls fail while a member dies; whoever asks again is answered.
async fn persist<T, E: Display, F: Future<Output = Result<T, E>>>(mut call: impl FnMut() -> F) -> T {
    loop {
        match call().await {
            Ok(answer) => return answer,
            Err(error) => eprintln!("{error}"),
        }
        pause().await;
    }
}

fn say_wrote(key: &str, value: Value, revision: i64) {
    println!("{}", json!({ "did": "wrote", "key": key, "value": value, "revision": revision }));
}

fn say_turn(did: &str, what: &str, who: &str) {
    println!("{}", json!({ "did": did, "what": what, "who": who }));
}

#[derive(Clone)]
struct Store {
    client: Client,
    prefix: String,
}

impl Store {
    async fn write(&self, key: &str, value: &str, lease: i64) -> i64 {
        let put = || {
            let mut kv = self.client.kv_client();
            async move { kv.put(key, value, Some(PutOptions::new().with_lease(lease))).await }
        };
        let revision = persist(put).await.header().unwrap().revision();
        say_wrote(key, json!(value), revision);
        revision
    }

    /// The value and its revision.
    async fn read(&self, key: &str) -> Option<(String, i64)> {
        let get = || {
            let mut kv = self.client.kv_client();
            async move { kv.get(key, None).await }
        };
        let answer = persist(get).await;
        answer.kvs().first().map(|kv| (kv.value_str().unwrap().to_owned(), kv.mod_revision()))
    }

    async fn put_and_delete(self) {
        for i in 1.. {
            if is_over() {
                return;
            }
            let key = &format!("{}kv/{i}", self.prefix);
            self.write(key, &format!("value {i}"), 0).await;
            let value = self.read(key).await.map(|(value, _)| value);
            println!("{}", json!({ "did": "read", "key": key, "value": value }));
            if i % 2 == 0 {
                let delete = || {
                    let mut kv = self.client.kv_client();
                    async move { kv.delete(key.as_str(), None).await }
                };
                let answer = persist(delete).await;
                // If it was already done by a call whose answer was lost, nobody knows its revision.
                if answer.deleted() == 1 {
                    say_wrote(key, Value::Null, answer.header().unwrap().revision());
                }
            }
            pause().await;
        }
    }

    async fn count(self) {
        let key = &format!("{}kv/counter", self.prefix);
        while !is_over() {
            let (last, revision) = self.read(key).await.unwrap_or(("0".to_owned(), 0));
            let value = &(last.parse::<u64>().unwrap() + 1).to_string();
            let add = || {
                let mut kv = self.client.kv_client();
                let txn = Txn::new()
                    .when([Compare::mod_revision(key.as_str(), CompareOp::Equal, revision)])
                    .and_then([TxnOp::put(key.as_str(), value.as_str(), None)]);
                async move { kv.txn(txn).await }
            };
            let answer = persist(add).await;
            if answer.succeeded() {
                say_wrote(key, json!(value), answer.header().unwrap().revision());
            }
            pause().await;
        }
    }

    async fn grant(&self) -> i64 {
        let grant = || {
            let mut leases = self.client.lease_client();
            async move { leases.grant(TTL, None).await }
        };
        persist(grant).await.id()
    }

    async fn revoke(&self, lease: i64) {
        let revoke = || {
            let mut leases = self.client.lease_client();
            async move {
                match leases.revoke(lease).await {
                    Err(error) if !error.to_string().contains("lease not found") => Err(error),
                    _ => Ok(()),
                }
            }
        };
        persist(revoke).await;
    }

    /// The client renews nothing by itself, and does not open a stream again that broke.
    async fn keep_lease(self, lease: i64) {
        loop {
            let renew = || {
                let mut leases = self.client.lease_client();
                async move { leases.keep_alive(lease).await }
            };
            let (mut keeper, mut answers) = persist(renew).await;
            while keeper.keep_alive().await.is_ok() {
                match answers.message().await {
                    Ok(Some(answer)) if answer.ttl() > 0 => println!("{}", json!({ "did": "renewed" })),
                    _ => break,
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }

    async fn lock(self, who: &str) {
        let name = format!("{}lock", self.prefix);
        while !is_over() {
            let lease = self.grant().await;
            let options = LockOptions::new().with_lease(lease);
            match self.client.lock_client().lock(name.as_str(), Some(options)).await {
                Ok(held) => {
                    say_turn("took", "lock", who);
                    pause().await;
                    say_turn("gave", "lock", who);
                    if let Err(error) = self.client.lock_client().unlock(held.key()).await {
                        eprintln!("{error}");
                    }
                }
                Err(error) => eprintln!("{error}"),
            }
            // This also gives back what a failed call left.
            self.revoke(lease).await;
        }
    }

    async fn lead(self, who: &str) {
        let name = format!("{}election", self.prefix);
        while !is_over() {
            let lease = self.grant().await;
            match self.client.election_client().campaign(name.as_str(), who, lease).await {
                Ok(mut won) => {
                    say_turn("took", "election", who);
                    pause().await;
                    say_turn("gave", "election", who);
                    let options = ResignOptions::new().with_leader(won.take_leader().unwrap());
                    if let Err(error) = self.client.election_client().resign(Some(options)).await {
                        eprintln!("{error}");
                    }
                }
                Err(error) => eprintln!("{error}"),
            }
            self.revoke(lease).await;
        }
    }

    /// The client does not open a watch again that broke.
    async fn watch(self, mut revision: i64) {
        let prefix = &format!("{}kv/", self.prefix);
        loop {
            let watch = || {
                let mut watches = self.client.watch_client();
                let options = WatchOptions::new().with_prefix().with_start_revision(revision);
                async move { watches.watch(prefix.as_str(), Some(options)).await }
            };
            let mut answers = persist(watch).await;
            while let Ok(Some(answer)) = answers.message().await {
                for event in answer.events() {
                    let kv = event.kv().unwrap();
                    let key = kv.key_str().unwrap();
                    let value = (event.event_type() == EventType::Put).then(|| kv.value_str().unwrap());
                    revision = kv.mod_revision();
                    println!("{}", json!({ "did": "saw", "key": key, "value": value, "revision": revision }));
                    if key.ends_with("kv/end") {
                        return;
                    }
                    revision += 1;
                }
            }
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let addresses: Vec<&str> = arguments[1].split(',').collect();
    let client = Client::connect(addresses, None).await.unwrap();
    let store = Store { client, prefix: arguments[2].clone() };
    std::thread::spawn(|| {
        let _ = stdin().read_to_end(&mut Vec::new());
        IS_OVER.store(true, Ordering::Relaxed);
    });

    let begin = store.write(&format!("{}kv/begin", store.prefix), "", 0).await;
    let watched = tokio::spawn(store.clone().watch(begin));
    let lease = store.grant().await;
    store.write(&format!("{}kv/leased", store.prefix), "x", lease).await;
    tokio::spawn(store.clone().keep_lease(lease));
    tokio::join!(
        store.clone().put_and_delete(),
        store.clone().count(),
        store.clone().count(),
        store.clone().lock("a"),
        store.clone().lock("b"),
        store.clone().lead("a"),
        store.clone().lead("b"),
    );
    store.write(&format!("{}kv/end", store.prefix), "", 0).await;
    watched.await.unwrap();
}
