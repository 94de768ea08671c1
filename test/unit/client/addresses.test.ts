/** Goal: a program without addresses finds the cluster where synodctl does, and a program with addresses is left alone. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { parseEndpoints } from '#shared/ops/endpoints.ts';
import { connect } from '#shared/client/index.ts';
import { defaultAddresses, localStores } from '#shared/client/addresses.ts';
import { locate } from '#shared/client/locate.ts';

const ENDPOINTS = 'acceptor=a:1,proposer=p:1,proposers=p:2,learner=dns:l:3,store=s:4,store=s:5';

afterEach(() => {
  jest.restoreAllMocks();
});

test('without variables it is the local cluster, whose store is looked for later', () => {
  expect(defaultAddresses({})).toEqual({
    proposers: ['127.0.0.1:7201', '127.0.0.1:7202'],
    learners: ['127.0.0.1:7301', '127.0.0.1:7302'],
    stores: [],
    findStores: expect.any(Function),
  });
  expect(defaultAddresses({ SYNOD_PORT_BASE: '9000' }).learners).toEqual(['127.0.0.1:9301', '127.0.0.1:9302']);
});

test('named endpoints come before a port base, and never lead to the local store', () => {
  const members = { proposers: ['p:1', 'p:2'], learners: ['l:3'] };
  const env = { SYNOD_ENDPOINTS: ENDPOINTS, SYNOD_PORT_BASE: '9000' };
  expect(defaultAddresses(env)).toEqual({ ...members, stores: ['s:4', 's:5'] });
  expect(defaultAddresses({ ...env, SYNOD_ENDPOINT: 'https://e:6' })).toEqual({ ...members, stores: ['e:6'], tls: {} });
  expect(defaultAddresses({ SYNOD_ENDPOINTS: 'learner=l:3' })).toEqual({
    proposers: [],
    learners: ['l:3'],
    stores: [],
  });
});

const ALL_VARIABLES = { SYNOD_ENDPOINT: 'e:1', SYNOD_ENDPOINTS: ENDPOINTS, SYNOD_PORT_BASE: '9000' };

test.each([
  [{}, ALL_VARIABLES, 'SYNOD_ENDPOINTS', 'SYNOD_ENDPOINT'],
  [{}, { ...ALL_VARIABLES, SYNOD_ENDPOINT: '', SYNOD_ENDPOINTS: '' }, 'SYNOD_PORT_BASE', 'SYNOD_PORT_BASE'],
  [{ portBase: '8000' }, ALL_VARIABLES, '--port-base', '--port-base'],
  [{ portBase: '8000', endpoints: '' }, ALL_VARIABLES, '--endpoints', '--endpoints'],
  [{ endpoint: '' }, ALL_VARIABLES, 'SYNOD_ENDPOINTS', '--endpoint'],
])('with the flags %j and the variables %j, %s names the members and %s the store', (flags, env, members, store) => {
  expect(locate(flags, env)).toMatchObject({ members: { name: members }, store: { name: store } });
});

test('synodctl takes a list with stores, too', () => {
  expect(parseEndpoints('store=s:4,learner=l:3', 'it').places.map(({ address }) => address)).toEqual(['l:3']);
});

test('the files for TLS are those of the variables', () => {
  const env = { SYNOD_TLS_CA: 'a', SYNOD_TLS_CERT: 'c', SYNOD_TLS_KEY: 'k' };
  expect(defaultAddresses(env).tls).toEqual({ ca: 'a', cert: 'c', key: 'k' });
});

test.each([
  ['SYNOD_ENDPOINTS', 'l:3'],
  ['SYNOD_ENDPOINTS', 'learner=dns:l'],
  ['SYNOD_ENDPOINT', 'e'],
  ['SYNOD_PORT_BASE', '80'],
  ['SYNOD_TLS_CERT', 'c'],
])('%s=%s is refused by its name', (name, value) => {
  expect(() => defaultAddresses({ [name]: value })).toThrow(name);
});

test('with any address, the environment is not read', async () => {
  jest.replaceProperty(process, 'env', { SYNOD_ENDPOINTS: 'wrong' });
  expect(() => connect()).toThrow('SYNOD_ENDPOINTS must be');
  const synod = connect({ learners: [] });
  await expect(synod.store.get('a')).rejects.toThrow('no store is known');
  synod.close();
});

test.each([
  ['its usual port', 'http://127.0.0.1:2379', ['127.0.0.1:2379']],
  ['its other port', 'http://127.0.0.1:8601', ['127.0.0.1:8601']],
  ['no store', '', 'UNAVAILABLE'],
])('a port is taken for the local store only if its learner says so, which serves %s', async (_, url, expected) => {
  const isListening = (address: string): Promise<boolean> => Promise.resolve(/:(2379|8601|7301)$/.test(address));
  const found = localStores(7_000, isListening, () => Promise.resolve(url), '--endpoint');
  expect(await found.catch((error: unknown) => (error as { code: string }).code)).toEqual(expected);
});

test('the store of a learner that does not answer comes after those of the others', async () => {
  const isListening = (address: string): Promise<boolean> => Promise.resolve(/:(860|730)[12]$/.test(address));
  const urlAt = (learner: string): Promise<string | undefined> =>
    Promise.resolve(learner.endsWith('7301') ? undefined : 'http://127.0.0.1:8602');
  expect(await localStores(7_000, isListening, urlAt, '--endpoint')).toEqual(['127.0.0.1:8602', '127.0.0.1:8601']);
});
