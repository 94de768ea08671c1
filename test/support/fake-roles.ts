/**
 * A fake proposer and learner for tests of the client. They share one in-memory log, serve real gRPC on free ports, and
 * have injectable faults.
 */
import { Metadata, Server, ServerCredentials, status as Status } from '@grpc/grpc-js';
import type { ServerDuplexStream, ServerUnaryCall, ServerWritableStream, sendUnaryData } from '@grpc/grpc-js';
import { ANY_SESSION } from '#shared/client/leader-search.ts';
import { idOfClient } from '#shared/client/proposal-id.ts';
import type { Outcome } from '#shared/base/errors.ts';
import type { Reason } from '#shared/base/reasons.ts';
import type { LearnedEntry } from '#shared/wire/gen/synod/v1/learner.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type {
  AcceptorServiceLogsResponse,
  AcceptorServiceStatusResponse,
} from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type {
  EndRequest,
  EndResponse,
  ForgetLearnerRequest,
  ForgetLearnerResponse,
  ReadRequest,
  ReadResponse,
  SubscribeRequest,
  SubscribeResponse,
} from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Progress } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type {
  MoveLeaderRequest,
  MoveLeaderResponse,
  OpenSessionRequest,
  OpenSessionResponse,
  ProposeRequest,
  ProposeResponse,
  ProposeStreamRequest,
  ProposeStreamResponse,
  ProposeWithProgressRequest,
  ProposeWithProgressResponse,
} from '#shared/wire/gen/synod/v1/proposer_service.ts';

export const BALLOT = { round: 3, proposer: 1, incarnation: Buffer.alloc(8, 0xab), kind: 2 } as const;
export const BALLOT_TEXT = '3.p1.abababab';

/** The state that all fake members share: the log's values, and the slot at which each proposal took effect. */
export class FakeLog {
  readonly values: Uint8Array[] = [];
  /** The first slot that is still available. Earlier slots count as trimmed. */
  first = 0;
  /** The kind reported for every entry: 3 is a proposal, and 2 opens a session. */
  kind: 2 | 3 = 3;
  readonly #slots = new Map<string, number>();
  /** Set to false to inject a bug: a retried proposal is applied again. */
  deduplicates = true;
  window = 1_024;
  sessions = 0;
  /** Expired sessions. Proposals in these sessions are refused. */
  readonly expired = new Set<number>();
  /** The gRPC status with which a stream refuses a proposal. 9 is FAILED_PRECONDITION. */
  refusalCode = 9;
  /** If true, all sessions expire when a stream breaks. */
  expireOnBreak = false;
  /** If true, every proposal on a stream is refused, regardless of its session. */
  refusesStreams = false;
  /** If set, the first refusal on a stream covers this many proposals and turns `refusesStreams` off. */
  refusedOnce: number | undefined;
  /** The open session of each client. A client that opens a session again gets the same one. */
  readonly #open = new Map<string, number>();

  open(client: Uint8Array): number {
    const id = Buffer.from(client).toString('hex');
    const session = this.#open.get(id) ?? ++this.sessions;
    this.#open.set(id, session);
    return session;
  }

  expire(client: Uint8Array, session: number): void {
    const id = Buffer.from(client).toString('hex');
    if (this.#open.get(id) === session) this.#open.delete(id);
  }

  apply(client: Uint8Array, session: number, sequence: number, value: Uint8Array): number {
    const id = `${Buffer.from(client).toString('hex')}/${session}/${sequence}`;
    const known = this.#slots.get(id);
    if (known !== undefined && this.deduplicates) return known;
    const slot = this.values.length;
    this.values.push(Buffer.from(value));
    this.#slots.set(id, slot);
    return slot;
  }

  texts(): string[] {
    return this.values.map((value) => Buffer.from(value).toString());
  }
}

export interface Fault {
  readonly code: number;
  readonly outcome: Outcome;
  readonly reason?: Reason;
  readonly message?: string;
  /** If true, the value is chosen even though the call fails. */
  readonly afterwards?: boolean;
  readonly leader?: string;
}

export interface Fake {
  readonly address: string;
  stop(): void;
}

export interface FakeProposer extends Fake {
  readonly requests: ProposeRequest[];
  readonly streamed: ProposeStreamRequest[];
  /** The number of streams that only asked for the leader. These are not recorded in `streamed`. */
  questions: number;
  /**
   * Whether the fake answers a query for the leader. Default false: every fake claims to lead, so on a busy machine an
   * answer could make the client switch proposers.
   */
  answersQuestions: boolean;
  /** A queue of faults. Each request fails with the next one, until the queue is empty. */
  readonly faults: Fault[];
  /** Faults by log name. Every call for such a log fails. */
  readonly faultsOfLogs: Map<string, Fault>;
  /** While true, the fake does not respond. */
  silent: boolean;
  /** The host:port that the fake reports for the leader. Empty means the fake itself. */
  leaderAddress: string;
  /** The proposer id that the fake reports for the leader. */
  leader: number;
  /** Break a stream once it has received this many proposals, without responding to the last message. */
  breakStreamAfter: number;
  /**
   * While this is set, each request to open a session adds a function here and waits. Calling the function responds.
   */
  heldOpenings: (() => void)[] | undefined;
  /** Calls that asked for progress while `silent` was set. Calling an entry reports progress and ends that call. */
  readonly heldProgress: (() => void)[];
  /** Ends the open streams with this status. */
  breakStreams(fault: Fault): void;
}

export async function fakeProposer(log: FakeLog, leader = 1): Promise<FakeProposer> {
  const server = new Server();
  const streams: ServerDuplexStream<ProposeStreamRequest, ProposeStreamResponse>[] = [];
  const fake = {
    address: '',
    requests: [] as ProposeRequest[],
    streamed: [] as ProposeStreamRequest[],
    questions: 0,
    answersQuestions: false,
    faults: [] as Fault[],
    faultsOfLogs: new Map<string, Fault>(),
    silent: false,
    breakStreamAfter: Infinity,
    heldOpenings: undefined as (() => void)[] | undefined,
    heldProgress: [] as (() => void)[],
    breakStreams: (fault: Fault) => {
      for (const stream of streams.splice(0)) stream.emit('error', statusOf(fault));
    },
    leaderAddress: '',
    leader,
    stop: () => server.forceShutdown(),
  };
  const { propose, proposeWithProgress, openSession, proposeStream, moveLeader } = ProposerServiceService;
  server.addService(
    { propose, proposeWithProgress, openSession, proposeStream, moveLeader },
    {
      propose: (
        { request }: ServerUnaryCall<ProposeRequest, ProposeResponse>,
        answer: sendUnaryData<ProposeResponse>,
      ) => {
        fake.requests.push(request);
        if (fake.silent) return;
        const fault = fake.faultsOfLogs.get(request.log) ?? fake.faults.shift();
        const apply = (): number => log.apply(request.client, request.session, request.sequence, request.payload);
        if (fault !== undefined) {
          if (fault.code === 9) log.expire(request.client, request.session);
          if (fault.afterwards === true) apply();
          answer(statusOf(fault));
          return;
        }
        const { log: name, client, session, sequence } = request;
        const base = {
          log: name,
          slot: apply(),
          ballot: BALLOT,
          leader,
          own: true,
          client: shown(client),
          session,
          sequence,
        };
        const way = request.protocol === 3 ? ({ path: 1, rounds: 1 } as const) : ({ path: 0, rounds: 0 } as const);
        const { leaderAddress } = fake;
        answer(null, { ...base, ...way, payload: request.decree ? request.payload : Buffer.alloc(0), leaderAddress });
      },
      proposeWithProgress: (stream: ServerWritableStream<ProposeWithProgressRequest, ProposeWithProgressResponse>) => {
        const { propose: request } = stream.request;
        if (request === undefined) throw new Error('nothing is proposed');
        if (fake.silent) {
          fake.heldProgress.push(() => {
            stream.write({ progress: progressEvents(0), answer: undefined });
            stream.end();
          });
          return;
        }
        const { log: name, client, session, sequence, payload } = request;
        const slot = log.apply(client, session, sequence, payload);
        // Include a kind of progress that only a future version would know.
        const later = { sequence: 0, kind: 9 as never, member: 0, ballot: undefined, slot: undefined };
        stream.write({ progress: [...progressEvents(0), later], answer: undefined });
        const answer = { log: name, slot, ballot: BALLOT, leader, payload: Buffer.alloc(0), own: true };
        stream.write({
          progress: [],
          answer: { ...answer, client: shown(client), session, sequence, path: 0, rounds: 0, leaderAddress: '' },
        });
        stream.end();
      },
      openSession: (
        { request }: ServerUnaryCall<OpenSessionRequest, OpenSessionResponse>,
        answer: sendUnaryData<OpenSessionResponse>,
      ) => {
        const open = (): void => {
          answer(null, { client: request.client, session: log.open(request.client), window: log.window });
        };
        if (fake.heldOpenings === undefined) open();
        else fake.heldOpenings.push(open);
      },
      moveLeader: (
        { request }: ServerUnaryCall<MoveLeaderRequest, MoveLeaderResponse>,
        answer: sendUnaryData<MoveLeaderResponse>,
      ) => {
        const fault = fake.faults.shift();
        if (fault !== undefined) answer(statusOf(fault));
        else answer(null, { from: 1, leader: request.to, ballot: BALLOT });
      },
      proposeStream: (stream: ServerDuplexStream<ProposeStreamRequest, ProposeStreamResponse>) => {
        let client: Uint8Array = Buffer.alloc(0);
        let session = 0;
        let seen = 0;
        streams.push(stream);
        stream.on('error', () => {});
        stream.on('end', () => stream.end());
        stream.on('data', (message: ProposeStreamRequest) => {
          const { hello } = message;
          const isQuestion = hello?.session === ANY_SESSION;
          if (isQuestion) fake.questions++;
          else fake.streamed.push(message);
          if (fake.silent || (isQuestion && !fake.answersQuestions)) return;
          if (hello !== undefined) {
            client = hello.client;
            session = hello.session ?? log.open(client);
            const welcome = {
              client,
              session,
              window: log.window,
              leader: fake.leader,
              leaderAddress: fake.leaderAddress,
            };
            stream.write({ welcome, chosen: [], refused: [], progress: [] });
          }
          if (log.expired.has(session) || log.refusesStreams) {
            const refused = message.proposals.map(({ firstSequence, payloads, retry }) => ({
              firstSequence,
              count: log.refusedOnce ?? payloads.length,
              code: log.refusalCode,
              message: 'the session expired',
              leader: '',
              outcome: retry ? (2 as const) : (1 as const),
            }));
            if (refused.length > 0 && log.refusedOnce !== undefined) log.refusesStreams = false;
            if (refused.length > 0) stream.write({ welcome: undefined, chosen: [], refused, progress: [] });
            return;
          }
          const chosen = message.proposals.flatMap(({ firstSequence, payloads }) =>
            payloads.map((payload, at) => {
              const slot = log.apply(client, session, firstSequence + at, payload);
              seen++;
              const { leader: now } = fake;
              return { firstSequence: firstSequence + at, count: 1, firstSlot: slot, ballot: BALLOT, leader: now };
            }),
          );
          if (seen >= fake.breakStreamAfter) {
            fake.breakStreamAfter = Infinity;
            if (log.expireOnBreak) log.expired.add(session);
            stream.emit('error', statusOf({ code: 14, outcome: 'unknown' }));
          } else if (chosen.length > 0)
            stream.write({ welcome: undefined, chosen, refused: [], progress: progressOf(message) });
        });
      },
    },
  );
  fake.address = await bind(server);
  return fake;
}

export interface FakeLearner extends Fake {
  /** Subscriptions fail with UNAVAILABLE after this many entries. */
  breakAfter: number;
  /**
   * The number of subscriptions that are accepted and then fail before any entry, without an outcome, as if the
   * connection had closed.
   */
  silentBreaks: number;
  /**
   * The cluster id sent in a subscription's headers. Subscriptions for another cluster are refused. If empty, no id is
   * sent.
   */
  cluster: string;
  readonly subscribed: SubscribeRequest[];
  readonly reads: ReadRequest[];
  readonly forgets: ForgetLearnerRequest[];
  /** The acceptors that a request to forget a learner reports as not reached. */
  readonly missing: number[];
  /**
   * While true, requests to forget a learner fail at once as if they had timed out: DEADLINE_EXCEEDED, without an
   * outcome.
   */
  timesOut: boolean;
}

export async function fakeLearner(log: FakeLog): Promise<FakeLearner> {
  const server = new Server();
  const fake = {
    address: '',
    breakAfter: Infinity,
    silentBreaks: 0,
    cluster: '',
    subscribed: [] as SubscribeRequest[],
    reads: [] as ReadRequest[],
    forgets: [] as ForgetLearnerRequest[],
    missing: [] as number[],
    timesOut: false,
    stop: () => server.forceShutdown(),
  };
  const { read, subscribe, end, forgetLearner } = LearnerServiceService;
  const entry = (slot: number): LearnedEntry => ({
    slot,
    kind: log.kind,
    client: Buffer.alloc(16, 7),
    session: 1,
    sequence: slot + 1,
    payload: log.values[slot]!,
    ballot: BALLOT,
    effect: 1,
  });
  server.addService(
    { read, subscribe, end, forgetLearner },
    {
      forgetLearner: (
        { request }: ServerUnaryCall<ForgetLearnerRequest, ForgetLearnerResponse>,
        answer: sendUnaryData<ForgetLearnerResponse>,
      ) => {
        fake.forgets.push(request);
        if (fake.timesOut) answer({ code: Status.DEADLINE_EXCEEDED });
        else
          answer(null, {
            learnerDisk: request.learnerDisk,
            acceptors: [1, 2, 3],
            missing: fake.missing,
            lost: [],
            freed: [],
            keptBecause: '',
          });
      },
      read: ({ request }: ServerUnaryCall<ReadRequest, ReadResponse>, answer: sendUnaryData<ReadResponse>) => {
        fake.reads.push(request);
        if (request.from > 0 && request.from < log.first) {
          answer(statusOf({ code: 11, outcome: 'none' }));
          return;
        }
        const from = Math.max(log.first, request.from);
        const to = Math.min(log.values.length, from + (request.limit === 0 ? 1_000 : request.limit));
        const entries = Array.from({ length: Math.max(0, to - from) }, (_, at) => entry(from + at));
        answer(null, { entries, next: to, applied: log.values.length, first: log.first });
      },
      end: (_call: ServerUnaryCall<EndRequest, EndResponse>, answer: sendUnaryData<EndResponse>) => {
        answer(null, { end: log.values.length, applied: log.values.length });
      },
      subscribe: (stream: ServerWritableStream<SubscribeRequest, SubscribeResponse>) => {
        fake.subscribed.push(stream.request);
        stream.on('error', () => {});
        if (fake.silentBreaks > 0) {
          fake.silentBreaks--;
          stream.sendMetadata(new Metadata());
          stream.emit('error', { code: Status.UNAVAILABLE });
          return;
        }
        if (fake.cluster !== '') {
          const headers = new Metadata();
          headers.set('synod-cluster', fake.cluster);
          stream.sendMetadata(headers);
          if (![fake.cluster, ''].includes(stream.request.header?.cluster ?? '')) {
            const message = `the message is for cluster "${stream.request.header?.cluster ?? ''}", and this is "${fake.cluster}"`;
            stream.emit('error', statusOf({ code: 9, outcome: 'none', message, reason: 'other-cluster' }));
            return;
          }
        }
        for (let slot = stream.request.from, sent = 0; slot < log.values.length; slot++, sent++) {
          if (sent >= fake.breakAfter) {
            fake.breakAfter = Infinity;
            stream.emit('error', statusOf({ code: 14, outcome: 'none' }));
            return;
          }
          stream.write({ entries: [entry(slot)], next: slot + 1 });
        }
      },
    },
  );
  fake.address = await bind(server);
  return fake;
}

/** For each proposal that asks for progress, reports that acceptor 1 has promised and accepted it. */
function progressOf({ proposals }: ProposeStreamRequest): Progress[] {
  return proposals.flatMap(({ firstSequence, payloads, progress }) =>
    progress ? payloads.flatMap((_, at) => progressEvents(firstSequence + at)) : [],
  );
}

function progressEvents(sequence: number): Progress[] {
  return ([2, 3] as const).map((kind) => ({
    sequence,
    kind,
    member: 1,
    ballot: BALLOT,
    slot: kind === 3 ? 0 : undefined,
  }));
}

/** Starts a fake acceptor that only reports its status, with the given state of its journal. */
export async function fakeAcceptor(
  keptBecause: string,
  room: { readonly bytes: number; readonly hasRoom: boolean } = { bytes: 1, hasRoom: true },
  more: Partial<AcceptorServiceStatusResponse> = {},
): Promise<Fake> {
  const server = new Server();
  const { status, logs } = AcceptorServiceService;
  const journal = { first: 0, synced: 9, bytesMax: 2, keptBecause, refusedLogs: [], holders: 0, learners: 0, ...room };
  server.addService(
    { status, logs },
    {
      status: (_call: unknown, answer: sendUnaryData<AcceptorServiceStatusResponse>) => {
        const said = { process: undefined, introduction: undefined, speaks: true, silentBecause: '', journal, logs: 0 };
        answer(null, {
          ...said,
          queues: [],
          links: [],
          header: undefined,
          activity: undefined,
          members: undefined,
          zones: [],
          ...more,
        });
      },
      logs: (_call: unknown, answer: sendUnaryData<AcceptorServiceLogsResponse>) => {
        answer(null, { logs: [], more: false, total: 0, totalMax: 0 });
      },
    },
  );
  return { address: await bind(server), stop: () => server.forceShutdown() };
}

function statusOf({
  code,
  outcome,
  reason,
  message,
  leader,
}: Fault): Error & { code: number; details: string; metadata: Metadata } {
  const metadata = new Metadata();
  metadata.set('synod-outcome', outcome);
  if (reason !== undefined) metadata.set('synod-reason', reason);
  if (leader !== undefined) metadata.set('synod-leader', leader);
  return Object.assign(new Error('planted'), { code, details: message ?? 'planted', metadata });
}

function bind(server: Server): Promise<string> {
  return new Promise((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(`127.0.0.1:${port}`);
      else reject(error);
    });
  });
}

let deadAddresses = 0;

/**
 * Returns an address with no listener, different from the previous one. The port is too low to be assigned to a server
 * that asks for a free port.
 */
export function deadAddress(): string {
  return `127.0.0.1:${2 + (deadAddresses++ % 5)}`;
}

function shown(client: Uint8Array): Buffer {
  return Buffer.from(idOfClient(client), 'hex');
}

/** Returns the limits for `callMember` of a call that is safe to retry. */
export function limitsOf(leftMs: number, attemptMs: number) {
  const deadline = { leftMs, signal: undefined, text: `${leftMs} ms (timeoutMs)` };
  return { deadline, attemptMs, failFast: false, effect: 'repeatable' } as const;
}
