/** Goal: every number that is stored can be read back, whatever a peer sent. */
import { expect, test } from '@jest/globals';
import { ByteReader, ByteWriter, varintSize } from '../../../shared/machine/bytes.ts';
import { Session } from '../../../shared/machine/session.ts';
import type { WritableRows } from '../../../shared/machine/state-machine.ts';
import { readHead, writeHead } from '../../../shared/store/head.ts';
import { leaseOf } from '../../../shared/store/leases.ts';
import { store, STORE_VERSION } from '../../../shared/store/machine.ts';
import { Command } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';

const MAX = Number.MAX_SAFE_INTEGER;

test.each([0, 127, 128, 2 ** 31, 2 ** 49, MAX])('%d is read back', (n) => {
  const bytes = new ByteWriter().varint(n).done();
  expect([new ByteReader(bytes, 'it').varint(), bytes.length]).toEqual([n, varintSize(n)]);
});

test.each([-1, 0.5, NaN, 2 ** 53, 2 ** 64])('%d is not written', (n) => {
  expect(() => new ByteWriter().varint(n)).toThrow('has no varint');
  expect(() => varintSize(n)).toThrow('has no varint');
});

test.each([
  ['was opened before slot 0', [5, MAX, 0, 0]],
  ['has a command before slot 0', [5, 0, 0, 1, 1, MAX]],
  ['has a sequence number that is not exact', [5, 0, MAX, 1, MAX, 0]],
])('a session that %s is not read, because it could not be written again', (_, numbers) => {
  const to = new ByteWriter().raw(new Uint8Array(16));
  for (const n of numbers) to.varint(n);
  expect(() => Session.read(new ByteReader(to.done(), 'it'), 1_024)).toThrow('it holds a session');
});

const grant = (TTL: bigint) => ({ request: { $case: 'leaseGrant', value: { ID: 1n, TTL } } }) as const;

test.each<[string, number, Command]>([
  ['a round of 2^53', 0, Command.fromPartial({ round: 2n ** 53n })],
  [
    'a first revision of 2^53 − 1',
    0,
    Command.fromPartial({ requests: [{ request: { $case: 'begin', value: BigInt(MAX) } }] }),
  ],
  ['a negative time to live', 0, Command.fromPartial({ requests: [grant(-1_000n)] })],
  ['a lease at the end of the clock', MAX - 1, Command.fromPartial({ requests: [grant(1_000n)] })],
  ['an advance at the end of the clock', MAX - 1, Command.fromPartial({ clock: BigInt(MAX - 1), elapsedMs: 100n })],
])('a store can be read after a command with %s', (_, clock, command) => {
  const kept = new Map<string, Uint8Array>();
  const rows = {
    get: (key: Uint8Array) => kept.get(key.join()),
    set: (key: Uint8Array, value: Uint8Array) => kept.set(key.join(), value.slice()),
    range: () => [],
  } as unknown as WritableRows;
  writeHead(rows, { ...readHead(rows), clock });
  Array.from<unknown>(store.apply(Command.encode({ ...command, version: STORE_VERSION }).finish(), rows));
  expect(() => [readHead(rows), leaseOf(rows, 1n)]).not.toThrow();
});
