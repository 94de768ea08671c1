/** Uses a store through etcd3, as judge.ts says. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd3 } from 'etcd3';

const TTL = 30;
const [addresses, prefix] = process.argv.slice(2);
const client = new Etcd3({ hosts: addresses.split(',').map((address) => `http://${address}`) });
const keys = `${prefix}kv/`;

let isOver = false;
process.stdin.resume().on('end', () => (isOver = true));

const say = (line) => console.log(JSON.stringify(line));
const pause = () => sleep(20);

/** Calls fail while a member dies; whoever asks again is answered. */
async function persist(call) {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      console.error(String(error));
      await pause();
    }
  }
}

async function write(key, value) {
  const { header } = await persist(() => client.put(key).value(value));
  say({ did: 'wrote', key, value, revision: Number(header.revision) });
  return header.revision;
}

async function putAndDelete() {
  for (let i = 1; !isOver; i++) {
    const key = `${keys}${i}`;
    await write(key, `value ${i}`);
    say({ did: 'read', key, value: await persist(() => client.get(key).string()) });
    if (i % 2 === 0) {
      const { header, deleted } = await persist(() => client.delete().key(key));
      // If it was already done by a call whose answer was lost, nobody knows its revision.
      if (deleted === '1') say({ did: 'wrote', key, value: null, revision: Number(header.revision) });
    }
    await pause();
  }
}

async function count() {
  const key = `${keys}counter`;
  while (!isOver) {
    const [found] = (await persist(() => client.get(key).exec())).kvs;
    const value = String(Number(found?.value ?? 0) + 1);
    const { succeeded, header } = await persist(() =>
      client
        .if(key, 'Mod', '==', found?.mod_revision ?? 0)
        .then(client.put(key).value(value))
        .commit(),
    );
    if (succeeded) say({ did: 'wrote', key, value, revision: Number(header.revision) });
    await pause();
  }
}

async function keepLease() {
  const lease = client.lease(TTL);
  lease.on('keepaliveSucceeded', () => say({ did: 'renewed' }));
  lease.on('lost', (error) => console.error(String(error)));
  await persist(() => lease.put(`${keys}leased`).value('x'));
}

async function lock(who) {
  while (!isOver) {
    const held = client.lock(`${prefix}lock`).ttl(TTL);
    try {
      // It does not wait for the one who has it.
      await held.acquire();
      say({ did: 'took', what: 'lock', who });
      await pause();
      say({ did: 'gave', what: 'lock', who });
    } catch {
      await pause();
    }
    await persist(() => held.release());
  }
}

/**
 * A campaign of etcd3 can miss the deletion that it waits for, and then waits for ever: it listens only after its watch is created, and
 * resumes a broken watch at the revision of its creation. The watch below shows whether the store loses events.
 */
async function tooLate() {
  await sleep(10_000, undefined, { ref: false });
  throw new Error('the campaign is given up');
}

async function lead(who) {
  const election = client.election(`${prefix}election`, TTL);
  while (!isOver) {
    const campaign = election.campaign(who);
    try {
      await Promise.race([campaign.wait(), tooLate()]);
      say({ did: 'took', what: 'election', who });
      await pause();
      say({ did: 'gave', what: 'election', who });
    } catch (error) {
      console.error(String(error));
    }
    await persist(() => campaign.resign());
  }
}

function watch(revision) {
  const watcher = client.watch().prefix(keys).startRevision(revision).watcher();
  return new Promise((resolve) => {
    const saw = (value) => (event) => {
      const key = String(event.key);
      say({ did: 'saw', key, value: value(event), revision: Number(event.mod_revision) });
      if (key === `${keys}end`) resolve();
    };
    watcher
      .on(
        'put',
        saw(({ value }) => String(value)),
      )
      .on(
        'delete',
        saw(() => null),
      );
  });
}

const watched = watch(await write(`${keys}begin`, ''));
await keepLease();
await Promise.all([putAndDelete(), count(), count(), lock('a'), lock('b'), lead('a'), lead('b')]);
await write(`${keys}end`, '');
await watched;
process.stdout.write('', () => process.exit());
