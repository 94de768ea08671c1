/**
 * Goal: a command of an operator that arrives late does not undo what was done since. Method: the state machines on a store in memory, with
 * commands that are held back between `check` and the log.
 */
import { describe, expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { retention } from '#shared/machine/retention.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { stores } from '#shared/machine/stores.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, clientOf, IDENTITY, open } from '../replica/support.ts';
import { onResult } from '../../support/replica.ts';

const LATE = { refused: expect.stringContaining('since this command was sent') as unknown, late: true };

async function start(machine: StateMachine) {
  const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => machine });
  const log = RETENTION_LOG;
  let next = 0;
  let result: unknown;
  onResult(store, (_log, _slot, _command, bytes) => (result = decodeJson(bytes)));
  const append = (entry: Uint8Array): Promise<unknown> =>
    applyAll(store, [{ log, first: next++, ballot: BALLOT, batch: Batch.of([entry]) }]);
  await append(encodeEntry(open(1)));
  const list = (): { changes: number } => decodeJson(store.ask(log, encodeJson({}))) as { changes: number };
  const execute = async (command: object): Promise<unknown> => {
    const payload = machine.check(encodeJson(command), machine.version ?? 1);
    const sender = { client: clientOf(1), session: 0, sequence: next, acknowledged: 0 };
    await append(encodeEntry({ kind: 'command', ...sender, payload }));
    return result;
  };
  /** Reads the state now; the returned function delivers the command. */
  const send = (command: object): (() => Promise<unknown>) => {
    const seen = list().changes;
    return () => execute({ ...command, seen });
  };
  return { store, list, execute, send };
}

test('a stored command for a store that names no state leaves the rows as they always were', async () => {
  const { execute, list } = await start({ ...stores, check: (bytes) => bytes });
  expect(await execute({ create: 'a' })).toEqual({ store: { name: 'a', number: 2, port: 10, from: 1 } });
  expect(list().changes).toBe(0);
});

describe('a late command for a store', () => {
  test.each([{ delete: 'a' }, { set: 'a', keepRevisions: 1 }])(
    '%j leaves a new store of that name alone',
    async (command) => {
      const { send, list } = await start(stores);
      await send({ create: 'a' })();
      const late = send(command);
      await send({ delete: 'a' })();
      await send({ create: 'a' })();
      const before = list();
      expect(await late()).toEqual(LATE);
      expect(list()).toEqual(before);
    },
  );

  test('does not bring back a store that was created and deleted since', async () => {
    const { send, list } = await start(stores);
    const late = send({ create: 'a' });
    await send({ create: 'a' })();
    await send({ delete: 'a' })();
    expect(await late()).toEqual(LATE);
    expect(list()).toMatchObject({ stores: [] });
  });

  test('is refused after the limits were set again, even to what they were', async () => {
    const { send } = await start(stores);
    await send({ create: 'a' })();
    const late = send({ set: 'a', keepRevisions: 1 });
    await send({ set: 'a' })();
    expect(await late()).toEqual(LATE);
  });

  test('takes effect if only other stores have changed', async () => {
    const { send } = await start(stores);
    await send({ create: 'a' })();
    const late = send({ delete: 'a' });
    await send({ create: 'b' })();
    await send({ delete: 'b' })();
    expect(await late()).toMatchObject({ store: { name: 'a' } });
  });
});

describe.each([{ keep: 'x', slots: 1 }, { trim: 'x', below: 5 }, { end: 'x' }])('a late %j', (command) => {
  test('is refused after the limits of the log were lifted, although it had none', async () => {
    const { send, list, store } = await start(retention);
    const late = send(command);
    await send({ keep: 'x' })();
    const before = list();
    expect(await late()).toMatchObject(LATE);
    expect([list(), store.isEnded('x')]).toEqual([before, false]);
  });

  test('is refused after a command that names no state, too', async () => {
    const { send, execute } = await start(retention);
    const late = send(command);
    await execute({ keep: 'x' });
    expect(await late()).toMatchObject(LATE);
  });

  test('is refused after a command that names no state', async () => {
    const { send, execute } = await start(retention);
    await send({ keep: 'y' })();
    const late = send(command);
    await execute({ keep: 'x' });
    expect(await late()).toMatchObject(LATE);
  });

  test('takes effect if only other logs have changed', async () => {
    const { send } = await start(retention);
    const late = send(command);
    await send({ keep: 'y' })();
    await send({ end: 'z' })();
    expect(await late()).not.toHaveProperty('refused');
  });
});

test('a stored command for a log that names no state leaves the rows as they always were', async () => {
  const { execute, list } = await start({ ...retention, check: (bytes) => bytes });
  expect(await execute({ keep: 'x', slots: 1 })).toEqual({ below: 0, slots: 1 });
  expect(list().changes).toBe(0);
});

describe('the log of a module', () => {
  const log = 'synod.machine.bank';

  test('is not ended by a late command after a "keep" without limits', async () => {
    const { send, store } = await start(retention);
    const late = send({ end: log });
    await send({ keep: log })();
    expect([await late(), store.isEnded(log)]).toEqual([expect.objectContaining(LATE), false]);
    await send({ end: log })();
    expect(store.isEnded(log)).toBe(true);
  });

  test.each([
    { keep: log, slots: 1 },
    { keep: log, bytes: 1 },
    { trim: log, below: 1 },
    { keep: RETENTION_LOG },
    { keep: 'synod.probe.1' },
    { keep: 'synod.machine.store.2' },
  ])('has no limits, like the logs that Synod uses: %j is refused', (command) => {
    expect(() => retention.check(encodeJson(command), 7)).toThrow(/belongs to Synod itself/);
  });
});
