/**
 * Clients that use logs, decrees and counters during the faults and record every response. Each client runs several
 * "lanes", which are loops that perform one operation at a time. Logs are replaced with new ones regularly, so that
 * each history stays small enough to check, and several clients compete for each decree.
 */
import { setMaxListeners } from 'node:events';
import { Prng } from '../support/prng.ts';
import { ClientError, connect } from '#shared/client/index.ts';
import type { Page, ProposeStream, Proposed, SynodClient } from '#shared/client/index.ts';
import { messageOf } from '#shared/base/errors.ts';
import type { CounterResult } from '#shared/machine/counters.ts';
import type { LogOp } from '../linear/models.ts';
import type { Crew } from './crew.ts';
import { pause } from './crew.ts';
import type { History, Moment, OperationKind } from './history.ts';
import { nameIn, valueOf } from './values.ts';

/** The lanes per client: those that make individual calls, and those that share one proposal stream. */
const LANES = 2;
const STREAM_LANES = 2;
/**
 * The operation timeout is longer than a leader change but shorter than most faults, so that some outcomes stay
 * unknown.
 */
const TIMEOUT_MS = 3_000;
const ATTEMPT_MS = 1_000;
/** The number of logs that are written at the same time. Each is replaced after PROPOSALS_PER_LOG proposals. */
const LOGS = 4;
/**
 * How many of the logs get only FAST proposals, which keeps them open for the fast path. The others get a mix of FAST
 * and leader-based proposals.
 */
const FAST_LOGS = 1;
const PROPOSALS_PER_LOG = 400;
/** The number of proposals for one decree before clients move on to the next. */
const ASKS_PER_DECREE = 6;
/** Operations on one counter before the next one begins. */
const COUNTS_PER_COUNTER = 100;
/** The number of operations on one short-lived log before clients move on to the next. */
const USES_PER_REMOVED_LOG = 12;
/** A read starts at most this many slots below the highest acknowledged one. */
const READ_BACK_SLOTS = 30;
/** The relative frequency of each kind of operation. */
const SHARES: readonly (readonly [OperationKind, number])[] = [
  ['propose', 50],
  ['fast', 10],
  ['read', 20],
  ['end', 6],
  ['decide', 9],
  ['look', 5],
  ['count', 10],
  ['remove', 5],
];

export interface WorkloadOptions {
  readonly crew: Crew;
  readonly history: History;
  readonly clients: number;
  /** Target operations per second, for all lanes together. */
  readonly rate: number;
  readonly seed: number;
  /** Milliseconds since the run began. */
  readonly now: () => number;
}

interface CurrentLog {
  name: string;
  readonly isFast: boolean;
  proposals: number;
  /** The greatest slot that was acknowledged. */
  top: number;
}

export class Workload {
  readonly #options: WorkloadOptions;
  readonly #clients: SynodClient[] = [];
  readonly #stop = new AbortController();
  readonly #logs: CurrentLog[];
  readonly #lanes: Promise<void>[];
  readonly #pauseMs: number;
  #made = 0;
  #values = 0;
  #asks = 0;
  #counts = 0;
  #uses = 0;
  #leader: number | undefined;
  #failure: unknown;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    const { crew, clients, rate } = options;
    // Every lane listens on this signal, which would exceed Node's default listener limit.
    setMaxListeners(0, this.#stop.signal);
    this.#pauseMs = (1_000 * clients * (LANES + STREAM_LANES)) / rate;
    this.#logs = Array.from({ length: LOGS }, (_, at) => this.#newLog(at < FAST_LOGS));
    for (let at = 0; at < clients; at++) {
      const turned = (addresses: string[]): string[] => [...addresses.slice(at), ...addresses.slice(0, at)];
      this.#clients.push(
        connect({
          cluster: crew.cluster.id,
          tls: crew.cluster.tls,
          timeoutMs: TIMEOUT_MS,
          attemptMs: ATTEMPT_MS,
          proposers: turned(crew.cluster.addresses('proposer')),
          learners: turned(crew.cluster.addresses('learner')),
        }),
      );
    }
    this.#lanes = this.#clients.flatMap((client, at) => [
      ...Array.from({ length: LANES }, (_, lane) => this.#lane(client, at, lane)),
      this.#streamLanes(client, at),
    ]);
    for (const lane of this.#lanes) lane.catch((error: unknown) => (this.#failure ??= error));
  }

  /** The proposer that the newest answer named as leader. */
  get leader(): number | undefined {
    return this.#leader;
  }

  /** Throws if the workload itself has failed with an unexpected error, which invalidates the run. */
  check(): void {
    if (this.#failure !== undefined)
      throw this.#failure instanceof Error ? this.#failure : new Error(messageOf(this.#failure));
  }

  /** Stops the lanes after their current operations, and closes the clients. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#lanes).finally(() => {
      for (const client of this.#clients) client.close();
    });
  }

  /** Proposes and records one value of the given size, in a log reserved for large values. */
  async proposeLarge(bytes: number): Promise<void> {
    const [client] = this.#clients;
    if (client === undefined) return;
    await this.#propose(0, 'propose', 'chaos-large', bytes, (log, value) => client.propose(log, value));
  }

  #newLog(isFast: boolean): CurrentLog {
    return { name: `chaos-${++this.#made}`, isFast, proposals: 0, top: -1 };
  }

  async #lane(client: SynodClient, at: number, lane: number): Promise<void> {
    const random = new Prng(this.#options.seed * 1_000 + at * 10 + lane);
    while (!this.#stop.signal.aborted) {
      await pause(2 * this.#pauseMs * random.next(), this.#stop.signal);
      const current = random.pick(this.#logs);
      switch (drawn(random)) {
        case 'read':
          await this.#read(client, at, current, random);
          break;
        case 'end':
          await this.#end(client, at, current.name);
          break;
        case 'decide':
          await this.#decide(client, at, random);
          break;
        case 'look':
          await this.#look(client, at, this.#decreeName(this.#asks - random.below(ASKS_PER_DECREE)));
          break;
        case 'count':
          await this.#count(client, at, random);
          break;
        case 'remove':
          await this.#remove(client, at, random);
          break;
        case 'fast':
          await this.#proposeFast(client, at, current, random);
          break;
        default:
          if (current.isFast) await this.#proposeFast(client, at, current, random);
          else await this.#proposeIn(current, at, 'propose', random, (log, value) => client.propose(log, value));
      }
    }
  }

  async #proposeFast(client: SynodClient, at: number, current: CurrentLog, random: Prng): Promise<void> {
    const send = (log: string, value: Uint8Array): Promise<Proposed> =>
      client.propose(log, value, { protocol: 'fast' });
    await this.#proposeIn(current, at, 'fast', random, send);
  }

  /** Runs the lanes that share a proposal stream. The stream is replaced when the log changes or a proposal fails. */
  async #streamLanes(client: SynodClient, at: number): Promise<void> {
    let stream: { readonly log: string; readonly of: ProposeStream } | undefined;
    const lane = async (_: unknown, number: number): Promise<void> => {
      const random = new Prng(this.#options.seed * 1_000 + at * 10 + 5 + number);
      while (!this.#stop.signal.aborted) {
        await pause(2 * this.#pauseMs * random.next(), this.#stop.signal);
        const current = this.#logs[FAST_LOGS + (at % (LOGS - FAST_LOGS))] as CurrentLog;
        if (stream?.log !== current.name) {
          void stream?.of.finish().catch(() => undefined);
          stream = { log: current.name, of: client.proposeStream(current.name, { timeoutMs: TIMEOUT_MS }) };
        }
        const mine = stream;
        const isOk = await this.#proposeIn(current, at, 'stream', random, (_log, value) => mine.of.propose(value));
        if (isOk || stream !== mine) continue;
        mine.of.close();
        stream = undefined;
      }
    };
    await Promise.all(Array.from({ length: STREAM_LANES }, lane)).finally(() => stream?.of.close());
  }

  async #proposeIn(
    current: CurrentLog,
    client: number,
    kind: OperationKind,
    random: Prng,
    send: (log: string, value: Uint8Array) => Promise<{ readonly slot: number } & Partial<Proposed>>,
  ): Promise<boolean> {
    if (++current.proposals === PROPOSALS_PER_LOG)
      this.#logs[this.#logs.indexOf(current)] = this.#newLog(current.isFast);
    // Most values are small; 2% are so large that a few of them fill a message.
    const bytes = random.chance(0.02) ? 20_000 + random.below(80_000) : random.below(300);
    const slot = await this.#propose(client, kind, current.name, bytes, send);
    current.top = Math.max(current.top, slot ?? -1);
    return slot !== undefined;
  }

  async #propose(
    client: number,
    kind: OperationKind,
    log: string,
    bytes: number,
    send: (log: string, value: Uint8Array) => Promise<{ readonly slot: number } & Partial<Proposed>>,
  ): Promise<number | undefined> {
    const { operations, refused } = this.#options.history.log(log);
    const { name, value } = valueOf(++this.#values, bytes);
    let slot: number | undefined;
    const append = (): LogOp => ({ kind: 'append', value: name, slot });
    const moment = await this.#timed(client, kind, async () => {
      const answer = await send(log, value);
      slot = answer.slot;
      return answer.leader;
    });
    if (moment.outcome === 'none') refused.push({ value: name, message: moment.message });
    else operations.push({ ...times(moment), op: append() });
    return slot;
  }

  async #read(client: SynodClient, at: number, current: CurrentLog, random: Prng): Promise<void> {
    const log = current.name;
    const from = Math.max(0, current.top - random.below(READ_BACK_SLOTS));
    const to = random.chance(0.3) ? from + 1 + random.below(READ_BACK_SLOTS) : undefined;
    let page: Page | 'unknown log' | undefined;
    const moment = await this.#timed(at, 'read', async () => {
      page = await client.read(log, to === undefined ? { from } : { from, to }).catch(unknownLog);
      return undefined;
    });
    if (page === undefined) return;
    this.#options.history.log(log).operations.push({ ...times(moment), op: readOp(page, from, to) });
  }

  async #end(client: SynodClient, at: number, log: string): Promise<void> {
    let end: number | undefined;
    const moment = await this.#timed(at, 'end', async () => {
      ({ end } = await client.end(log));
      return undefined;
    });
    if (end === undefined) return;
    this.#options.history.log(log).operations.push({ ...times(moment), op: { kind: 'end', end } });
  }

  /** Proposes a value for the current decree, using FAST or BASIC at random so that both protocols compete. */
  async #decide(client: SynodClient, at: number, random: Prng): Promise<void> {
    const log = this.#decreeName(this.#asks++);
    const { operations, refused, wrongOwners } = this.#options.history.decree(log);
    const { name, value } = valueOf(++this.#values, 10);
    let chosen: string | undefined;
    const moment = await this.#timed(at, 'decide', async () => {
      const answer = await client.decide(log, value, { protocol: random.chance(0.6) ? 'fast' : 'basic' });
      chosen = nameIn(answer.value);
      if (answer.own !== (chosen === name))
        wrongOwners.push(
          `the answer to ${name} is ${chosen}, and says that this is ${answer.own ? '' : 'not '}its own`,
        );
      return undefined;
    });
    if (moment.outcome === 'none') refused.push({ value: name, message: moment.message });
    else operations.push({ ...times(moment), op: { kind: 'decide', value: name, chosen } });
  }

  async #look(client: SynodClient, at: number, log: string): Promise<void> {
    let page: Page | 'unknown log' | undefined;
    const moment = await this.#timed(at, 'look', async () => {
      page = await client.read(log, { from: 0 }).catch(unknownLog);
      return undefined;
    });
    if (page === undefined) return;
    const first = page === 'unknown log' ? undefined : page.entries[0];
    const chosen = first === undefined ? undefined : nameIn(first.value);
    this.#options.history.decree(log).operations.push({ ...times(moment), op: { kind: 'look', chosen } });
  }

  /** Adds to a counter of the state machine, or reads it. */
  async #count(client: SynodClient, at: number, random: Prng): Promise<void> {
    const name = `chaos-${Math.floor(this.#counts++ / COUNTS_PER_COUNTER)}`;
    const by = random.chance(0.7) ? 1 + random.below(5) : 0;
    let value: number | undefined;
    const moment = await this.#timed(at, 'count', async () => {
      const answer =
        by === 0
          ? await client.ask('counters', JSON.stringify({ get: name }))
          : (await client.execute('counters', JSON.stringify({ add: name, by }))).result;
      ({ value } = JSON.parse(Buffer.from(answer).toString()) as CounterResult);
      return undefined;
    });
    const operations = this.#options.history.counter(name);
    if (by === 0 && value !== undefined) operations.push({ ...times(moment), op: { kind: 'get', value } });
    if (by > 0 && moment.outcome !== 'none') operations.push({ ...times(moment), op: { kind: 'add', by, value } });
  }

  /** Performs one operation on a short-lived log: proposes to it, limits its retention, or ends it. */
  async #remove(client: SynodClient, at: number, random: Prng): Promise<void> {
    const log = `removed-${Math.floor(this.#uses++ / USES_PER_REMOVED_LOG)}`;
    const history = this.#options.history.removedLog(log);
    const kind = random.next();
    const calledMs = this.#options.now();
    await this.#timed(at, 'remove', async () => {
      if (kind < 0.2) {
        // If the log does not exist yet, this ends nothing, and a later proposal creates it.
        const answer = await client.execute('retention', JSON.stringify({ end: log })).catch(unknownLog);
        if (answer !== 'unknown log') history.overMs = Math.min(history.overMs, this.#options.now());
      } else if (kind < 0.3) await client.execute('retention', JSON.stringify({ keep: log, slots: 2 }));
      else {
        const protocol = random.pick(['fast', 'multi'] as const);
        const answer = await client.propose(log, valueOf(++this.#values, 10).value, { protocol }).catch(unknownLog);
        if (answer !== 'unknown log') history.chosenMs.push(calledMs);
      }
      return undefined;
    });
  }

  #decreeName(ask: number): string {
    return `decree-${Math.floor(Math.max(0, ask) / ASKS_PER_DECREE) + 1}`;
  }

  /**
   * Performs one operation, adds it to the timeline, and returns its outcome. Any error other than a ClientError ends
   * the run.
   */
  async #timed(
    client: number,
    kind: OperationKind,
    call: () => Promise<number | undefined>,
  ): Promise<Moment & { readonly message: string }> {
    const { now, history } = this.#options;
    const calledMs = now();
    let leader: number | undefined;
    let outcome: Moment['outcome'] = 'ok';
    let message = '';
    try {
      leader = await call();
      this.#leader = leader ?? this.#leader;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      ({ outcome, message } = error);
      if (!EXPECTED.has(error.code)) history.oddities.push(`${kind}: ${error.code}: ${message}`);
    }
    const moment: Moment = { client, kind, calledMs, returnedMs: now(), outcome, leader };
    history.add(moment);
    return { ...moment, message };
  }
}

/** The error codes that injected faults can cause. Any other indicates a bug in Synod or in this workload. */
const EXPECTED: ReadonlySet<string> = new Set([
  ...['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'RESOURCE_EXHAUSTED', 'ABORTED'],
  // A proposal is cancelled when its stream is closed because another lane's proposal failed.
  'CANCELLED',
]);

function drawn(random: Prng): OperationKind {
  let left = random.below(SHARES.reduce((sum, [, share]) => sum + share, 0));
  for (const [kind, share] of SHARES) if ((left -= share) < 0) return kind;
  return 'propose';
}

/**
 * Returns an operation's times for the checker. An operation with an unknown outcome counts as never having returned.
 */
function times({ calledMs, returnedMs, outcome }: Moment) {
  return { calledMs, returnedMs: outcome === 'ok' ? returnedMs : undefined };
}

/** Turns NOT_FOUND into a regular result, because a log does not exist until its first proposal. */
function unknownLog(error: unknown): 'unknown log' {
  if (error instanceof ClientError && error.code === 'NOT_FOUND') return 'unknown log';
  throw error;
}

/**
 * Converts a page into a read for the checker. `end` is set only if the read reached the end of the log, because only
 * then does it promise that nothing acknowledged lies above.
 */
export function readOp(page: Page | 'unknown log', from: number, to: number | undefined): LogOp {
  if (page === 'unknown log') return { kind: 'read', from: 0, next: 0, end: 0, entries: [] };
  const { entries, next, applied } = page;
  return {
    kind: 'read',
    from,
    next,
    end: to === undefined || applied < to ? applied : undefined,
    entries: entries.map(({ slot, value }) => ({ slot, value: nameIn(value) })),
  };
}
