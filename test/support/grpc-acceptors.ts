/** Runs acceptors in the test's process, over real gRPC on loopback, with in-memory disks or real directories. */
import { initialise } from '../../services/acceptor/reconfiguration/founding.ts';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import type { AcceptorConfig } from '../../services/acceptor/config.ts';
import { startAcceptor } from '../../services/acceptor/grpc/start.ts';
import type { RunningAcceptor } from '../../services/acceptor/grpc/start.ts';
import { Batch } from '#shared/base/batch.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Accept, FromAcceptor, Prepare, ToAcceptor } from '#shared/paxos/messages.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { ChannelTuning } from '#shared/rpc/tuning.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { raw } from '#shared/wire/raw.ts';
import { realClock } from '#shared/process/clock.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Disk } from '#shared/base/disk.ts';
import {
  decodeSessionResponse,
  encodeSessionHello,
  encodeToAcceptor,
  writeAccept,
  writePrepare,
} from '#shared/wire/codec/acceptor.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Welcome } from '#shared/wire/codec/introduction.ts';
import { decodeFollowResponse, encodeFollowHello, encodeFromLearner } from '#shared/wire/codec/learner.ts';
import type { FollowHello, FromLearner, ToLearnerOrTip } from '#shared/wire/codec/learner.ts';
import { AcceptorServiceService as Service } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { AcceptResponse, PrepareResponse } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { errorOf } from '#shared/wire/status.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { createCluster } from './init.ts';
import { until } from './until.ts';
import { SECRET } from './secret.ts';

export const CLUSTER = 'test';
export const INCARNATION = '00000000000000a1';
export const LEARNER_DISK = 'ab'.repeat(16);
const KIB = 1024;
/**
 * The timeout for pings and calls. It is long because a busy machine may stall the test's process, and the acceptors
 * with it.
 */
const BUSY_MS = 300_000;

export const cleanups: (() => void | Promise<void>)[] = [];

/** To be called after each test: ends everything that the test started, newest first. */
export async function cleanUp(): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}

export function configOf(change: Record<string, string> = {}, small: Partial<AcceptorConfig> = {}): AcceptorConfig {
  const given = {
    cluster: CLUSTER,
    id: '1',
    listen: '127.0.0.1:0',
    secret: SECRET,
    acceptors: '1=127.0.0.1:1',
    data: 'unused',
    ...change,
  };
  const config = acceptorSettings.parse(given);
  return { ...config, 'journal.segment.bytes': 256 * KIB, 'journal.bytes.max': 4096 * KIB, ...small };
}

export interface Started {
  readonly acceptor: RunningAcceptor;
  readonly disk: Disk;
  readonly refusals: string[];
  readonly deaths: string[];
  /** The messages logged at level warning or above. */
  readonly logged: string[];
}

/**
 * Starts an acceptor. By default it is the only member of its configuration, so it can vote without waiting for others.
 */
export async function start(
  config: AcceptorConfig = configOf(),
  disk: Disk = new MemoryDisk(),
  clock: Clock = realClock,
): Promise<Started> {
  const refusals: string[] = [];
  const deaths: string[] = [];
  const logged: string[] = [];
  const note = (_fields: object, message: string): void => {
    logged.push(message);
  };
  const acceptor = await startAcceptor(config, disk, {
    log: { debug: () => undefined, info: () => undefined, warn: note, error: note, fatal: note },
    clock,
    onFatal: (reason) => deaths.push(reason),
    onRefused: (reason) => refusals.push(reason),
  });
  cleanups.push(() => acceptor.stop(0));
  const started = { acceptor, disk, refusals, deaths, logged };
  if (config.acceptors.size === 1) await create([started], config.cluster);
  return started;
}

/**
 * Initializes a cluster of these acceptors, unless they already form one. Resolves when they can vote, or are waiting
 * only for their learners.
 */
export async function create(all: readonly Started[], cluster = CLUSTER): Promise<void> {
  const acceptors = all.map(({ acceptor }) => acceptor);
  if (!acceptors.every(({ configurations }) => initialise(configurations).hasRoster))
    await createCluster(cluster, new Map(acceptors.map((each) => [each.configurations.acceptor, each.address])));
  await until(() => acceptors.every(({ core }) => core.membership.silentBecause?.includes('its learners') ?? true));
}

export function to(acceptor: { readonly address: string }, tuning: ChannelTuning = {}): Connection {
  const connection = connect(acceptor.address, {
    fromStatus: (received) => errorOf(received).error,
    silenceMsMax: BUSY_MS,
    ...tuning,
  });
  cleanups.push(() => {
    connection.close();
  });
  return connection;
}

export function proposer(change: Partial<Header> = {}): Header {
  const configuration = configurationId(CLUSTER, [1], 'majority');
  return { cluster: CLUSTER, configuration, role: 'proposer', id: 1, incarnation: INCARNATION, ...change };
}

export function ballot(round: number, of: Partial<Ballot> = {}): Ballot {
  return { round, proposer: 1, incarnation: INCARNATION, kind: CLASSIC, ...of };
}

export function prepare(round: number, change: Partial<Prepare> = {}): Prepare {
  const rest = { from: 0, to: undefined, purpose: 'lead', fromWatermark: false, override: false, ask: false } as const;
  return { kind: 'prepare', log: 'a', ballot: ballot(round), ...rest, ...change };
}

export function accept(round: number, first: number, values: readonly string[], change: Partial<Accept> = {}): Accept {
  const batch = Batch.of(values.map((value) => Buffer.from(value)));
  return { kind: 'accept', log: 'a', ballot: ballot(round), first, batch, watermark: 0, ...change };
}

export function callPrepare(
  connection: Connection,
  message: Prepare,
  header = proposer(),
  timeoutMs = BUSY_MS,
): Promise<PrepareResponse> {
  return connection.unary(
    Service.prepare,
    { header: writeHeader(header), prepare: writePrepare(message) },
    { timeoutMs },
  );
}

export function callAccept(
  connection: Connection,
  message: Accept,
  header = proposer(),
  timeoutMs = BUSY_MS,
): Promise<AcceptResponse> {
  return connection.unary(Service.accept, { header: writeHeader(header), accept: writeAccept(message) }, { timeoutMs });
}

export interface TestSession {
  readonly welcomes: Welcome[];
  readonly received: FromAcceptor[];
  /** The received messages, grouped by the frame in which they arrived. */
  readonly frames: FromAcceptor[][];
  readonly errors: SynodError[];
  send(...messages: ToAcceptor[]): void;
  end(): void;
}

export function openSession(connection: Connection, header = proposer()): TestSession {
  const stream = connection.bidi(raw(Service.session));
  const session: TestSession = {
    welcomes: [],
    received: [],
    frames: [],
    errors: [],
    send: (...messages) => void stream.write(encodeToAcceptor(messages)),
    end: () => {
      stream.end();
    },
  };
  stream.on('data', (bytes: Buffer) => {
    const { welcome, messages } = decodeSessionResponse(bytes);
    if (welcome !== undefined) session.welcomes.push(welcome);
    if (messages.length > 0) session.frames.push(messages);
    session.received.push(...messages);
  });
  stream.on('error', (error) => session.errors.push(connection.errorOf(error as never)));
  stream.write(encodeSessionHello(header));
  return session;
}

export interface TestFollower {
  readonly welcomes: Welcome[];
  readonly received: ToLearnerOrTip[];
  /** The newer configurations that the acceptor has sent. */
  readonly configurations: Configuration[];
  /** The journal position of each received frame that contained messages. */
  readonly positions: number[];
  /** What a real learner would store from the last frame with a position, and send when it reconnects. */
  remembered: FollowHello['remembered'];
  readonly errors: SynodError[];
  send(...messages: FromLearner[]): void;
  /** Stops reading until `resume`, as a busy learner would. */
  pause(): void;
  resume(): void;
  stop(): void;
}

/** Opens a Follow stream to an acceptor, acting as learner `id`. */
export function follow(connection: Connection, change: Partial<FollowHello> = {}, id = 1): TestFollower {
  const stream = connection.bidi(raw(Service.follow));
  const follower: TestFollower = {
    welcomes: [],
    received: [],
    configurations: [],
    positions: [],
    remembered: undefined,
    errors: [],
    send: (...messages) => void stream.write(encodeFromLearner(messages)),
    pause: () => void stream.pause(),
    resume: () => void stream.resume(),
    stop: () => {
      stream.cancel();
    },
  };
  stream.on('data', (bytes: Buffer) => {
    const { welcome, position, messages, configuration } = decodeFollowResponse(bytes);
    if (configuration !== undefined) follower.configurations.push(configuration);
    if (position >= 0) follower.remembered = { ...follower.welcomes[0]!, position };
    if (welcome !== undefined) follower.welcomes.push(welcome);
    if (messages.length > 0) follower.positions.push(position);
    follower.received.push(...messages);
  });
  stream.on('error', (error) => follower.errors.push(connection.errorOf(error as never)));
  const header: Header = { ...proposer(), role: 'learner', id, incarnation: undefined };
  stream.write(
    encodeFollowHello({
      header,
      learnerDisk: LEARNER_DISK,
      values: true,
      remembered: undefined,
      acceptor: 1,
      ...change,
    }),
  );
  return follower;
}
