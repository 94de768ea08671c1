/**
 * Goal: with TLS, nobody calls who has not the right certificate, and members speak only in their own names. Method: real roles in this
 * process, and callers with every certificate that is wrong, at every port. Each way is also gone with the right certificate.
 */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Agent, get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { createServer, TLSSocket } from 'node:tls';
import type { PeerCertificate, TlsOptions } from 'node:tls';
import { status as STATUS } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { messageOf } from '#shared/base/errors.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { connect as connectClient } from '#shared/client/index.ts';
import { checkCertificate } from '#shared/client/tls.ts';
import { Channel } from '#shared/rpc/link/channel.ts';
import { Certificates } from '#shared/rpc/tls/certificates.ts';
import { serve } from '#shared/rpc/serve.ts';
import { MEMBERS_PORT, TlsMembership, usesTls } from '#shared/rpc/tls/membership.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { RIGHTS } from '#shared/wire/rights.ts';
import { silentLog } from '../support/silent-log.ts';
import { until } from '../support/until.ts';
import { authorityOf, rightPair, WRONG } from '../support/certificates.ts';
import { requestOf, servedBy } from './claims.ts';
import { CLUSTER, headerOf, Roles } from './roles.ts';
import { getsConnection, sessionOf, shakesHands, Visitor } from './visitor.ts';
import type { Answer, Shown } from './visitor.ts';

/** A member of each role, and a question that people may ask it. */
const ASKED = [
  ['acceptor/1', '/synod.v1.AcceptorService/Status'],
  ['proposer/1', '/synod.v1.ProposerService/Status'],
  ['learner/1', '/synod.v1.LearnerService/Status'],
] as const;

const same = (bytes: Buffer): Buffer => bytes;
const healthCheck = {
  ...{ path: '/grpc.health.v1.Health/Check', requestStream: false, responseStream: false },
  ...{ requestSerialize: same, requestDeserialize: same, responseSerialize: same, responseDeserialize: same },
} as const;

/** Only ends what hangs. */
const CALL = { timeoutMs: 300_000 };

let roles: Roles;
let ca: string;
beforeAll(async () => {
  roles = await Roles.start();
  ca = roles.authority.certificate;
});
afterAll(async () => {
  await roles.stop();
  expect(roles.fatals).toEqual([]);
});

async function answerOf(address: string, shown: Shown, path: string, message?: Uint8Array): Promise<Answer> {
  const visitor = new Visitor(address, shown);
  const answer = await visitor.call(path, message);
  visitor.close();
  return answer;
}

/** A member's connection to another one. */
async function connectionTo(name: string, own: string): Promise<Channel> {
  const { 'tls.ca': ca, 'tls.cert': cert, 'tls.key': key } = await roles.files(own);
  const certificates = new Certificates({ files: { ca, cert, key }, use: 'member' });
  certificates.close();
  return new Channel(roles.member(name).grpc, {
    secure: certificates.secure(() => undefined),
    portOffset: MEMBERS_PORT,
  });
}

/** What acceptor 2 holds of TLS: its own certificate, and how it looks at others. */
async function membershipOf(name: string, settings: object = {}): Promise<TlsMembership> {
  const config = acceptorSettings.parse({
    ...{ cluster: CLUSTER, id: '1', listen: '127.0.0.1:0', acceptors: '1=127.0.0.1:1', data: 'unused' },
    ...(await roles.files(name)),
    ...settings,
  });
  if (!usesTls(config)) throw new Error('TLS is off');
  return new TlsMembership(config, { self: headerOf(name), log: silentLog, onRenewed: () => undefined });
}

/** What each role answers at its port for clients. */
const answersOf = (shown: Shown): Promise<Answer[]> =>
  Promise.all(ASKED.map(([name, path]) => answerOf(roles.member(name).grpc, shown, path)));

/** Whether each role takes a connection at its port for members. */
const membersHear = (shown: Shown): Promise<boolean[]> =>
  Promise.all(ASKED.map(([name]) => getsConnection(roles.member(name).members, shown)));

/** The codes of a page of each role. */
const codesOf = (path: string, pair?: Pair): Promise<number[]> =>
  Promise.all(ASKED.map(async ([name]) => (await roles.page(name, path, pair)).code));

const all = <T>(value: T): T[] => ASKED.map(() => value);
const refused = (why: RegExp): Answer[] =>
  all({ code: STATUS.PERMISSION_DENIED, details: expect.stringMatching(why) as unknown as string });

/** What the log says when a caller is refused at the port for members. */
async function logged(shown: Shown): Promise<object> {
  // A server of its own: it logs the first refusal of a second.
  const membership = await membershipOf('acceptor/1');
  const lines: object[] = [];
  const log = { ...silentLog, warn: (fields: object) => void lines.push(fields) };
  const port = membership.ports({ host: '127.0.0.1', port: 0 }).find(({ facing }) => facing === 'roles');
  const server = await serve({ address: '', facing: 'roles', ...port, services: [], log });
  try {
    expect(await getsConnection(server.address, shown)).toBe(false);
    await until(() => lines.length > 0);
    return lines[0] ?? {};
  } finally {
    await server.close(0);
    membership.close();
  }
}

test('the right certificates are taken at every port (control)', async () => {
  const [client, learner] = await Promise.all([roles.pair('client/app'), roles.pair('learner/2')]);
  expect(await answersOf({ ca, pair: client })).toMatchObject(all({ code: STATUS.OK }));
  expect(await membersHear({ ca, pair: learner })).toEqual(all(true));
  expect(await codesOf('/metrics', client)).toEqual(all(200));
  expect(await codesOf('/status.json', client)).toEqual(all(200));
});

describe.each(Object.entries(WRONG))('a certificate %s', (_, { make, why }) => {
  let [client, learner]: (Pair | undefined)[] = [];
  beforeAll(async () => {
    [client, learner] = await Promise.all(
      ['client/app', 'learner/2'].map((name) => make(roles.authority, CLUSTER, name)),
    );
  });

  test('is refused by every role, which says why', async () => {
    expect(await answersOf({ ca, pair: client })).toEqual(refused(why));
  });

  test('opens only the pages that everybody may see', async () => {
    expect(await codesOf('/metrics', client)).toEqual(all(403));
    expect(await codesOf('/status.json', client)).toEqual(all(403));
    expect(await codesOf('/livez', client)).toEqual(all(200));
  });

  test('gets no connection at the port for members', async () => {
    expect(await membersHear({ ca, pair: learner })).toEqual(all(false));
  });

  test('is named in the log of a member, with its owner and what is wrong', async () => {
    expect(await logged({ ca, pair: learner })).toMatchObject({
      peer: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
      why: expect.stringMatching(why),
    });
  });
});

describe('callers that are known, but not there', () => {
  test('a client gets no connection at the port for members, and the log names the other port', async () => {
    for (const name of ['client/app', 'reader/prometheus', 'operator/admin'])
      expect(await membersHear({ ca, pair: await roles.pair(name) })).toEqual(all(false));
    expect(await logged({ ca, pair: await roles.pair('client/app') })).toMatchObject({
      why: expect.stringMatching(/^this port is for members, and the certificate is of client app/),
    });
  });

  test('a member is nobody at the port for clients, and hears of the other port', async () => {
    const shown = { ca, pair: await roles.pair('learner/2') };
    expect(await answersOf(shown)).toEqual(
      refused(/members call at the port 300 above .* of learner 2; Status is for /),
    );
    expect(await codesOf('/metrics', shown.pair)).toEqual(all(403));
  });
});

test('an authority for clients makes no members, and the one for members then makes no clients', async () => {
  const other = await authorityOf(CLUSTER);
  const file = `${(await roles.files('acceptor/1'))['tls.ca']}-of-clients`;
  writeFileSync(file, other.certificate);
  const membership = await membershipOf('acceptor/1', { 'tls.clients.ca': file });
  const callers: unknown[] = [];
  const [forClients, forMembers] = membership.ports({ host: '127.0.0.1', port: 0 });
  const clients = createServer(forClients!.secured!.tls(), (socket) => {
    callers.push((forClients!.secured!.identify(socket) as { caller?: { name: string } }).caller?.name);
    socket.end();
  });
  const members = await serve({ address: '', facing: 'roles', ...forMembers, services: [], log: silentLog });
  try {
    await once(clients.listen(0, '127.0.0.1'), 'listening');
    const heard = [];
    for (const authority of [other, roles.authority]) {
      heard.push(await getsConnection(members.address, { ca, pair: await rightPair(authority, CLUSTER, 'learner/2') }));
      const pair = await rightPair(authority, CLUSTER, 'operator/ann');
      await getsConnection(`127.0.0.1:${(clients.address() as AddressInfo).port}`, { ca, pair });
    }
    expect({ heard, callers }).toEqual({ heard: [false, true], callers: ['operator ann', undefined] });
  } finally {
    clients.close();
    await members.close(0);
    membership.close();
  }
});

describe('without a certificate', () => {
  test('no role answers, and each says why', async () => {
    expect(await answersOf({ ca })).toEqual(refused(/it showed no certificate; Status is for /));
  });

  test('there is no connection at the port for members, and the log says why', async () => {
    expect(await membersHear({ ca })).toEqual(all(false));
    expect(await logged({ ca })).toMatchObject({ why: expect.stringMatching(/certificate/) });
  });

  test('there are only the pages that Kubernetes asks for', async () => {
    expect(await codesOf('/metrics')).toEqual(all(403));
    expect(await codesOf('/status.json')).toEqual(all(403));
    expect(await codesOf('/livez')).toEqual(all(200));
    expect(await codesOf('/readyz')).toEqual(all(200));
  });
});

describe.each(['grpc', 'members', 'http'] as const)('at the %s port', (port) => {
  const addresses = (): string[] => ASKED.map(([name]) => roles.member(name)[port]);
  const shown = async (): Promise<Shown> => ({
    ca,
    pair: await roles.pair(port === 'members' ? 'learner/2' : 'client/app'),
  });

  test('TLS 1.2 is refused, whatever certificate comes with it', async () => {
    const right = await shown();
    // A page server says nothing by itself, so the handshake tells.
    for (const address of addresses())
      expect([address, await shakesHands(address, right, 'TLSv1.2')]).toEqual([address, false]);
    for (const address of addresses())
      expect([address, await shakesHands(address, right, 'TLSv1.3')]).toEqual([address, true]);
  });

  test('plain HTTP/2 gets no connection', async () => {
    for (const address of addresses()) expect([address, await getsConnection(address, {})]).toEqual([address, false]);
  });
});

describe.each([
  ['acceptor/2', 'acceptor/3'],
  ['proposer/2', 'proposer/1'],
  ['learner/2', 'learner/1'],
  ['learner/2', 'proposer/2'],
])('%s, which says that it is %s', (own, other) => {
  const [role = ''] = own.split('/');
  const paths = [...RIGHTS].flatMap(([path, callers]) => ((callers as readonly string[]).includes(role) ? [path] : []));

  /** What it hears of each method that it may call, when its messages are of this member. */
  async function answersAs(name: string): Promise<Record<string, string>> {
    const shown = { ca, pair: await roles.pair(own) };
    const visitors = ASKED.map(([asked]) => new Visitor(roles.member(asked).members, shown));
    const answers: Record<string, string> = {};
    for (const path of paths) {
      const at = ASKED.findIndex(([asked]) => asked === servedBy(path));
      const answer = await visitors[at]?.call(path, requestOf(path, headerOf(name)));
      answers[path] = `${answer?.code} ${answer?.details}`;
    }
    for (const visitor of visitors) visitor.close();
    return answers;
  }
  const spaced = (name: string): string => name.replace('/', ' ');
  const refusal = `${STATUS.PERMISSION_DENIED} the message names ${spaced(other)} as its sender, and comes from ${spaced(own)}`;

  test('is refused by every method', async () => {
    expect(await answersAs(other)).toEqual(Object.fromEntries(paths.map((path) => [path, refusal])));
  });

  test('is heard in its own name (control)', async () => {
    const answers = Object.values(await answersAs(own));
    expect(answers.length).toBeGreaterThan(10);
    expect(answers.filter((each) => each.startsWith(`${STATUS.PERMISSION_DENIED} `))).toEqual([]);
  });
});

test('an acceptor introduces itself, and no other one', async () => {
  const second = await connectionTo('acceptor/1', 'acceptor/2');
  const header = writeHeader(headerOf('acceptor/2'));
  const introduce = async (name: string): Promise<string> => {
    const asked = await connectionTo(name, 'acceptor/2');
    const { introduction } = await asked.unary(AcceptorServiceService.status, { header: undefined }, CALL);
    return second.unary(AcceptorServiceService.introduce, { header, introduction }, CALL).then(
      () => 'OK',
      (error: unknown) => (error as SynodError).code,
    );
  };
  expect(await introduce('acceptor/2')).toBe('OK');
  expect(await introduce('acceptor/3')).not.toBe('OK');
});

describe('a session of TLS that is offered again', () => {
  /** Two requests for a page, the second of which offers the session of the first. */
  async function twice(pair: Pair): Promise<{ code: number | undefined; isReused: boolean }[]> {
    const agent = new Agent({ ca, cert: pair.certificate, key: pair.key, servername: 'localhost' });
    const seen: { code: number | undefined; isReused: boolean }[] = [];
    for (let i = 0; i < 2; i++)
      seen.push(
        await new Promise((resolve, reject) => {
          const request = get(`https://${roles.member('acceptor/1').http}/metrics`, { agent }, (response) => {
            const isReused = response.socket instanceof TLSSocket && response.socket.isSessionReused();
            response.resume().on('end', () => {
              resolve({ code: response.statusCode, isReused });
            });
          });
          request.on('error', reject);
        }),
      );
    agent.destroy();
    return seen;
  }

  test('is not resumed, and the caller is served', async () => {
    expect(await twice(await roles.pair('client/app'))).toEqual([
      { code: 200, isReused: false },
      { code: 200, isReused: false },
    ]);
  });

  test('makes no wrong certificate right', async () => {
    for (const { make } of Object.values(WRONG))
      expect(await twice(await make(roles.authority, CLUSTER, 'client/app'))).toMatchObject([
        { code: 403, isReused: false },
        { code: 403 },
      ]);
  });

  test('does not lead from the port for clients to that for members', async () => {
    const { grpc, members } = roles.member('acceptor/1');
    const forged = await WRONG['signed by itself']?.make(roles.authority, CLUSTER, 'learner/2');
    const session = await sessionOf(grpc, { ca, pair: forged });
    expect(await getsConnection(grpc, { ca }, { session })).toBe(true);
    expect(await getsConnection(members, { ca }, { session })).toBe(false);
    expect(await getsConnection(members, { ca, pair: forged }, { session })).toBe(false);
  });
});

test.each([
  ['acceptor/4', /is for the role acceptor, not proposer/],
  ['learner/1', /is for the role learner, not proposer/],
  // The control: the call arrives, at a server without that method.
  ['proposer/2', /^UNIMPLEMENTED/],
])('a client that calls a proposer, and is shown the certificate of %s, hears %s', async (name, heard) => {
  const { certificate, key } = await roles.pair(name);
  const secured = { tls: (): TlsOptions => ({ cert: certificate, key }), identify: () => undefined };
  const server = await serve({ address: '127.0.0.1:0', secured, services: [], facing: 'clients', log: silentLog });
  const files = await roles.files('client/app');
  const tls = { ca: files['tls.ca'], cert: files['tls.cert'], key: files['tls.key'] };
  const addresses = [`127.0.0.1:${server.port}`];
  const client = connectClient({ proposers: addresses, learners: addresses, tls, failFast: true, ...CALL });
  const error = (await client.propose('orders', 'x').catch((thrown: unknown) => thrown)) as SynodError;
  client.close();
  await server.close(0);
  expect(`${error.code} ${error.message}`).toMatch(heard);
});

test.each([
  ['spiffe://prod/ns/orders/sa/client/shop', true],
  // The control.
  ['spiffe://prod/client/shop', false],
])('a client with the id %s checks the host of what looks like a member: %s', (own, isChecked) => {
  const shown = { subject: {}, subjectaltname: 'DNS:ml.example, URI:spiffe://prod/learner' } as PeerCertificate;
  expect(checkCertificate(shown, { host: 'learner-1', role: 'learner' }, `URI:${own}`) !== undefined).toBe(isChecked);
});

describe('a member that calls acceptor 1', () => {
  /** What it hears at an address: `OK`, or why it does not speak there. */
  async function hears(address: string): Promise<string> {
    const membership = await membershipOf('acceptor/2');
    const connection = new Channel(address, membership.towards('acceptor', 1));
    const answer = await connection.unary(healthCheck, Buffer.alloc(0), CALL).then(
      () => 'OK',
      (error: unknown) => messageOf(error),
    );
    connection.close();
    membership.close();
    return answer;
  }

  /** The same where somebody listens in the place of acceptor 1, with this certificate. */
  async function hearsAt({ certificate, key }: Pair): Promise<string> {
    const tls = (): TlsOptions => ({ cert: certificate, key });
    const secured = { tls, identify: () => undefined };
    const server = await serve({ address: '127.0.0.1:0', secured, services: [], facing: 'roles', log: silentLog });
    const answer = await hears(`127.0.0.1:${server.port - MEMBERS_PORT}`);
    await server.close(0);
    return answer;
  }

  test('speaks to it (control)', async () => {
    expect(await hears(roles.member('acceptor/1').grpc)).toBe('OK');
    expect(await hearsAt(await roles.pair('acceptor/1'))).toBe('OK');
  });

  test('does not speak to another member', async () => {
    expect(await hears(roles.member('acceptor/3').grpc)).toMatch(/acceptor 1 was expected, and .* is of acceptor 3/);
  });

  test.each(Object.entries(WRONG))('does not speak to who shows a certificate %s', async (_, { make }) => {
    expect(await hearsAt(await make(roles.authority, CLUSTER, 'acceptor/1'))).toMatch(/certificate/);
  });
});
