/** Goal: a command carries each request as it was sent, with its time and user, and no request can alter another. Method: bytes. */
import { expect, test } from '@jest/globals';
import { decodeChange, decodeCommand, STORE_VERSION } from '#shared/kv/command.ts';
import type { Request } from '#shared/kv/command.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import * as Wire from '#shared/wire/gen-store/synod/store/v2/command.ts';
import { commandOf, requestOf, TestStore, text, utf8 } from '../../support/store.ts';

test('events record the time of their command and the user of their request', () => {
  const store = new TestStore();
  store.apply({ unixMs: 1_000n, elapsedMs: 1n, requests: [requestOf('leaseGrant', { ID: 1n, TTL: 1n })] });
  store.apply({ unixMs: 2_000n, requests: [requestOf('put', { key: utf8('a'), lease: 1n })] });
  const users = [requestOf('userAdd', { name: 'root' }), requestOf('userGrantRole', { user: 'root', role: 'root' })];
  store.apply({ requests: [...users, requestOf('authEnable')] });
  const root = { user: 'root', authRevision: BigInt(store.state.live.users.revision) };
  const now = Date.UTC(2027, 0, 1);
  const requests = [requestOf('put', { key: utf8('b') }, root), requestOf('deleteRange', { key: utf8('b') }, root)];
  // The lease ends in the same command, and no user has asked for that.
  store.apply({ unixMs: BigInt(now), clock: 1n, elapsedMs: 1_000n, requests });
  store.restart();
  const events = [...store.state.live.events.between({ revision: 0, sub: 0 }, { revision: 9, sub: 0 })];
  expect(events.map(({ key, version, unixMs, user }) => [text(key), version, unixMs, text(user)])).toEqual([
    ['a', 1, 2_000, ''],
    ['b', 1, now, 'root'],
    ['b', 0, now, 'root'],
    ['a', 0, now, ''],
  ]);
});

const AS_ROOT = Wire.Request.encode(Wire.Request.create({ user: 'root', authRevision: 9n })).finish();
const MORE_TIME = Wire.Command.encode(Wire.Command.create({ elapsedMs: 9n, sweep: 9 })).finish();

test.each([
  ['a zero tag and the fields of a caller', [0, ...AS_ROOT]],
  ['a zero tag and the fields of a command', [0, ...MORE_TIME]],
  ['two zero tags and the fields of a command', [0, 0, ...MORE_TIME]],
  ['the end of a group and the fields of a caller', [0x0c, ...AS_ROOT]],
  ['an unknown field', [0xf8, 0x01, 0x07]],
])('a put that is followed by %s changes no other field of its command', (_, junk) => {
  const value = PutRequest.fromPartial({ key: utf8('a'), value: utf8('1') });
  const bytes = Uint8Array.of(...PutRequest.encode(value).finish(), ...junk);
  // The server has decoded and checked these bytes.
  expect(PutRequest.decode(bytes)).toEqual(value);
  const commandWith = (given: Uint8Array | undefined): unknown => {
    const first: Request = { user: 'ann', authRevision: 2n, request: { $case: 'put', value, bytes: given } };
    const command = decodeCommand(commandOf({ elapsedMs: 5n, requests: [first, requestOf('authDisable')] }))!;
    return { ...command, requests: command.requests.map((each) => ({ ...each, request: decodeChange(each) })) };
  };
  expect(commandWith(bytes)).toEqual(commandWith(undefined));
});

test('a command of an earlier version is left to the upgrade, and one of a later version is an error', () => {
  const ofVersion = (version: number): unknown => decodeCommand(Uint8Array.of(0x08, version));
  expect([ofVersion(1), ofVersion(STORE_VERSION - 1)]).toEqual([undefined, undefined]);
  expect(() => ofVersion(STORE_VERSION + 1)).toThrow(`has version ${STORE_VERSION + 1}`);
});
