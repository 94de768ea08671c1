/** Goal: what people type for a store means what it says. Method: the readers of the command line, without a store. */
import { describe, expect, test } from '@jest/globals';
import { changedLines } from '../../services/cli/commands/kv-history.ts';
import type { Io } from '../../services/cli/io.ts';
import { spanOf } from '#shared/client/store/keys.ts';
import { parseStore } from '#shared/client/locate.ts';
import { parseUser } from '#shared/ops/store/place.ts';
import { storeContextOf } from '../../services/cli/store/place.ts';
import { leaseText, readLease } from '#shared/ops/values.ts';
import { readBytes, readKey } from '../../services/cli/store/shown.ts';
import { readCondition, readOperation } from '../../services/cli/store/transaction.ts';
import { text, utf8 } from '../support/store.ts';

describe('a transaction', () => {
  test('has conditions on all that a store knows of a key', () => {
    const said = (given: string): unknown => {
      const { key, target, result, targetUnion } = readCondition(given, 'text');
      const value = targetUnion?.value;
      return [text(key), target, result, value instanceof Uint8Array ? text(value) : value];
    };
    expect(said('absent a')).toEqual(['a', 0, 0, 0n]);
    expect(said('exists a')).toEqual(['a', 0, 1, 0n]);
    expect(said(`value 'a b' != "c = d"`)).toEqual(['a b', 3, 3, 'c = d']);
    expect(said('revision a < 5')).toEqual(['a', 2, 2, 5n]);
    expect(said('created a = 5')).toEqual(['a', 1, 0, 5n]);
    expect(said('lease a = ff')).toEqual(['a', 4, 0, 255n]);
    for (const wrong of ['', 'a', 'value a', 'value a = ', 'value a ~ b', 'size a = 1', 'exists a b', 'version a = x'])
      expect(() => readCondition(wrong, 'text')).toThrow(/must be/);
  });

  test('puts, gets and deletes', () => {
    const { request } = readOperation(`put a ''`, 'text', '--then');
    expect(request).toMatchObject({ $case: 'requestPut', value: { key: utf8('a'), value: utf8('') } });
    expect(readOperation('get a', 'text', '--then').request).toMatchObject({ $case: 'requestRange' });
    expect(readOperation('del --prefix a', 'text', '--then').request).toMatchObject({
      $case: 'requestDeleteRange',
      value: { key: utf8('a'), rangeEnd: utf8('b') },
    });
    for (const wrong of ['', 'put a', 'put a b c', 'get a b', 'delete a', 'put --prefix a b'])
      expect(() => readOperation(wrong, 'text', '--then')).toThrow('--then must be');
  });
});

test('a prefix stands for the keys that begin with it, and for no other', () => {
  const end = (...prefix: number[]): number[] => [...spanOf(Uint8Array.from(prefix), true).rangeEnd];
  expect(end(97, 98)).toEqual([97, 99]);
  expect(end(97, 255, 255)).toEqual([98]);
  expect(end(255, 255)).toEqual([0]);
  expect(spanOf(new Uint8Array(0), true)).toEqual({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) });
});

test('a difference has the lines that changed, and where', () => {
  expect(changedLines(['a', 'b', 'c'], ['a', 'x', 'y', 'c'])).toEqual(['@@ line 2 @@', '- b', '+ x', '+ y']);
  expect(changedLines(['a', 'a'], ['a'])).toEqual(['@@ line 2 @@', '- a']);
  expect(changedLines(['a'], ['b'])).toEqual(['- a', '+ b']);
  expect(changedLines(['a'], ['a'])).toEqual([]);
  expect(changedLines([...'abcd'], [...'xbcy']).join()).toBe('@@ line 1 @@,- a,+ x,@@ line 4 @@,- d,+ y');
});

test('values are text, hex or base64, and keys may be bytes', () => {
  expect([...readBytes('00 ff\n', 'hex')]).toEqual([0, 255]);
  expect(() => readBytes('0', 'hex')).toThrow('not an even number of hex digits');
  expect(text(readBytes('YQ==', 'base64'))).toBe('a');
  expect([...readKey('base64:/w==')]).toEqual([255]);
  expect(() => readKey('m\ufffdller')).toThrow('give it as base64:');
});

test('leases have the ids that etcdctl prints, to the last digit', () => {
  expect(leaseText(255n)).toBe('00000000000000ff');
  for (const id of [1n, 7587818290816322435n, -1n]) expect(readLease(leaseText(id))).toBe(id);
  expect(() => readLease('x')).toThrow('hex digits');
});

test('a store is named by addresses or by URLs', () => {
  expect(parseStore('a:2379,b:2379', '--endpoint', undefined)).toEqual({
    addresses: ['a:2379', 'b:2379'],
    tls: undefined,
  });
  expect(parseStore('https://a:2379/', '--endpoint', undefined)).toEqual({ addresses: ['a:2379'], tls: {} });
  for (const wrong of ['a', 'a:b', '', 'a:1,'])
    expect(() => parseStore(wrong, '--endpoint', undefined)).toThrow('--endpoint must be HOST:PORT');
});

test('a password may have colons, and may be in the environment', () => {
  expect(parseUser('ann:a:b', '--user', {})).toEqual({ name: 'ann', password: 'a:b' });
  expect(parseUser('ann', '--user', { SYNOD_PASSWORD: 'x' })).toEqual({ name: 'ann', password: 'x' });
  for (const wrong of ['ann', ':x']) expect(() => parseUser(wrong, '--user', {})).toThrow('--user must be');
});

test('an etcd at its usual port, or a store of a neighbour, is not taken for the local cluster', async () => {
  const found = (...ports: number[]): Promise<unknown> => {
    const listens = async (address: string): Promise<boolean> => ports.some((port) => address.endsWith(`:${port}`));
    return storeContextOf({}, { env: {}, listens } as Io);
  };
  for (const port of [2379, 8601]) await expect(found(port)).rejects.toThrow('no learner serves a store');
  expect(await found(8601, 7301)).toMatchObject({ place: { addresses: ['127.0.0.1:8601'] } });
  expect(await found(2379, 7301)).toMatchObject({ place: { addresses: ['127.0.0.1:2379'] } });
});

test('a quote that splits a word is refused, and quotes inside a word are kept', () => {
  for (const given of ['put "dir/"name', 'put t"a b"', "put t'a b'"])
    expect(() => readOperation(given, 'text', '--then')).toThrow('quotes must enclose a whole word');
  expect(() => readOperation('put size 5"', 'text', '--then')).not.toThrow();
  const { request } = readOperation('put a {"b":1}', 'text', '--then');
  expect(request?.$case === 'requestPut' && Buffer.from(request.value.value).toString()).toBe('{"b":1}');
});
