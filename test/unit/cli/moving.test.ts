/**
 * Goal: a move from etcd or back opens nothing that was closed, and keeps nothing for ever that was to end. Method: the
 * parts of synodctl, with the answers and records that only an old or unlucky source has.
 */
import { tmpdir } from 'node:os';
import { Readable } from 'node:stream';
import { expect, test } from '@jest/globals';
import type { Io } from '../../../services/cli/io.ts';
import { bboltFile } from '../../../services/cli/store/etcd-file/bbolt-writer.ts';
import { withEtcdRecords } from '../../../services/cli/store/etcd-file/read.ts';
import { withEtcdFile } from '../../../services/cli/store/etcd-file/write.ts';
import { askPassword } from '../../../services/cli/store/root-password.ts';
import { fetchOrigin } from '../../../services/cli/store/source.ts';
import type { Reason } from '#shared/base/reasons.ts';
import { ClientError } from '#shared/client/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { User } from '#shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { AuthService, KVService, RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';

function recordsIn(pieces: Iterable<Uint8Array>): Promise<Recorded[]> {
  const file = Buffer.concat([...pieces]);
  const read = (at: number, length: number): Buffer => file.subarray(at, at + length);
  return withEtcdRecords({ name: 'the file', size: file.length, read }, (records) => Promise.resolve([...records]));
}

/** It has no AuthStatus, and refuses a login for this reason. */
function etcd34(reason: Reason): StoreClient {
  const call = ({ path }: { path: string }): Promise<unknown> => {
    if (path === KVService.range.path) return Promise.resolve(RangeResponse.create());
    if (path !== AuthService.authenticate.path) return Promise.reject(new ClientError('UNIMPLEMENTED', path, 'none'));
    return Promise.reject(new ClientError('FAILED_PRECONDITION', reason, 'none').because(reason));
  };
  return { call } as unknown as StoreClient;
}

test('import finds out whether etcd 3.4 has login on, and never guesses that it is off', async () => {
  expect(await fetchOrigin(etcd34('auth-failed'))).toMatchObject({ auth: true });
  expect(await fetchOrigin(etcd34('auth-disabled'))).toMatchObject({ auth: false });
  await expect(fetchOrigin(etcd34('too-many-requests'))).rejects.toThrow('too-many-requests');
});

test('a user whom etcd lets log in by no password gets none, whatever hash it has there', async () => {
  const password = Buffer.from(`$2a$10$${'a'.repeat(53)}`);
  const user = User.fromPartial({ name: Buffer.from('ann'), password, options: { noPassword: true } });
  const buckets = { key: [], authUsers: [{ key: 'ann', value: User.encode(user).finish() }] };
  const [, read] = await recordsIn(bboltFile(new Map(Object.entries(buckets))));
  expect(read?.value).toMatchObject({ password: { length: 0 }, options: { noPassword: true } });
});

test('a key whose lease has ended does not go to etcd, which would keep it for ever', async () => {
  const records: Recorded[] = [
    { $case: 'origin', value: { revision: 2n, auth: false } },
    { $case: 'lease', value: { id: 1n, grantedTtl: 5n, ttl: 5n } },
    ...[0n, 1n, 2n].map((lease): Recorded => {
      const key = Buffer.from(String(lease));
      return { $case: 'key', value: KeyValue.fromPartial({ key, lease, modRevision: 2n }) };
    }),
  ];
  const options = { directory: tmpdir(), unixMs: 0, rootPassword: undefined, askPassword: () => Promise.resolve('') };
  const read = await withEtcdFile(Readable.from(records), options, recordsIn);
  expect(read.flatMap(({ $case, value }) => ($case === 'key' ? [value.lease] : []))).toEqual([0n, 1n]);
});

test("the password of the login is root's default only if bcrypt can take it", async () => {
  const ask = (password: string): Promise<string> => askPassword({} as Io, [{ name: 'root', password }]);
  expect(await ask('x'.repeat(72))).toHaveLength(72);
  await expect(ask('x'.repeat(73))).rejects.toThrow('--root-password-file');
});
