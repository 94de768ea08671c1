// A sharded service that assigns its shards. Start several workers: they divide the shards, and again when one leaves.
//
//   node docs/recipes/shards.mjs [NAME]    each worker needs a name of its own
import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'synod/client';

const SHARDS = [0, 1, 2, 3, 4, 5];
const WORKERS = 'shards/workers/';
const nameIn = (key) => key.slice(WORKERS.length);
const ttlMs = 3_000;

// Not the process id: in containers, all workers have the same one.
const me = process.argv[2] ?? `worker-${randomUUID().slice(0, 8)}`;
const synod = connect();
const mine = new Map(); // shard → the AbortController that stops serving it
const turns = SHARDS.map(() => Promise.resolve());

// A worker is listed for as long as its lease lasts. After a stall or an error, it joins again.
for (;;) {
  const lease = await synod.lease({ ttlMs });
  await takePart(lease).catch((error) => console.log(`${me} failed: ${error.message}`));
  assign([]);
  await lease.release();
}

async function takePart(lease) {
  await synod.store.put(WORKERS + me, '', { lease });
  console.log(`${me} joins`);

  const listed = await synod.store.list(WORKERS);
  const workers = new Set(listed.map(({ key }) => nameIn(key)));
  if (!workers.has(me)) return;
  assign([...workers]);
  const changes = synod.watch(WORKERS, { prefix: true, from: listed.revision + 1, signal: lease.signal });
  for await (const { type, key } of changes) {
    // The key was removed, or another process with this name took it and has ended: join again.
    if (type === 'delete' && nameIn(key) === me) return;
    if (type === 'put') workers.add(nameIn(key));
    else workers.delete(nameIn(key));
    assign([...workers]);
  }
}

function assign(workers) {
  for (const shard of SHARDS) {
    if (ownerOf(shard, workers) !== me) {
      mine.get(shard)?.abort();
      mine.delete(shard);
    } else if (!mine.has(shard)) {
      const stop = new AbortController();
      mine.set(shard, stop);
      // A shard may come back before this worker has finished leaving it.
      turns[shard] = turns[shard].then(() => own(shard, stop.signal));
    }
  }
}

/** Rendezvous hashing: all workers compute the same owner, and only the shards of one that joins or leaves move. */
function ownerOf(shard, workers) {
  const score = (worker) => createHash('sha256').update(`${shard}/${worker}`).digest().readUIntBE(0, 6);
  return workers.toSorted((a, b) => score(b) - score(a))[0];
}

/** Workers see a new list at different times. The lock makes a new owner wait until the old one has stopped. */
async function own(shard, stop) {
  while (!stop.aborted) {
    const lock = await synod.lock(`shards/locks/${shard}`, { ttlMs, signal: stop }).catch((error) => {
      if (!stop.aborted) throw error;
    });
    if (lock === undefined) return;
    console.log(`${me} takes shard ${shard}`);
    await serve(shard, lock, stop).catch((error) => console.log(`${me} failed: ${error.message}`));
    console.log(`${me} leaves shard ${shard}`);
    await lock.release();
  }
}

/** The work of a shard: it counts seconds. With one owner, it can keep its state in memory. */
async function serve(shard, { held, signal }, stop) {
  const key = `shards/state/${shard}`;
  let seconds = Number((await synod.store.get(key))?.text ?? 0);
  while (!signal.aborted && !stop.aborted) {
    const { succeeded } = await synod.store.transaction({ if: [held], then: [{ put: key, value: String(++seconds) }] });
    if (!succeeded) return;
    await sleep(1_000);
  }
}
