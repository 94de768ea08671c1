/**
 * Goal: each method hears the callers that the table of rights names, and no others. Method: every method of every role and of a store is
 * called by every kind of caller, with its certificate, at the port that is for it; and without TLS, by callers with and without the secret.
 */
import { status as STATUS } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { Guard } from '#shared/rpc/guard.ts';
import { listens } from '#shared/rpc/listens.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { RIGHTS } from '#shared/wire/rights.ts';
import { STORE_RIGHTS } from '#shared/wire/store-rights.ts';
import { eventually } from '../support/cluster.ts';
import { WRONG } from '../support/certificates.ts';
import { requestOf, servedBy } from './claims.ts';
import { JSON_METHODS, METHODS, STORE_METHODS } from './message.ts';
import type { Method } from './message.ts';
import { CLUSTER, headerOf, Roles, SECRET } from './roles.ts';
import { getsConnection, post, shakesHands, Visitor } from './visitor.ts';
import type { Answer, Shown } from './visitor.ts';

const PATHS = [...RIGHTS.keys()];
/** For everybody, because they say nothing of the cluster. */
const FOR_ALL = [
  ...['Check', 'List', 'Watch'].map((name) => `/grpc.health.v1.Health/${name}`),
  ...['v1', 'v1alpha'].map((version) => `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`),
];
const isForClients = (path: string): boolean => RIGHTS.get(path)?.includes('client') === true;
const AT = ['acceptor/1', 'proposer/1', 'learner/1'] as const;

/** Written out, so that no method becomes open to readers by a slip in the table. */
const READING = [
  ...['KV/Range', 'KV/RangeStream', 'Watch/Watch', 'Lease/LeaseTimeToLive', 'Lease/LeaseLeases', 'Cluster/MemberList'],
  ...['Maintenance/Status', 'Maintenance/Hash', 'Maintenance/HashKV'],
  ...['Auth/AuthStatus', 'Auth/Authenticate', 'Auth/UserGet', 'Auth/RoleGet', 'Election/Leader', 'Election/Observe'],
];

const route = Guard.prototype.route;

/** One of each kind, and at which port it calls. */
const CALLERS: readonly (readonly [role: Caller['role'], name: string, port: 'members' | 'grpc'])[] = [
  ['acceptor', 'acceptor/2', 'members'],
  ['proposer', 'proposer/2', 'members'],
  ['learner', 'learner/2', 'members'],
  ['operator', 'operator/admin', 'grpc'],
  ['client', 'client/app', 'grpc'],
  ['reader', 'reader/prometheus', 'grpc'],
];

/** A caller's connections to a member of each role. */
class Visit {
  readonly #visitors: ReadonlyMap<string, Visitor>;

  constructor(roles: Roles, port: 'members' | 'grpc', shown: Shown) {
    this.#visitors = new Map(AT.map((name) => [name, new Visitor(roles.member(name)[port], shown)]));
  }

  async call(path: string, message?: Uint8Array): Promise<Answer> {
    const answer = await this.#visitors.get(servedBy(path))?.call(path, message);
    return answer ?? { code: STATUS.UNKNOWN, details: `nobody serves ${path}` };
  }

  /** Whether the guard lets an empty request pass, whatever the method says to it. */
  async passes(path: string): Promise<boolean> {
    return (await this.call(path)).code !== STATUS.PERMISSION_DENIED;
  }

  close(): void {
    for (const visitor of this.#visitors.values()) visitor.close();
  }
}

/** A caller at the port of a store. Its requests cannot be read: so they change nothing, and none waits for a lock. */
class StoreVisit {
  readonly #address: string;
  readonly #shown: Shown;
  readonly #visitor: Visitor;

  constructor(address: string, shown: Shown) {
    this.#address = address;
    this.#shown = shown;
    this.#visitor = new Visitor(address, shown);
  }

  /** `heard`, `refused`, or what else came of it. */
  async tries({ path, json }: Pick<Method, 'path' | 'json'>): Promise<string> {
    if (json !== undefined) {
      const code = await post(this.#address, json, '{', this.#shown);
      return { 400: 'heard', 403: 'refused' }[code] ?? `HTTP ${code}`;
    }
    const { code, details } = await this.#visitor.call(path, Buffer.of(0xff));
    return code === STATUS.INVALID_ARGUMENT ? 'heard' : code === STATUS.PERMISSION_DENIED ? 'refused' : details;
  }

  close(): void {
    this.#visitor.close();
  }
}

test('at a store, readers may call the methods that are listed here, and clients and operators all', () => {
  const nameOf = (path: string): string => path.replace(/^.*\./, '');
  const found = [...STORE_RIGHTS].map(([path, callers]) => [nameOf(path), callers]);
  expect(Object.fromEntries(found)).toEqual({
    ...Object.fromEntries(STORE_METHODS.map(({ path }) => [nameOf(path), ['client', 'operator']])),
    'InstallService/Install': ['client', 'operator'],
    'ChangesService/Changes': ['reader', 'client', 'operator'],
    ...Object.fromEntries(READING.map((name) => [name, ['reader', 'client', 'operator']])),
  });
});

describe.each(['certificate', 'anybody'] as const)('with TLS, where tls.clients is %s', (clients) => {
  const served = new Set<string>();
  const visits = new Map<string, Visit>();
  const storeVisits = new Map<string, StoreVisit>();
  let roles: Roles;
  let store: string;
  beforeAll(async () => {
    const add = jest.spyOn(Guard.prototype, 'route').mockImplementation(function (this: Guard, ...given) {
      served.add(given[0].path);
      return route.apply(this, given);
    });
    roles = await Roles.start({ settings: { 'tls.clients': clients }, reflection: true, store: true });
    const ca = roles.authority.certificate;
    store = roles.member('learner/1').etcd!;
    await eventually('the store is served', () => getsConnection(store, { ca }));
    add.mockRestore();
    for (const [role, name] of CALLERS)
      storeVisits.set(role, new StoreVisit(store, { ca, pair: await roles.pair(name) }));
    storeVisits.set('nobody', new StoreVisit(store, { ca }));
    for (const [role, name, port] of CALLERS)
      visits.set(role, new Visit(roles, port, { ca, pair: await roles.pair(name) }));
    visits.set('nobody', new Visit(roles, 'grpc', { ca }));
    visits.set(
      'a member at the port for clients',
      new Visit(roles, 'grpc', { ca, pair: await roles.pair('learner/2') }),
    );
  });
  afterAll(async () => {
    for (const visit of [...visits.values(), ...storeVisits.values()]) visit.close();
    await roles.stop();
    expect(roles.fatals).toEqual([]);
  });

  test.each(PATHS)('%s hears those that the table names, and no others', async (path) => {
    const heard: string[] = [];
    for (const [who, visit] of visits) if (await visit.passes(path)) heard.push(who);
    const callers: readonly string[] = RIGHTS.get(path) ?? [];
    const isOpen = clients === 'anybody' && callers.includes('client');
    expect(heard.sort()).toEqual([...callers, ...(isOpen ? ['nobody'] : [])].sort());
  });

  test.each([...STORE_RIGHTS])(
    '%s hears those that the table of stores names, by gRPC and as JSON',
    async (path, callers) => {
      const allowed: readonly string[] = [...callers, ...(clients === 'anybody' ? ['nobody'] : [])];
      for (const method of [{ path }, ...JSON_METHODS.filter((each) => each.path === path)])
        for (const [who, visit] of storeVisits) {
          const answer = allowed.includes(who) ? 'heard' : 'refused';
          expect({ method, who, answer: await visit.tries(method) }).toEqual({ method, who, answer });
        }
    },
  );

  test('a certificate that is wrong is refused at a store, by gRPC and as JSON', async () => {
    const range = JSON_METHODS.find(({ json }) => json === '/v3/kv/range')!;
    for (const [what, { make }] of Object.entries(WRONG)) {
      const pair = await make(roles.authority, CLUSTER, 'operator/admin');
      const visit = new StoreVisit(store, { ca: roles.authority.certificate, pair });
      const answers = [await visit.tries({ path: range.path }), await visit.tries(range)];
      visit.close();
      expect({ what, answers }).toEqual({ what, answers: ['refused', 'refused'] });
    }
  });

  test('a certificate that is wrong makes nobody, not even a client', async () => {
    const heard: string[] = [];
    for (const [what, { make }] of Object.entries(WRONG)) {
      const pair = await make(roles.authority, CLUSTER, 'operator/admin');
      const visit = new Visit(roles, 'grpc', { ca: roles.authority.certificate, pair });
      if (await visit.passes(LearnerServiceService.status.path)) heard.push(what);
      visit.close();
    }
    expect(heard).toEqual([]);
  });

  test('only operators trim and end logs, which are commands of a state machine', async () => {
    const trim = { header: undefined, machine: 'retention', command: Buffer.from('{}') };
    const request = Uint8Array.from(LearnerServiceService.execute.requestSerialize(trim));
    const answers: Record<string, number | undefined> = {};
    for (const who of ['operator', 'client', 'learner'])
      answers[who] = (await visits.get(who)?.call(LearnerServiceService.execute.path, request))?.code;
    const { INVALID_ARGUMENT, PERMISSION_DENIED } = STATUS;
    expect(answers).toEqual({ operator: INVALID_ARGUMENT, client: PERMISSION_DENIED, learner: PERMISSION_DENIED });
  });

  test('the roles serve what the tables name, and beyond them only health and reflection', () => {
    const others = [...served].filter((path) => !RIGHTS.has(path) && !STORE_RIGHTS.has(path));
    expect(others.sort()).toEqual(FOR_ALL);
    expect([...PATHS, ...STORE_RIGHTS.keys()].filter((path) => !served.has(path))).toEqual([]);
    expect(METHODS.map(({ path }) => path).sort()).toEqual([...PATHS].sort());
  });
});

test("a store with the learner's certificate takes TLS 1.2", async () => {
  const roles = await Roles.start({ store: true });
  try {
    const store = roles.member('learner/1').etcd!;
    await eventually('the store is served', () => listens(store));
    const shown = { ca: roles.authority.certificate, pair: await roles.pair('client/app') };
    expect(await shakesHands(store, shown, 'TLSv1.2')).toBe(true);
  } finally {
    await roles.stop();
  }
});

test('with etcd.insecure, a learner with TLS serves its store without it, to clients', async () => {
  const roles = await Roles.start({ settings: { 'etcd.insecure': 'true' }, store: true });
  const store = roles.member('learner/1').etcd!;
  await eventually('the store is served', () => listens(store));
  const [visit, plain] = [new StoreVisit(store, {}), new Visit(roles, 'grpc', {})];
  try {
    expect(await visit.tries({ path: '/etcdserverpb.KV/Put' })).toBe('heard');
    const asJson = { method: 'POST', body: '{', headers: { connection: 'close' } };
    expect((await fetch(`http://${store}/v3/kv/put`, asJson)).status).toBe(400);
    expect((await plain.call(LearnerServiceService.status.path)).code).toBe(STATUS.UNAVAILABLE);
  } finally {
    visit.close();
    plain.close();
    await roles.stop();
  }
});

describe('without TLS, where members share a secret', () => {
  let roles: Roles;
  let [member, other, stranger]: Visit[] = [];
  const refused = (why: RegExp) => ({ code: STATUS.PERMISSION_DENIED, details: expect.stringMatching(why) as unknown });
  beforeAll(async () => {
    roles = await Roles.start({ tls: false });
    const shown = [{ secret: SECRET }, { secret: `${SECRET}-not` }, {}];
    [member, other, stranger] = shown.map((each) => new Visit(roles, 'grpc', each));
  });
  afterAll(async () => {
    for (const visit of [member, other, stranger]) visit?.close();
    await roles.stop();
    expect(roles.fatals).toEqual([]);
  });

  test.each(PATHS.filter((path) => !isForClients(path)))('%s hears only callers with the secret', async (path) => {
    expect(await stranger?.call(path)).toEqual(refused(/and the caller is a client without a credential/));
    expect(await other?.call(path)).toEqual(refused(/the caller sent another secret/));
    expect(await member?.passes(path)).toBe(true);
  });

  test('a client neither reads nor follows the log of a store', async () => {
    const { read, subscribe } = LearnerServiceService;
    const log = 'synod.machine.store.1';
    const reading = read.requestSerialize({ ...read.requestDeserialize(Buffer.of()), log });
    const following = subscribe.requestSerialize({ ...subscribe.requestDeserialize(Buffer.of()), log });
    expect(await stranger?.call(read.path, reading)).toEqual(refused(/are for operators/));
    expect(await stranger?.call(subscribe.path, following)).toEqual(refused(/are for operators/));
  });

  test.each(PATHS.filter(isForClients))('%s takes nobody without the secret for a member', async (path) => {
    for (const name of ['acceptor/1', 'proposer/1', 'learner/1']) {
      const request = requestOf(path, headerOf(name));
      const sender = `the message names ${name.replace('/', ' ')} as its sender, and comes from a client without a credential`;
      expect(await stranger?.call(path, request)).toEqual({ code: STATUS.PERMISSION_DENIED, details: sender });
      expect((await member?.call(path, request))?.code).not.toBe(STATUS.PERMISSION_DENIED);
    }
    expect(await stranger?.passes(path)).toBe(true);
  });
});
