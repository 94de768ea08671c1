"""Uses a store through etcd3gw, which speaks JSON, and prints what it got. The argument is HOST:PORT."""

import itertools
import json
import sys

import etcd3gw

host, port = sys.argv[1].split(":")
client = etcd3gw.client(host=host, port=int(port), timeout=120)


def history(prefix, revision, count):
    """The values of the first changes from a revision on, which the store sends in few large answers."""
    events, cancel = client.watch_prefix(prefix, start_revision=revision)
    values = [event["kv"]["value"].decode() for event in itertools.islice(events, count)]
    cancel()
    return values


def revision_of(key):
    [(_, metadata)] = client.get(key, metadata=True)
    return int(metadata["mod_revision"])


for number in range(1_000):
    client.put(f"small/{number}", f"{number:0100}")
client.put("large/1", "x" * 1_000_000)

lease = client.lease(ttl=60)
client.put("leased", "x", lease=lease)
renewed = lease.refresh()
lease.revoke()

first, second = client.lock("turn", ttl=60), client.lock("turn", ttl=60)
report = {
    "small": [int(value) for value in history("small/", revision_of("small/0"), 1_000)],
    "large": [len(value) for value in history("large/", revision_of("large/1"), 1)],
    "listed": len(client.get_prefix("small/")),
    "created": [client.create("once", "a"), client.create("once", "b")],
    "replaced": [client.replace("once", "b", "c"), client.replace("once", "a", "c")],
    "lease": [renewed, client.get("leased")],
    "lock": [first.acquire(), second.acquire(), first.release(), second.acquire()],
}
print(json.dumps(report))
