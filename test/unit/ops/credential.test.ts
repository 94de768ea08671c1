/** Goal: a local cluster's credential reaches its owner's tools, and goes to its own addresses only. Method: notes in a directory of the test. */
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';

const temporary = mkdtempSync(join(tmpdir(), 'synod-credential-'));
jest.unstable_mockModule('node:os', () => ({ ...jest.requireActual<object>('node:os'), tmpdir: () => temporary }));
const { secretFor } = await import('#shared/rpc/keyring.ts');
const { announce, localClusters } = await import('#shared/client/local-clusters.ts');
const { findSecret, useClusterCredential, useStoreCredential } = await import('#shared/ops/credential.ts');
const { findEndpoints } = await import('#shared/ops/endpoints.ts');

const io = { env: {}, listens: () => Promise.resolve(true) };
const at = (port: number): string => `127.0.0.1:${port}`;
const OWN = { portBase: 7_000, addresses: [at(7_101), at(7_105), at(2_379)], learners: [], secret: 'own' };
const note = (): string => join(temporary, readdirSync(temporary)[0] ?? '');

/** As another process leaves it: this one knows the secret only from the note. */
function leaveNote(cluster: Parameters<typeof announce>[0], pid = process.pid): void {
  const withdraw = announce(cluster);
  renameSync(note(), join(temporary, `synod-cluster.${pid}.other`));
  withdraw();
}

beforeEach(() => void mkdirSync(temporary, { recursive: true }));
afterEach(() => rmSync(temporary, { recursive: true }));

test('only the owner can read a note, and it ends with its cluster', () => {
  const withdraw = announce(OWN);
  expect([statSync(note()).mode & 0o777, localClusters(), secretFor(at(7_101))]).toEqual([0o600, [OWN], 'own']);
  withdraw();
  expect([readdirSync(temporary), secretFor(at(7_101))]).toEqual([[], undefined]);
});

test('a note that others can write is not believed', () => {
  leaveNote(OWN);
  chmodSync(note(), 0o666);
  expect(localClusters()).toEqual([]);
});

test('the note of a process that has ended does not count, and the next cluster removes it', () => {
  leaveNote(OWN, 2 ** 31 - 1);
  expect(localClusters()).toEqual([]);
  announce(OWN)();
  expect(readdirSync(temporary)).toEqual([]);
});

test("the secret goes to the cluster's members, and not to others who listen among them", async () => {
  leaveNote(OWN);
  useClusterCredential(await findEndpoints({}, io), 'of another cluster');
  expect([7_101, 7_102, 7_105, 7_106].map(at).map(secretFor)).toEqual(['own', undefined, 'own', undefined]);
  await useStoreCredential([at(2_379), at(2_380)], undefined);
  expect([2_379, 2_380].map(at).map(secretFor)).toEqual(['own', undefined]);
});

test('a cluster with TLS gives its files to those who call it', async () => {
  const tls = { ca: 'ca.crt', cert: 'admin.crt', key: 'admin.key' };
  leaveNote({ ...OWN, secret: undefined, tls });
  expect(useClusterCredential(await findEndpoints({}, io), undefined)).toEqual(tls);
  expect(await useStoreCredential([at(2_379)], undefined)).toEqual(tls);
  expect(useClusterCredential(await findEndpoints({ portBase: '17000' }, io), undefined)).toBeUndefined();
});

test('a given secret goes to named addresses on loopback, and to the usual ports of a port base', async () => {
  writeFileSync(join(temporary, 'secret'), 'given\n');
  const given = findSecret({ data: temporary }, { SYNOD_SECRET: 'other' });
  useClusterCredential(await findEndpoints({ endpoints: `acceptor=${at(1)},acceptor=host.test:1` }, io), given);
  expect([at(1), 'host.test:1'].map(secretFor)).toEqual(['given', undefined]);
  useClusterCredential(await findEndpoints({ portBase: '17000' }, io), given);
  expect([17_103, 17_104, 17_302].map(at).map(secretFor)).toEqual(['given', undefined, 'given']);
});
