/**
 * A simulated client. It retries with the same ids through any proposer, sometimes through two at once, and reports
 * every answer to the oracle.
 */
import { decodeEntry, encodeEntry } from '#shared/machine/entry.ts';
import { MACHINE_LOG_PREFIX, sessionOpening } from '#shared/machine/machines.ts';
import type { Prng } from '../support/prng.ts';
import { RefusedError } from '../../services/proposer/propose.ts';
import { PROTOCOLS } from '#shared/wire/codec/client.ts';
import type { ProposeRequest, ProposeResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { MemoryCall } from '../support/calls.ts';
import { hex, type World } from './node.ts';
import { ORDERED_LOG } from './requests/plan.ts';
import { LEARNER_HEADER } from './proposer.ts';
import type { SimProposer } from './proposer.ts';

interface Operation {
  readonly log: string;
  readonly entry: Uint8Array;
  readonly protocol: 'basic' | 'multi' | 'fast';
  readonly isDecree: boolean;
  /** The session's number, or −1 if this operation opens a session. */
  readonly session: number;
  readonly client: string;
  readonly sequence: number;
  readonly done: Done;
  /** True once an attempt may have taken effect. */
  maySucceed: boolean;
  isDone: boolean;
  tries: number;
  sends: number;
  readonly begunAt: number;
  sentAt: number;
}

type Chosen = Pick<ProposeResponse, 'slot' | 'payload' | 'own'>;

/**
 * Called once per operation. `slot` is undefined if the client abandoned it. `maySucceed` means that it may have taken
 * effect, or may still do so.
 */
export type Done = (slot: number | undefined, maySucceed: boolean) => void;

/** The process in which a client runs. */
export interface ClientHost {
  /** The host's name on the simulated network. */
  readonly name: string;
  /** Runs the callback as soon as the process is not stalled, and never after it has ended. */
  readonly awake: (run: () => void) => void;
  readonly onSession: (client: string) => void;
}

/** The default host: a separate process that never stalls or crashes. */
const ALONE: ClientHost = {
  name: 'client',
  awake: (run) => {
    run();
  },
  onSession: () => undefined,
};

interface Waiting {
  readonly payload: Uint8Array;
  readonly done: Done;
}

interface SessionState {
  /**
   * The client id, unique to this session. If a new session reused an id, its sequence numbers would start over and
   * could be mistaken for retries.
   */
  readonly client: string;
  session: number | undefined;
  isOpening: boolean;
  next: number;
  readonly answered: Set<number>;
  acknowledged: number;
}

/** Maximum number of concurrent operations of one client in one log. */
const IN_FLIGHT = 6;

export class SimClient {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #id: string;
  readonly #protocol: 'multi' | 'fast';
  /** Random stream for the client ids of sessions. */
  readonly #ids: Prng;
  /** True if another client uses the same random stream and therefore the same ids, as after a process fork. */
  readonly #isTwin: boolean;
  readonly #host: ClientHost;
  readonly #sessions = new Map<string, SessionState>();
  /** Proposals, by log, that wait for a session to open or for fewer operations in flight. */
  readonly #waiting = new Map<string, Waiting[]>();
  readonly #inFlight = new Map<string, number>();
  #begun = 0;
  #done = 0;

  /**
   * `protocol` is used for the client's proposals and for opening its sessions. Clients that are given the same `idsOf`
   * generate the same session ids.
   */
  constructor(world: World, name: string, protocol: 'multi' | 'fast' = 'multi', idsOf?: string, host = ALONE) {
    this.#world = world;
    this.#protocol = protocol;
    this.#host = host;
    this.#prng = world.stream(name);
    this.#isTwin = idsOf !== undefined;
    this.#ids = idsOf === undefined ? this.#prng : world.stream(idsOf);
    this.#id = hex(this.#prng, 32);
  }

  get isDone(): boolean {
    return this.#begun === this.#done;
  }

  get progress(): string {
    return `a client has ${this.#done} of ${this.#begun} operations answered`;
  }

  decree(log: string, payload: string, protocol: 'basic' | 'fast' = 'basic'): void {
    this.#begun++;
    const entry = encodeEntry({ kind: 'decree', client: this.#id, payload: Buffer.from(payload) });
    const done = (): void => {
      this.#done++;
    };
    this.#run(log, entry, protocol, this.#id, 0, 0, done);
  }

  propose(log: string, payload: string | Uint8Array, done: Done = () => undefined): void {
    this.#begun++;
    const waiting = this.#waiting.get(log) ?? [];
    this.#waiting.set(log, waiting);
    waiting.push({ payload: Buffer.from(payload), done });
    this.#next(log);
  }

  /** Sends waiting proposals up to the in-flight limit, after opening a session if there is none. */
  #next(log: string): void {
    const waiting = this.#waiting.get(log) ?? [];
    while (waiting.length > 0 && (this.#inFlight.get(log) ?? 0) < IN_FLIGHT) {
      let state = this.#sessions.get(log);
      if (state === undefined)
        this.#sessions.set(
          log,
          (state = {
            client: hex(this.#ids, 32),
            session: undefined,
            isOpening: false,
            next: 1,
            answered: new Set(),
            acknowledged: 0,
          }),
        );
      if (state.session === undefined) {
        if (!state.isOpening) this.#open(log, state);
        return;
      }
      const next = waiting.shift();
      if (next !== undefined) this.#command(log, state, state.session, next);
    }
  }

  #open(log: string, state: SessionState): void {
    state.isOpening = true;
    this.#host.onSession(state.client);
    const entry = encodeEntry(sessionOpening(state.client, log === ORDERED_LOG));
    this.#run(log, entry, this.#protocol, state.client, -1, 0, (slot) => {
      state.isOpening = false;
      state.session = slot;
      this.#next(log);
    });
  }

  #command(log: string, state: SessionState, session: number, { payload, done }: Waiting): void {
    const sequence = state.next++;
    const { acknowledged } = state;
    const entry = encodeEntry({
      kind: 'command',
      client: state.client,
      session,
      sequence,
      acknowledged,
      payload,
    });
    this.#inFlight.set(log, (this.#inFlight.get(log) ?? 0) + 1);
    this.#run(log, entry, this.#protocol, state.client, session, sequence, (slot, maySucceed) => {
      this.#done++;
      this.#inFlight.set(log, (this.#inFlight.get(log) ?? 0) - 1);
      // Acknowledge abandoned operations too: the client will never retry them.
      state.answered.add(sequence);
      while (state.answered.delete(state.acknowledged + 1)) state.acknowledged++;
      done(slot, maySucceed);
      this.#next(log);
    });
  }

  #run(
    log: string,
    entry: Uint8Array,
    protocol: 'basic' | 'multi' | 'fast',
    client: string,
    session: number,
    sequence: number,
    done: Done,
  ): void {
    this.#world.oracle.proposes(entry);
    this.#attempt({
      log,
      entry,
      protocol,
      client,
      session,
      sequence,
      done,
      isDecree: decodeEntry(entry).kind === 'decree',
      maySucceed: false,
      isDone: false,
      tries: 0,
      sends: 0,
      begunAt: this.#world.schedule.now,
      sentAt: 0,
    });
  }

  #attempt(operation: Operation): void {
    const prng = this.#prng;
    const { proposers } = this.#world;
    const isRetry = operation.tries > 0 && operation.maySucceed;
    operation.tries++;
    const timeoutMs = 300 + prng.below(2_000);
    this.#send(operation, prng.pick(proposers), isRetry, timeoutMs);
    if (prng.chance(0.1)) this.#send(operation, prng.pick(proposers), true, timeoutMs);
    const { tries } = operation;
    this.#after(timeoutMs + 200, () => {
      if (operation.isDone || operation.tries !== tries) return;
      // The attempt timed out, but its value may have been chosen.
      operation.maySucceed = true;
      this.#attempt(operation);
    });
  }

  #after(ms: number, run: () => void): void {
    this.#world.schedule.after(ms, () => {
      this.#host.awake(run);
    });
  }

  #send(operation: Operation, to: SimProposer, retry: boolean, timeoutMs: number): void {
    const { network, schedule } = this.#world;
    const { tries } = operation;
    operation.maySucceed ||= retry;
    operation.sends++;
    operation.sentAt = schedule.now;
    // Like an RPC, the request is delivered at most once.
    const deliver = (): void => {
      to.receive(() => {
        const lives = to.watchLife();
        const reply = (answer: Chosen | RefusedError): void => {
          if (!lives()) return;
          network.send(to.name, this.#host.name, () => {
            this.#host.awake(() => {
              this.#onAnswer(operation, tries, answer);
            });
          });
        };
        call(to, operation, retry, timeoutMs).then(reply, (error: unknown) => {
          if (error instanceof RefusedError) reply(error);
          else this.#world.fail(error);
        });
      });
    };
    network.send(this.#host.name, to.name, deliver, true);
  }

  #onAnswer(operation: Operation, tries: number, answer: Chosen | RefusedError): void {
    if (!(answer instanceof RefusedError)) {
      if (operation.begunAt > this.#world.oracle.overAt(operation.log))
        this.#world.violation(`a value that was proposed to ${operation.log} after its end was acknowledged`);
      this.#check(operation, answer);
      return this.#finish(operation, answer.slot);
    }
    if (operation.isDone || operation.tries !== tries) return;
    const { oracle } = this.#world;
    if (answer.code === 'NOT_FOUND') {
      this.#world.count('refused because the log was ended');
      if (!oracle.isEnded(operation.log))
        this.#world.violation(`${operation.log} counts as ended, and nobody ended it`);
      this.#done += this.#waiting.get(operation.log)?.splice(0).length ?? 0;
      return this.#finish(operation, undefined);
    }
    const isCommand = !operation.isDecree && operation.session >= 0;
    if (this.#isTwin && isCommand && this.#onTwin(operation, answer)) return;
    if (answer.reason === 'out-of-order') this.#world.count('a value came too early');
    if (answer.outcome === 'unknown') operation.maySucceed = true;
    // Never abandon a value in an ordered session: later values do not acknowledge it, so they would wait for it.
    else if (isCommand && operation.log !== ORDERED_LOG && operation.sends === 1 && this.#prng.chance(0.3)) {
      // R15: outcome 'none' promises that the value never takes effect. The client abandons it, and the oracle checks
      // the promise.
      this.#world.count('refused with outcome none');
      // The oracle tracks ids, and a twin client may have sent a different value with the same id.
      if (!this.#isTwin) oracle.refused(operation.log, operation.client, operation.session, operation.sequence);
      return this.#finish(operation, undefined);
    }
    if (isCommand && answer.code === 'FAILED_PRECONDITION') {
      this.#world.count('session expired under a client');
      const state = this.#sessions.get(operation.log);
      if (state?.session === operation.session) this.#sessions.delete(operation.log);
      return this.#finish(operation, undefined);
    }
    if (operation.isDecree && answer.code === 'FAILED_PRECONDITION') return this.#finish(operation, undefined);
    this.#after(this.#prng.next() * 300, () => {
      if (!operation.isDone && operation.tries === tries) this.#attempt(operation);
    });
  }

  /**
   * Handles a refusal caused by a twin client using the same sequence numbers. Returns true if the operation is
   * finished.
   */
  #onTwin(operation: Operation, { code, outcome }: RefusedError): boolean {
    const { log, entry, session } = operation;
    const isTaken = code === 'ALREADY_EXISTS';
    if (!isTaken && code !== 'OUT_OF_RANGE' && code !== 'FAILED_PRECONDITION') return false;
    if (isTaken) this.#world.count('a number that another client used');
    if (isTaken && outcome !== 'none') this.#world.violation(`R15: a taken number of ${log} has outcome ${outcome}`);
    if (this.#sessions.get(log)?.session === session) this.#sessions.delete(log);
    const value = decodeEntry(entry);
    // The value had no effect, so propose it again in a new session.
    if (isTaken && value.kind === 'command') this.propose(log, value.payload);
    this.#finish(operation, undefined);
    return true;
  }

  #finish(operation: Operation, slot: number | undefined): void {
    if (operation.isDone) return;
    operation.isDone = true;
    operation.done(slot, operation.maySucceed);
  }

  #check({ log, entry: own, isDecree, client, session, sequence, sends, sentAt }: Operation, answer: Chosen): void {
    const { oracle } = this.#world;
    const { slot } = answer;
    if (isDecree) return oracle.decree(log, answer.payload, own, answer.own);
    if (session < 0) return;
    oracle.answer(log, client, session, sequence, slot, own);
    const chosen = oracle.chosenAt(log, slot);
    if (sends > 1 && chosen !== undefined && chosen.at < sentAt)
      this.#world.count('retry answered from an earlier slot');
  }
}

/** Calls the proposer with the request from which it builds the operation's log entry. */
async function call(to: SimProposer, operation: Operation, retry: boolean, timeoutMs: number): Promise<Chosen> {
  const entry = decodeEntry(operation.entry);
  const origin = new MemoryCall({ source: operation.client, timeoutMs });
  const protocol = PROTOCOLS.indexOf(operation.protocol) as ProposeRequest['protocol'];
  const header = operation.log.startsWith(MACHINE_LOG_PREFIX) ? LEARNER_HEADER : undefined;
  const request = { header, log: operation.log, client: Buffer.from(operation.client, 'hex'), protocol };
  if (entry.kind !== 'command' && entry.kind !== 'decree') {
    const { session } = await to.calls.openSession({ ...request, ordered: operation.log === ORDERED_LOG }, origin);
    return { slot: session, payload: Buffer.alloc(0), own: true };
  }
  const { session = 0, sequence = 0, acknowledged = 0 } = entry.kind === 'command' ? entry : {};
  const { payload } = entry;
  return to.calls.propose(
    { ...request, session, sequence, acknowledged, payload, retry, decree: operation.isDecree },
    origin,
  );
}

/** Performs linearizable reads, retrying at random learners until each is answered. */
export class SimReader {
  readonly #world: World;
  readonly #prng: Prng;
  #open = 0;

  constructor(world: World) {
    this.#world = world;
    this.#prng = world.stream('reader');
  }

  get isDone(): boolean {
    return this.#open === 0;
  }

  read(log: string, learner: number): void {
    this.#open++;
    this.#try(log, learner);
  }

  #try(log: string, id: number): void {
    const { world } = this;
    const learner = world.learners.find((l) => l.id === id);
    const start = world.oracle.readBegan(log);
    const begunAt = world.schedule.now;
    let isDone = false;
    world.schedule.after(2_500, () => {
      if (isDone) return;
      isDone = true;
      world.count('read without answer');
      this.#try(log, this.#prng.pick(world.learners).id);
    });
    world.network.send(
      'client',
      `learner-${id}`,
      () => {
        learner?.receive(() => {
          learner.read(log, (end) => {
            if (end === undefined || isDone) return;
            isDone = true;
            this.#open--;
            if (end === 'ended') return world.count('read of an ended log');
            if (begunAt > world.oracle.overAt(log)) world.violation(`a read of ${log} after its end was answered`);
            world.count('read answered');
            world.oracle.readEnded(log, start, end);
          });
        });
      },
      true,
    );
  }

  get world(): World {
    return this.#world;
  }
}
