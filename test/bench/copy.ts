/**
 * Compares two ways for an empty learner to obtain a log's state: applying every command, and copying another replica's
 * rows. Both replicas are in this process and on one disk, so network time is not included.
 */
import { join } from 'node:path';
import { Batch } from '#shared/base/batch.ts';
import { counters } from '#shared/machine/counters.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { COPY_LIMITS } from '../../services/learner/copy/receive.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { inParts } from '#shared/replica/copies.ts';
import type { Replica } from '#shared/replica/replica.ts';

export interface CopyResult {
  readonly commands: number;
  readonly counters: number;
  readonly bytes: number;
  readonly applySeconds: number;
  readonly copySeconds: number;
}

const LOG = 'counters';
const CLIENT = '1'.repeat(32);
const BALLOT = { round: 1, proposer: 1, incarnation: '1'.repeat(16), kind: 1 } as const;
const COUNTERS = 10_000;
const BATCH = 1_000;
/** Save and trim the replica once per this many batches, about as often as a learner does at full load. */
const SAVED = 50;

export async function measureCopy(
  directory: string,
  commands: number,
  say: (line: string) => void,
): Promise<CopyResult> {
  const [from, to] = [await open(join(directory, 'from'), '1'), await open(join(directory, 'to'), '2')];
  say(`Applying ${commands} commands …`);
  const applySeconds = await timed(() => applyAll(from, commands));
  const { first = 0, next = 0 } = from.progress(LOG) ?? {};
  say(`Copying the state, and the entries from slot ${first} to ${next} …`);
  let bytes = 0;
  const copySeconds = await timed(async () => {
    const source = from.copyOut(LOG);
    const target = to.copyIn(source.header);
    for (const part of inParts(source.rows(), COPY_LIMITS.partBytes)) {
      for (const { key, value } of part) bytes += key.length + value.length;
      target.add(part);
      await to.save();
    }
    for (const _pause of to.complete(target));
    to.adopt(target);
    await to.save();
    source.close();
  });
  await Promise.all([from.close(), to.close()]);
  return { commands, counters: COUNTERS, bytes, applySeconds, copySeconds };
}

function open(directory: string, learner: string): Promise<Replica> {
  const identity = { cluster: 'bench', learner, disk: learner.repeat(32) };
  return openReplica({ directory, identity, machineOf: () => counters() });
}

async function timed(work: () => Promise<void>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1_000;
}

async function applyAll(store: Replica, commands: number): Promise<void> {
  for (let first = 0; first <= commands; first += BATCH) {
    const entries = Array.from({ length: Math.min(BATCH, commands + 1 - first) }, (_, i) => entryAt(first + i));
    for (const _pause of store.apply({ log: LOG, first, ballot: BALLOT, batch: Batch.of(entries.map(encodeEntry)) }));
    if ((first / BATCH) % SAVED !== 0) continue;
    store.retain(LOG, { below: first - COPY_LIMITS.nearSlots });
    store.sweep(BATCH);
    await store.save();
  }
  await store.save();
}

function entryAt(slot: number): Entry {
  if (slot === 0) return { kind: 'open-session', client: CLIENT };
  const payload = encodeJson({ add: `counter-${slot % COUNTERS}` });
  return { kind: 'command', client: CLIENT, session: 0, sequence: slot, acknowledged: slot - 1, payload };
}
