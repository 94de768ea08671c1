// Goal: what the learner keeps is a function of the log alone, comes back after any restart, and is reported as held only when
// it is durable. Method: the same logs through stores on disk and in memory, cut and restarted in different ways.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { KINDS } from '#shared/replica/keys.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { Batch } from '#shared/base/batch.ts';
import { Prng } from '../../support/prng.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { DigestChain } from '#shared/replica/digest.ts';
import { collectGarbage } from '../../support/garbage.ts';
import { Session } from '#shared/machine/session.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import { inParts } from '#shared/replica/copies.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch, Stopped } from '#shared/replica/types.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { sessionTable } from '../../support/session-table.ts';
import {
  BALLOT,
  EVERYTHING,
  HOMES,
  IDENTITY,
  batchesOf,
  clientOf,
  command,
  digests,
  open,
  seen,
  someLog,
  copyOf,
  takeCopy,
} from './support.ts';
import type { Home } from './support.ts';
import { onEvent } from '../../support/replica.ts';

describe.each(HOMES)('a replica in $name', ({ make }) => {
  let home: Home;
  let store: Replica;
  let spare: Home;

  beforeEach(async () => {
    home = await make();
    spare = await make();
    store = await home.open();
  });

  afterEach(async () => {
    await store.close();
    await home.remove();
    await spare.remove();
  });

  test('applies batches in order and reads back every slot with its ballot and outcome', async () => {
    const entries = [open(1), command(1, 0, 1), command(1, 0, 2), command(1, 0, 1), command(9, 9, 1), open(1)];
    await applyAll(
      store,
      batchesOf('x', entries, () => 4),
    );
    const read = store.read('x', 0, EVERYTHING);
    expect(read.map((e) => e.applied)).toEqual([
      { kind: 'opened', session: 0 },
      { kind: 'applied' },
      { kind: 'applied' },
      { kind: 'duplicate', slot: 1 },
      { kind: 'refused', reason: 'session-unknown' },
      { kind: 'opened', session: 0 },
    ]);
    expect(read.map((e) => e.entry)).toEqual(entries);
    expect(read.map((e) => Uint8Array.from(e.bytes))).toEqual(entries.map(encodeEntry));
    expect(read.every((e) => e.ballot.incarnation === BALLOT.incarnation && e.ballot.round === 3)).toBe(true);
  });

  test('reads from inside a batch, and stops at a limit of slots or of bytes', async () => {
    await applyAll(
      store,
      batchesOf('x', someLog(40), () => 9),
    );
    const slots = (from: number, limits: { slots: number; bytes: number }): number[] =>
      store.read('x', from, limits).map((e) => e.slot);
    expect(slots(13, { slots: 8, bytes: 1e9 })).toEqual([13, 14, 15, 16, 17, 18, 19, 20]);
    expect(slots(13, { slots: 8, bytes: 1 })).toEqual([13]);
    expect(slots(40, EVERYTHING)).toEqual([]);
    expect(store.read('y', 0, EVERYTHING)).toEqual([]);
    const cut = store.readBatches('x', 13, 30, 1e9);
    expect(cut.map((b) => [b.first, b.batch.count])).toEqual([
      [13, 5],
      [18, 9],
      [27, 3],
    ]);
    expect(store.readBatches('x', 13, 30, 1).length).toBe(1);
  });

  test('what is applied can be read at once, and is held only when it is on disk', async () => {
    const held: number[] = [];
    onEvent(store, 'held', ({ held: slot }) => held.push(slot));
    const saved = applyAll(
      store,
      batchesOf('x', someLog(10), () => 10),
    );
    expect(store.progress('x')).toMatchObject({ log: 'x', first: 0, next: 10, held: 0 });
    expect(store.read('x', 0, EVERYTHING).length).toBe(10);
    expect(held).toEqual([]);
    await saved;
    expect(store.progress('x')).toMatchObject({ held: 10 });
    expect(held).toEqual([10]);
  });

  test('the digest does not depend on where batches begin and end, nor on their framing', async () => {
    const entries = someLog(1500);
    const other = await spare.open();
    try {
      const prng = new Prng(7);
      await applyAll(
        store,
        batchesOf('x', entries, () => 500),
      );
      for (const batch of batchesOf('x', entries, () => 1 + prng.below(90))) await applyAll(other, [batch]);
      expect(digests(other, 'x')).toEqual(digests(store, 'x'));
      expect(digests(store, 'x').length).toBe(6);

      // The same entry with its length written in two bytes instead of one.
      const value = encodeEntry(command(1, 1, 700));
      const wide = Batch.from(Uint8Array.from([0x0a, value.length | 128, 0, ...value]), 1);
      await applyAll(store, [{ log: 'x', first: 1500, ballot: BALLOT, batch: wide }]);
      await applyAll(other, [{ log: 'x', first: 1500, ballot: BALLOT, batch: Batch.of([value]) }]);
      expect(digests(other, 'x')).toEqual(digests(store, 'x'));
    } finally {
      await other.close();
    }
  });

  test('negative control: one different byte, or another order of two entries, changes the digest', async () => {
    const entries = someLog(600);
    await applyAll(
      store,
      batchesOf('x', entries, () => 100),
    );
    const reference = digests(store, 'x');
    const swapped = [...entries];
    [swapped[300], swapped[301]] = [entries[301] ?? open(0), entries[300] ?? open(0)];
    await applyAll(
      store,
      batchesOf('swapped', swapped, () => 100),
    );
    const after = digests(store, 'swapped');
    expect(after[0]).toBe(reference[0]);
    expect(after[1]).not.toBe(reference[1]);
    expect(after[2]).not.toBe(reference[2]);
  });

  test.each([1, 37, 256, 10_000])(
    'comes back after restarts in the middle of a block, with session rows written every %i slots',
    async (saveSlots) => {
      const entries = someLog(1300);
      await applyAll(
        store,
        batchesOf('whole', entries, () => 100),
      );
      const prng = new Prng(saveSlots);
      const batches = batchesOf('x', entries, () => 1 + prng.below(150));
      for (const batch of batches) {
        await applyAll(store, [batch]);
        if (!prng.chance(0.25)) continue;
        const before = seen(store, 'x');
        await store.close();
        store = await home.open({ saveSlots });
        expect(seen(store, 'x')).toEqual(before);
      }
      expect(digests(store, 'x')).toEqual(digests(store, 'whole'));
      expect(seen(store, 'x').sessions).toBe(seen(store, 'whole').sessions);
    },
  );

  test('the session table is that of the same log applied without a store', async () => {
    const entries = someLog(900);
    const sessions = new Sessions();
    entries.forEach((entry, slot) => sessions.apply(slot, entry));
    await applyAll(
      store,
      batchesOf('x', entries, () => 64),
    );
    expect(Buffer.from(atOnce(store.sessionsAtLeast('x', 900))?.bytes ?? []).equals(atOnce(sessions.export()))).toBe(
      true,
    );
    expect(atOnce(store.sessionsAtLeast('x', 901))).toBeUndefined();
    expect(sessionTable(store, 'x').sessionOf(clientOf(3))).toBe(3);
    expect(sessionTable(store, 'x').lookup(clientOf(3), 3, 100_000)).toEqual({
      kind: 'refused',
      reason: 'above-window',
    });
    expect(sessionTable(store, 'y').lookup(clientOf(3), 3, 1)).toEqual({ kind: 'refused', reason: 'session-unknown' });
    expect(atOnce(store.sessionsAtLeast('y', 0))?.next).toBe(0);
  });

  test('sessions that expired stay expired after a restart', async () => {
    const many = Array.from({ length: LIMITS.sessionsMax + 300 }, (_, i) => open(i));
    await applyAll(
      store,
      batchesOf('x', many, () => 1000),
    );
    const before = seen(store, 'x');
    await store.close();
    store = await home.open();
    expect(seen(store, 'x').sessions).toBe(before.sessions);
    expect(sessionTable(store, 'x').lookup(clientOf(299), 299, 1)).toEqual({
      kind: 'refused',
      reason: 'session-expired',
    });
    expect(sessionTable(store, 'x').lookup(clientOf(300), 300, 1)).toEqual({ kind: 'new' });
  });

  test('many logs share a small cache, and each is read again where it was', async () => {
    await store.close();
    store = await home.open({ cacheBytesMax: 5000 });
    const names = Array.from({ length: 30 }, (_, i) => `log-${i}`);
    const logs = names.map((name, i) => batchesOf(name, someLog(300, i), () => 50));
    for (let step = 0; step < 6; step++)
      await applyAll(
        store,
        logs.flatMap((batches) => batches[step] ?? []),
      );
    for (const [i, name] of names.entries()) {
      await applyAll(
        store,
        batchesOf(`again-${name}`, someLog(300, i), () => 300),
      );
      expect(digests(store, name)).toEqual(digests(store, `again-${name}`));
      expect(seen(store, name).sessions).toBe(seen(store, `again-${name}`).sessions);
    }
    expect([...store.logs()].length).toBe(60);
  });

  test('a log whose table alone exceeds the cache is loaded once, not for every batch', async () => {
    await store.close();
    store = await home.open({ cacheBytesMax: 1 });
    const load = jest.spyOn(Sessions, 'fromRowsInSteps');
    for (const batch of batchesOf('x', someLog(300), () => 10)) await applyAll(store, [batch]);
    const loads = load.mock.calls.length;
    // A small one beside it does not drop it.
    await applyAll(
      store,
      batchesOf('y', someLog(20), () => 20),
    );
    store.digestAt('x', 300);
    expect([loads, load.mock.calls.length]).toEqual([1, 2]);
    load.mockRestore();
  });

  test.each([
    ['large values since the last digest are read again in steps', 1_000_000, false],
    ['control: small ones are read at once', 10, true],
  ])('%s', async (_, bytes, isAtOnce) => {
    const values = [1, 2, 3, 4].map((i) => ({ ...command(0, 0, i), payload: new Uint8Array(bytes).fill(i) }));
    await applyAll(
      store,
      batchesOf('x', [open(0), ...values], () => 1),
    );
    const digest = store.digestAt('x', 5);
    await store.close();
    store = await home.open();
    const loading = store.load('x');
    expect(loading.next().done).toBe(isAtOnce);
    atOnce(loading);
    expect([store.digestAt('x', 5), store.loadedSessions('x')?.size]).toEqual([digest, 1]);
  });

  test('a log that was slow to load and has given way to others is not loaded again for the digest at its end', async () => {
    await store.close();
    store = await home.open({ cacheBytesMax: 1 });
    const values = [1, 2, 3, 4].map((i) => ({ ...command(0, 0, i), payload: new Uint8Array(1_000_000).fill(i) }));
    const batches = batchesOf('x', [open(0), ...values], () => 1);
    // The largest table always stays.
    await applyAll(
      store,
      batchesOf('largest', [0, 1, 2, 3, 4].map(open), () => 5),
    );
    for (const end of [4, 5]) {
      await applyAll(store, batches.slice(store.progress('x')?.next, end));
      const digest = store.digestAt('x', end);
      await applyAll(
        store,
        batchesOf(`other-${end}`, [open(0)], () => 1),
      );
      expect([digest?.length, store.loadedSessions('x')?.size]).toEqual([32, undefined]);
      expect([store.digestAt('x', end), store.loadedSessions('x')?.size]).toEqual([digest, undefined]);
    }
  });

  /** A log of one session, with a batch for each value. */
  const withValues = (log: string, count: number, bytes: number): ChosenBatch[] => {
    const payload = new Uint8Array(bytes);
    const values = Array.from({ length: count }, (_, i) => ({ ...command(0, 0, i + 1), payload }));
    return batchesOf(log, [open(0), ...values], () => 1);
  };

  test.each([
    ['only the last 4 MiB of values are applied again to load a session table, also across restarts', 1_100_000, 2],
    ['control: as many small values are all applied again', 10, 23],
  ])('%s', async (_, bytes, replayed) => {
    const batches = withValues('x', 22, bytes);
    let before;
    for (const some of [batches.slice(0, 10), batches.slice(10)]) {
      await applyAll(store, some);
      before = [digests(store, 'x'), sessionTable(store, 'x').lookup(clientOf(0), 0, 3)];
      await store.close();
      store = await home.open();
    }
    const replay = jest.spyOn(Sessions.prototype, 'apply');
    expect([digests(store, 'x'), sessionTable(store, 'x').lookup(clientOf(0), 0, 3)]).toEqual(before);
    const { length } = replay.mock.calls;
    replay.mockRestore();
    expect(length).toBe(replayed);
  });

  test('only one load that has paused goes on at a time, and one that was left holds up nobody (R14)', async () => {
    const logs = ['a', 'b', 'c'];
    for (const log of logs) await applyAll(store, withValues(log, 9, 1_100_000));
    await store.close();
    store = await home.open();
    const loads = logs.map((log) => store.load(log));
    for (const load of loads) load.next();
    atOnce(loads[2]!);
    expect(logs.map((log) => store.loadedSessions(log)?.size)).toEqual([1, undefined, 1]);
  });

  test('a log that waits for its turn to be loaded is loaded at once for whoever cannot pause', async () => {
    const logs = ['a', 'b', 'c', 'd', 'x'];
    for (const log of logs) await applyAll(store, withValues(log, 9, 1_100_000));
    const before = digests(store, 'x');
    await store.close();
    store = await home.open();
    const loads = logs.map((log) => store.load(log));
    for (const load of loads) load.next();
    expect(digests(store, 'x')).toEqual(before);
    expect(logs.filter((log) => store.loadedSessions(log)?.size !== undefined)).toEqual(['x']);
  });

  test('a log that is read again keeps none of its values (R14)', async () => {
    const value = { ...command(0, 0, 1), payload: new Uint8Array(100_000) };
    await applyAll(
      store,
      batchesOf('x', [open(0), value], () => 2),
    );
    await store.close();
    store = await home.open();
    const add = jest.spyOn(DigestChain.prototype, 'add');
    atOnce(store.sessionsAtLeast('x', 0));
    const bytes = new WeakRef(add.mock.calls.at(-1)![0]);
    add.mockRestore();
    await nextTurn();
    collectGarbage();
    expect(bytes.deref()).toBeUndefined();
  });

  describe('a large session table', () => {
    // These take seconds, and their steps do not depend on where the rows are.
    if (make !== HOMES[0]?.make) return;
    const CLIENTS = 100;
    const clients = Array.from({ length: CLIENTS }, (_, i) => i);
    const entries = clients.map(open);
    for (let sequence = 1; sequence <= 500; sequence++) entries.push(...clients.map((i) => command(i, i, sequence)));
    const next = (log: string): ChosenBatch =>
      batchesOf(log, [...entries, command(0, 0, 7)], () => 1, entries.length)[0]!;

    /** Returns the digest that the logs had before the restart. */
    async function restartedWith(...logs: string[]): Promise<Uint8Array | undefined> {
      for (const log of logs)
        await applyAll(
          store,
          batchesOf(log, entries, () => 5_010),
        );
      await applyAll(
        store,
        batchesOf('small', someLog(10), () => 10),
      );
      const digest = store.digestAt('x', entries.length);
      await store.close();
      store = await home.open();
      return digest;
    }

    test('is loaded in steps, one table at a time, and is what it was', async () => {
      const digest = await restartedWith('x', 'y');
      const read = jest.spyOn(Session, 'read');
      const [applying, exporting] = [store.apply(next('y')), store.sessionsAtLeast('x', 0)];
      expect([applying.next().done, read.mock.calls.length < CLIENTS]).toEqual([false, true]);
      // The control: a small one has no pause, and does not wait.
      expect(store.load('small').next().done).toBe(true);
      exporting.next();
      expect(store.loadedSessions('x')?.size).toBeUndefined();
      atOnce(exporting);
      atOnce(applying);
      expect(read.mock.calls.length).toBe(2 * CLIENTS);
      read.mockRestore();
      expect(store.digestAt('x', entries.length)).toEqual(digest);
      expect(store.read('y', entries.length, EVERYTHING)[0]?.applied).toEqual({ kind: 'duplicate', slot: 700 });
    });

    test('that is needed at once, or whose log ends, in the middle of that is not loaded from old rows', async () => {
      await restartedWith('x', 'y');
      const overtaken = store.load('x');
      overtaken.next();
      store.digestAt('x', entries.length);
      atOnce(store.apply(next('x')));
      atOnce(overtaken);
      expect(sessionTable(store, 'x').next).toBe(entries.length + 1);
      const ended = store.load('y');
      ended.next();
      store.end('y');
      expect(ended.next().done).toBe(true);
    });
  });

  describe('a log that cannot go on stops alone (R11)', () => {
    const holding = (first: number, ...values: Uint8Array[]): ChosenBatch => ({
      log: 'x',
      first,
      ballot: BALLOT,
      batch: Batch.of(values),
    });

    test.each([
      [
        'an entry of an unknown kind',
        Uint8Array.of(8, 99),
        /slot 11 of log "x" holds an entry of kind 99.*newer version/,
      ],
      [
        'bytes that are no entry',
        Uint8Array.of(8),
        /slot 11 of log "x" holds 1 bytes that are no entry.*synodlogstopped/,
      ],
    ])('at %s, and what stands below is kept', async (_, bytes, why) => {
      const stops: Stopped[] = [];
      onEvent(store, 'stopped', ({ stopped }) => stops.push(stopped));
      await applyAll(
        store,
        batchesOf('x', someLog(10), () => 10),
      );
      const after = encodeEntry(open(2));
      await applyAll(store, [holding(10, encodeEntry(open(1)), bytes, after), ...batchesOf('y', someLog(5), () => 5)]);
      expect(stops).toEqual([{ log: 'x', slot: 11, reason: expect.stringMatching(why), isDamaged: false }]);
      expect(store.read('x', 0, EVERYTHING)).toHaveLength(11);
      // What comes later is left out; the other log takes it.
      await applyAll(store, [holding(12, after), ...batchesOf('y', someLog(9), () => 4, 5)]);
      expect([store.progress('x')?.next, store.progress('y')?.next]).toEqual([11, 9]);
      const before = digests(store, 'x');
      await store.close();

      store = await home.open();
      expect(store.progress('x')).toMatchObject({ log: 'x', first: 0, next: 11, held: 11 });
      expect(digests(store, 'x')).toEqual(before);
      // A version that can apply it goes on where this one stopped.
      expect([...store.stopped()]).toEqual([]);
      await applyAll(store, [holding(11, after)]);
      expect(store.progress('x')?.next).toBe(12);
    });

    test('at the same slot and with the same digest wherever batches were cut', async () => {
      const log = [...someLog(300).map(encodeEntry), Uint8Array.of(8, 99), encodeEntry(open(1))];
      await applyAll(store, [holding(0, ...log)]);
      for (let at = 0; at < log.length; at += 7)
        await applyAll(store, [{ ...holding(at, ...log.slice(at, at + 7)), log: 'pieces' }]);
      expect(store.progress('pieces')?.next).toBe(300);
      expect(digests(store, 'pieces')).toEqual(digests(store, 'x'));
    });

    test('at a gap', async () => {
      await applyAll(
        store,
        batchesOf('x', someLog(10), () => 10),
      );
      await applyAll(store, [holding(15, encodeEntry(open(1))), ...batchesOf('y', someLog(5), () => 5)]);
      expect([...store.stopped()]).toEqual([
        { log: 'x', slot: 10, reason: expect.stringContaining('goes on at slot 10, not 15'), isDamaged: true },
      ]);
      expect(store.progress('y')?.next).toBe(5);
    });

    test('at a command whose error is huge, with a short reason that still says what to do', async () => {
      await applyAll(
        store,
        batchesOf('x', someLog(10), () => 10),
      );
      const apply = jest.spyOn(Session.prototype, 'record').mockImplementationOnce(() => {
        throw new Error(`unknown command: ${'x'.repeat(1_500_000)}`);
      });
      await applyAll(store, [holding(10, encodeEntry(command(1, 1, 900, 899)))]);
      apply.mockRestore();
      const [reason = ''] = [...store.stopped()].map((each) => each.reason);
      expect(reason.length).toBeLessThan(1_024);
      expect(reason).toMatch(/unknown command: x+…. This is a bug .* for the bug report$/);
    });

    test('at a command that throws what has no text, which is no damage', async () => {
      await applyAll(
        store,
        batchesOf('x', someLog(10), () => 10),
      );
      const apply = jest.spyOn(Session.prototype, 'record').mockImplementationOnce(() => {
        throw Object.create(null);
      });
      await applyAll(store, [holding(10, encodeEntry(command(1, 1, 900, 899)))]);
      apply.mockRestore();
      expect([...store.stopped()]).toMatchObject([{ slot: 10, isDamaged: false }]);
    });

    test('at a command that throws, whose table is not kept', async () => {
      await applyAll(
        store,
        batchesOf('x', someLog(10), () => 10),
      );
      const before = digests(store, 'x');
      const apply = jest.spyOn(Session.prototype, 'record').mockImplementationOnce(() => {
        throw new Error('a fault of ours');
      });
      await applyAll(store, [holding(10, ...[command(1, 1, 900, 899), open(1)].map(encodeEntry))]);
      apply.mockRestore();
      expect([...store.stopped()]).toEqual([
        { log: 'x', slot: 10, reason: expect.stringContaining('cannot be applied: a fault of ours'), isDamaged: false },
      ]);
      expect(digests(store, 'x')).toEqual(before);
      await store.close();
      store = await home.open();
      await applyAll(
        store,
        batchesOf('whole', someLog(10), () => 10),
      );
      expect(digests(store, 'x')).toEqual(digests(store, 'whole'));
    });
  });

  test('takes no two logs for one after a restart, however alike their names are', async () => {
    const names = ['orders', '\uFEFForders', '\uFEFF', 'orders\u0000', 'o\u0301', '\u00F3'];
    for (const [at, name] of names.entries())
      await applyAll(
        store,
        batchesOf(
          name,
          names.slice(0, at + 1).map((_, i) => open(i)),
          () => 10,
        ),
      );
    await store.save();
    await store.close();
    store = await home.open();
    expect([...store.logs()].map(({ log, next }) => [log, next])).toEqual(names.map((name, at) => [name, at + 1]));
  });

  test('keeps what it is told to remember of an acceptor', async () => {
    store.known.remember(2, { start: 3, draw: 7, position: 100 });
    store.known.remember(2, { start: 4, draw: 8, position: 200 });
    store.known.remember(5, { start: 1, draw: 9, position: -1 });
    await store.save();
    await store.close();
    store = await home.open();
    expect(store.known.remembered(2)).toEqual({ start: 4, draw: 8, position: 200 });
    expect(store.known.remembered(5)).toEqual({ start: 1, draw: 9, position: -1 });
    expect(store.known.remembered(1)).toBeUndefined();
  });

  test('keeps the disk id of its first start, and refuses another cluster or learner', async () => {
    await store.close();
    store = await home.open({ identity: { ...IDENTITY, disk: 'd2' } });
    expect(store.identity).toEqual(IDENTITY);
    await store.close();
    await expect(home.open({ identity: { ...IDENTITY, cluster: 'c2' } })).rejects.toThrow(
      /belongs to learner l1 of cluster c1/,
    );
    await expect(home.open({ identity: { ...IDENTITY, learner: 'l2' } })).rejects.toThrow(/this is learner l2/);
    store = await home.open();
  });

  describe('a copy', () => {
    test('brings another learner to the same entries, sessions and digests, all at once', async () => {
      const entries = someLog(1900);
      await applyAll(
        store,
        batchesOf('x', entries.slice(0, 1700), () => 77),
      );
      const other = await spare.open({ saveSlots: 100 });
      try {
        await applyAll(
          other,
          batchesOf('x', entries.slice(0, 333), () => 50),
        );
        const source = store.copyOut('x');
        const copy = other.copyIn(source.header);
        // What happens later is not part of it.
        await applyAll(
          store,
          batchesOf('x', entries, () => 60, 1700),
        );
        for (const rows of inParts(source.rows(), 3000)) {
          copy.add(rows);
          await other.save();
          expect(other.progress('x')).toMatchObject({ next: 333, held: 333 });
        }
        source.close();
        atOnce(other.complete(copy));
        other.adopt(copy);
        await other.save();
        expect(other.progress('x')).toMatchObject({ log: 'x', first: 0, next: 1700, held: 1700 });
        expect(other.digestAt('x', 1700)).toEqual(source.header.digest);
        expect([other.digestAt('x', 1699), other.digestAt('x', 1701)]).toEqual([undefined, undefined]);
        await applyAll(
          other,
          batchesOf('x', entries, () => 80, 1700),
        );
        expect(seen(other, 'x').sessions).toEqual(seen(store, 'x').sessions);
        expect(other.read('x', 0, EVERYTHING).map(({ applied }) => applied)).toEqual(
          store.read('x', 0, EVERYTHING).map(({ applied }) => applied),
        );
        expect(digests(other, 'x')).toEqual(digests(store, 'x'));
      } finally {
        await other.close();
      }
      const again = await spare.open();
      expect(digests(again, 'x')).toEqual(digests(store, 'x'));
      await again.close();
    });

    test('that lacks any one row is refused, and the log stays as it was', async () => {
      await store.close();
      store = await home.open({ saveSlots: 100 });
      await applyAll(
        store,
        batchesOf('x', someLog(700), () => 77),
      );
      const { header, rows } = copyOf(store, 'x');
      const other = await spare.open();
      // Only the last checkpoint is needed.
      const earlier = rows.find(({ kind }) => kind === KINDS.checkpoint);
      for (const missing of rows.filter((row) => row !== earlier)) {
        const taken = takeCopy(other, { header, rows: rows.filter((row) => row !== missing) });
        await expect(taken).rejects.toMatchObject({ code: 'DATA_LOSS' });
        expect(other.progress('x')).toBeUndefined();
      }
      expect(rows.length).toBeGreaterThan(15);
      await takeCopy(other, { header, rows });
      expect(seen(other, 'x')).toEqual(seen(store, 'x'));
      await other.close();
    });

    test('that was never finished, and the log that a copy replaced, leave no rows behind', async () => {
      await applyAll(
        store,
        batchesOf('x', someLog(600), () => 77),
      );
      const other = await spare.open();
      await applyAll(
        other,
        batchesOf('x', someLog(100), () => 10),
      );
      const whole = copyOf(store, 'x');
      other.copyIn(whole.header).add(whole.rows.slice(0, 8));
      await other.close();
      const again = await spare.open();
      expect(again.progress('x')).toMatchObject({ next: 100, held: 100 });
      await takeCopy(again, whole);
      let sweeps = 0;
      while (again.sweep(3)) {
        sweeps++;
        await again.save();
      }
      expect(sweeps).toBeGreaterThan(5);
      expect(seen(again, 'x')).toEqual(seen(store, 'x'));
      await again.close();
    });

    test('of an unknown log is refused, and so is one that ends before the log here', async () => {
      await applyAll(
        store,
        batchesOf('x', someLog(100), () => 10),
      );
      expect(() => store.copyOut('nope')).toThrow(/not known here/);
      expect(() => store.copyIn({ log: 'x', next: 99, digest: new Uint8Array(32) })).toThrow(
        /ends before slot 99; this learner has applied the slots below 100/,
      );
    });
  });

  test('entries that are dropped are gone, and the log goes on from a restart as before', async () => {
    const entries = someLog(1500);
    await applyAll(
      store,
      batchesOf('whole', entries, () => 50),
    );
    await applyAll(
      store,
      batchesOf('x', entries.slice(0, 1200), () => 50),
    );
    const { bytes: before = 0 } = store.progress('x') ?? {};
    store.retain('x', { below: 600 });
    expect(store.progress('x')?.first).toBe(600);
    // What is needed to load the log stays.
    store.retain('x', { below: 1_190 });
    expect(store.progress('x')?.first).toBe(1_024);
    while (store.sweep(5)) await store.save();
    expect(() => store.read('x', 1_023, EVERYTHING)).toThrow(/begins at slot 1024 here; slot 1023 was asked for/);
    expect(store.read('x', 1_024, EVERYTHING)).toHaveLength(176);
    expect(store.progress('x')?.bytes).toBeLessThan(before / 4);
    const left = store.progress('x');
    await store.close();
    store = await home.open();
    expect(store.progress('x')).toEqual(left);
    await applyAll(
      store,
      batchesOf('x', entries, () => 50, 1200),
    );
    expect(store.digestAt('x', 1500)).toEqual(store.digestAt('whole', 1500));
    expect(seen(store, 'x', 1_024).sessions).toBe(seen(store, 'whole').sessions);
  });

  test('a log that a copy replaces while its dropped entries are being removed does not come back', async () => {
    const entries = someLog(1500);
    const apply = (to: Replica, count: number): Promise<void> =>
      applyAll(
        to,
        batchesOf('x', entries.slice(0, count), () => 50),
      );
    await apply(store, 1_200);
    store.retain('x', { below: 1_000 });
    const other = await spare.open();
    await apply(other, 1_500);
    await takeCopy(store, copyOf(other, 'x'));
    await other.close();
    const copied = store.progress('x');
    while (store.sweep(5)) await store.save();
    expect(store.progress('x')).toEqual(copied);
    await store.close();
    await home.readByOthers();
    store = await home.open();
    expect(store.progress('x')).toEqual(copied);
    expect(store.read('x', 0, EVERYTHING)).toHaveLength(1_500);
  });

  test('of a log only the latest slots or bytes are kept, and nothing is dropped while it is within its limits', async () => {
    await applyAll(
      store,
      batchesOf('x', someLog(2_000), () => 10),
    );
    const { bytes = 0 } = store.progress('x') ?? {};
    store.retain('x', { below: 0, slots: 2_000, bytes });
    expect(store.progress('x')?.first).toBe(0);
    store.retain('x', { below: 0, slots: 1_500 });
    expect(store.progress('x')?.first).toBe(500);
    while (store.sweep(1_000)) await store.save();
    store.retain('x', { below: 0, bytes: bytes / 2 });
    while (store.sweep(1_000)) await store.save();
    const half = store.progress('x');
    expect(half?.bytes).toBeLessThanOrEqual(bytes / 2);
    expect(half?.bytes).toBeGreaterThan(bytes / 2 - 1_000);
    store.retain('x', { below: 0, bytes: bytes / 2 });
    expect(store.progress('x')).toEqual(half);
  });
});
