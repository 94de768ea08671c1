/**
 * Goal: one set of readiness checks feeds `/readyz`, gRPC health and `Status`, a role ends in order, and the log says once that another
 * member cannot be used. Method: a role without any work of its own, on real sockets of this machine.
 */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { Peers } from '../../../services/acceptor/grpc/peers.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Method } from '#shared/rpc/methods.ts';
import { Host } from '#shared/host/host.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { Member } from '#shared/host/member.ts';
import { reachNewcomer } from '#shared/host/newcomer.ts';
import type { Log } from '#shared/base/log.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import { TraceServiceService } from '#shared/wire/gen/synod/v1/trace_service.ts';
import { FaultServiceService } from '#shared/wire/gen/synod/v1/fault_service.ts';
import { raw } from '#shared/wire/raw.ts';
import { errorOf } from '#shared/wire/status.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { getPage } from '../../support/page.ts';
import { SECRET } from '../../support/secret.ts';

const HEADER: Header = {
  cluster: 'test',
  configuration: '0011223344556677',
  role: 'learner',
  id: 1,
  incarnation: undefined,
};
const ANY_PORT = { host: '127.0.0.1', port: 0 };
const SERVING = 1;
const NOT_SERVING = 2;

let host: Host;
let disk: true | string;
let deeds: string[];
let audited: object[];
let clock: ManualClock;
let others: StatusSource[];

beforeEach(async () => {
  others = [];
  disk = 'is full';
  deeds = [];
  audited = [];
  clock = new ManualClock();
  host = new Host({
    header: HEADER,
    quorum: { name: 'majority: any 2 of 3', setting: 'majority' },
    config: {
      listen: ANY_PORT,
      http: ANY_PORT,
      faults: true,
      secret: SECRET,
      'call.deadline': 1_000,
    },
    ports: {
      clock,
      log: { ...silentLog, info: (fields) => 'audit' in fields && audited.push(fields) },
      onFatal: (reason) => deeds.push(reason),
      onRefused: (reason) => deeds.push(reason),
    },
  });
  await host.servePages({
    checks: { disk: () => disk },
    status: () => host.process(),
    others: () => others,
    reaches: () => undefined,
  });
  await host.serve({ services: [], facing: 'roles' });
  host.started();
  // The question whether the other members reach this start has no one to ask, and is answered in the next turn.
  await new Promise((resolve) => setImmediate(resolve));
});

afterEach(() => host.stop({ callsMs: 0, close: () => undefined }));

/** What gRPC health says of the process. */
async function health(): Promise<number | undefined> {
  const check: Method<Buffer, Buffer> = raw({ ...TraceServiceService.follow, path: '/grpc.health.v1.Health/Check' });
  const connection = connect(host.address, { fromStatus: (status) => errorOf(status).error });
  try {
    // Field 1, a varint: the status.
    return (await connection.unary(check, Buffer.alloc(0), { timeoutMs: 60_000 }))[1];
  } finally {
    connection.close();
  }
}

async function readyz(): Promise<string> {
  return (await getPage(`http://${host.http}/readyz`)).text();
}

describe('the host of a role', () => {
  test('reports one reason why the role is not ready to `/readyz`, gRPC health and `Status`', async () => {
    clock.advance(1_000);
    expect(await readyz()).toBe('[-] disk: is full\nnot ready\n');
    expect(await health()).toBe(NOT_SERVING);
    expect(host.process().notReady).toEqual(['disk: is full']);
    disk = true;
    clock.advance(1_000);
    expect(await readyz()).toBe('ok\n');
    expect(await health()).toBe(SERVING);
    expect(host.process().notReady).toEqual([]);
  });

  test('shows each share of its memory budget in `Status` and in its metrics', async () => {
    host.memory.answers.force(7);
    expect(host.queues()).toContainEqual({
      name: 'memory.answers',
      length: 7,
      limit: host.memory.answers.max,
      refused: 0,
    });
    const metrics = await (await getPage(`http://${host.http}/metrics`)).text();
    expect(metrics).toMatch(/synod_learner_memory_used_bytes\{.*share="answers".*\} 7\n/);
  });

  test('cuts a long reason why the role is not ready', () => {
    disk = 'x'.repeat(5_000_000);
    expect(host.process().notReady.join().length).toBeLessThanOrEqual(1_024);
  });

  test('writes an audit line for an operation that is done, and none for one that is refused or for a question', async () => {
    const connection = connect(host.address, { fromStatus: (status) => errorOf(status).error, silenceMsMax: 600_000 });
    const { add, list, heal } = FaultServiceService;
    const options = { timeoutMs: 60_000 };
    try {
      await connection.unary(list, { header: undefined }, options);
      await expect(connection.unary(add, { header: undefined, fault: undefined }, options)).rejects.toThrow('missing');
      await connection.unary(heal, { header: undefined, ids: [] }, options);
      expect(audited).toMatchObject([{ method: heal.path, outcome: 'done' }]);
    } finally {
      connection.close();
    }
  });

  test('that stays not ready tells the clients of a Service to connect again, and not its own', async () => {
    others = [{ role: 'learner', id: 2, status: () => Promise.resolve({ process: { notReady: [] }, links: [] }) }];
    const dial = async (authority: string) => {
      const session = connectHttp2(`http://${host.address}`);
      const ask = () => once(session.request({ ':authority': authority }).resume(), 'close');
      await ask();
      return { session, ask };
    };
    const [ofService, own] = [await dial('synod-read.synod:7301'), await dial(host.address)];
    disk = true;
    clock.advance(1_000);
    disk = 'is full';
    const told = once(ofService.session, 'goaway');
    for (let i = 0; i < 10; i++) clock.advance(1_000);
    expect((await told)[0]).toBe(0);
    await own.ask();
    expect(own.session.closed).toBe(false);
    own.session.close();
  });

  test('lets the role answer what it took in before calls end, and ends the role before its admin pages', async () => {
    disk = true;
    const { http } = host;
    await host.stop({
      drain: async () => {
        deeds.push(`drains: ${await readyz()}`, `health ${String(await health())}`);
      },
      callsMs: 0,
      close: async () => {
        await expect(health()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
        deeds.push(`closes: ${await readyz()}`);
      },
    });
    expect(deeds).toEqual(['drains: stopping\n', `health ${String(NOT_SERVING)}`, 'closes: stopping\n']);
    await expect(getPage(`http://${http}/readyz`)).rejects.toThrow();
  });

  test('does every step of a stop, and then names the one that failed', async () => {
    const { http } = host;
    const stopped = host.stop({
      drain: () => Promise.reject(new Error('no hand-over')),
      callsMs: 0,
      close: () => {
        deeds.push('closes');
      },
    });
    await expect(stopped).rejects.toThrow('no hand-over');
    expect(deeds).toEqual(['closes']);
    await expect(getPage(`http://${http}/readyz`)).rejects.toThrow();
  });

  test('ends a process that must not run only after it closed its server', async () => {
    host.refuse('the disk is another one');
    expect(deeds).toEqual([]);
    await until(() => deeds.length > 0);
    expect(deeds).toEqual(['the disk is another one']);
    await expect(health()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });
});

describe('another member, as a role sees it', () => {
  let lines: string[];
  let member: Member;

  beforeEach(() => {
    clock = new ManualClock();
    lines = [];
    const write =
      (level: string) =>
      (_fields: object, message: string): void => {
        lines.push(`${level}: ${message}`);
      };
    const log: Log = { ...silentLog, info: write('info'), warn: write('warn'), error: write('error') };
    const faults = new Faults({ on: false, self: HEADER, log: silentLog });
    member = new Member('acceptor', 2, '127.0.0.1:9', {
      header: HEADER,
      log,
      clock,
      faults,
      membership: new MembershipSecret(SECRET),
    });
  });
  afterEach(() => {
    member.close();
  });

  const newPeers = (): Peers =>
    new Peers({
      header: HEADER,
      log: silentLog,
      clock,
      faults: new Faults({ on: false, self: HEADER, log: silentLog }),
      membership: new MembershipSecret(SECRET),
    });

  test('an acceptor soon closes an unused connection that does not stand, and keeps one that does', () => {
    const peers = newPeers();
    const connections = [4, 5].map((id) => peers.member(id, '127.0.0.1:9').connection);
    jest.spyOn(connections[1]!, 'isUp', 'get').mockReturnValue(true);
    clock.advance(7_000);
    peers.closeUnused();
    expect(connections.map(({ isClosed }) => isClosed)).toEqual([true, false]);
    peers.close();
  });

  test('a failure is logged once, whatever its words, until the member works again', () => {
    member.recordFailure(new SynodError('UNAVAILABLE', 'the connection is refused'));
    member.recordFailure(new SynodError('UNAVAILABLE', 'no connection in time'));
    expect(member.trouble).toBe('no connection in time');
    member.recordSuccess();
    member.recordSuccess();
    expect(member.trouble).toBeUndefined();
    member.recordFailure(new SynodError('UNAVAILABLE', 'the connection is refused'));
    const down = 'warn: not connected to acceptor 2';
    expect(lines).toEqual([down, 'info: connected to acceptor 2', down]);
  });

  test('a stream that ends and is opened again at once is not worth a line', () => {
    member.recordSuccess();
    member.recordDisconnect(new SynodError('UNAVAILABLE', 'a stream ends after about 60 minutes'));
    expect(member.trouble).toContain('60 minutes');
    member.recordSuccess();
    expect(lines).toEqual([]);
  });

  test('a member that was closed says nothing more', () => {
    member.close();
    member.recordFailure(new SynodError('CANCELLED', 'the call was cut off'));
    expect(lines).toEqual([]);
  });

  test('a member that refuses this one because of a setting is an error in the log', () => {
    member.recordFailure(new SynodError('FAILED_PRECONDITION', 'this is cluster "other"'));
    expect(lines).toEqual(['error: not connected to acceptor 2']);
  });

  test('a status shows how long ago the member last answered', () => {
    const row = { role: Role.ROLE_ACCEPTOR, id: 2, address: '127.0.0.1:9', queuedBytes: 0 };
    expect(member.link(false)).toEqual({ ...row, connected: false, heardMsAgo: undefined });
    member.recordMessage();
    clock.advance(30);
    expect(member.link(true, 5)).toEqual({ ...row, connected: true, heardMsAgo: 30, queuedBytes: 5 });
  });
});

test('a role tries 32 new acceptors at a time, and more once those have ended (R14)', async () => {
  const faults = new Faults({ on: false, self: HEADER, log: silentLog });
  const membership = new MembershipSecret(SECRET);
  const ports = { header: HEADER, log: silentLog, clock: new ManualClock(), faults, membership };
  const newcomer = { acceptor: 4, disk: Buffer.alloc(16, 1), address: '127.0.0.1:9', pinned: true };
  const reach = (): Promise<unknown> => reachNewcomer(newcomer, new Map(), ports, 1_000);
  const trials = Array.from({ length: 32 }, reach);
  await expect(reach()).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  await Promise.all(trials);
  expect(await reach()).toHaveProperty('trouble');
});
