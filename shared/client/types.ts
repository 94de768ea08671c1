/** The options and results of the client. */
import type { ProposalId } from '#shared/wire/codec/trace.ts';
import type { Outcome } from '#shared/base/errors.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Progress as Told } from '#shared/paxos/peers.ts';
import type { ClientError } from './errors.ts';
import type { TlsFiles } from './tls.ts';

export type { Ballot } from '#shared/paxos/ballot.ts';

/**
 * The options of `connect`. Without `proposers`, `learners` and `stores`, the addresses and TLS files come from the
 * environment.
 */
export interface ClientOptions {
  /** `host:port` of proposers, in the order of their ids if known. One is enough. */
  readonly proposers?: readonly string[];
  /** `host:port` of learners. One is enough. */
  readonly learners?: readonly string[];
  /**
   * `host:port` at which learners serve the store (their `etcd.listen`). One is enough; give all of them for failover.
   */
  readonly stores?: readonly string[];
  /** The login for a store with authentication. Default: no user, or the user that the client certificate names. */
  readonly user?: { readonly name: string; readonly password: string } | undefined;
  /**
   * The cluster id. Proposers and learners of another cluster refuse the call. It is not checked for the store, but a
   * client stays with the first store that answers. Default: the id of the first proposer or learner that answers, so
   * create a new client after a restore.
   */
  readonly cluster?: string;
  /** Time limit for a call with all its attempts, unless the call sets one. Milliseconds, default 5,000. */
  readonly timeoutMs?: number;
  /**
   * The name of `timeoutMs` in error messages, for programs whose users know it by another name. Default `timeoutMs`.
   */
  readonly timeoutName?: string;
  /**
   * Time limit for one attempt before another proposer or learner is tried. It doubles, up to three times, each time
   * all of them have timed out. For values above 2 KiB, it grows with the time that recent such calls took.
   * Milliseconds, default 2,000.
   */
  readonly attemptMs?: number;
  /** Give up as soon as every address refuses the connection, instead of trying until the deadline. Default false. */
  readonly failFast?: boolean;
  /** Connect over TLS, with these PEM files: `{}` is enough where clients need no certificate. Default: no TLS. */
  readonly tls?: TlsFiles | undefined;
  /** Number of proposals that may wait for room in their session; more are refused. Default 10,000. */
  readonly waitingMax?: number;
}

/**
 * Items for one `for await` loop. Nothing is sent before the loop begins. `break`, the signal in its options and
 * disposal (`await using`) end the stream without an error. It throws CANCELLED when the client is closed.
 */
export interface Stream<T> extends AsyncIterable<T>, AsyncDisposable {
  /**
   * Waits for the next item.
   *
   * @example
   * ```js
   * const values = synod.latest('mode');
   * console.log((await values.next()).value?.text);
   * await values.return();
   * ```
   */
  next(): Promise<IteratorResult<T, void>>;
  /** Ends the stream, even while `next` is waiting. */
  return(): Promise<IteratorResult<T, void>>;
}

/**
 * An integer that all clients share, from −(2^53 − 1) to 2^53 − 1. It starts at 0. `synodctl counter` works on the same
 * counters.
 */
export interface Counter {
  /**
   * Adds an integer, by default 1, and resolves with the new value. It is added once, even if the leader dies during
   * the call. If the learner dies before it answers, the call rejects with outcome unknown: the number was added once
   * or not at all.
   *
   * @example
   * ```js
   * const ticket = await synod.counter('tickets').add();
   * console.log('no other caller gets', ticket);
   * ```
   */
  add(by?: number, options?: CallOptions): Promise<number>;

  /**
   * Resolves with the value, which includes every `add` that was answered before this call.
   *
   * @example
   * ```js
   * console.log(await synod.counter('unused').get()); // 0
   * ```
   */
  get(options?: CallOptions): Promise<number>;
}

/** The options that every call takes. */
export interface CallOptions {
  /** Time limit for the call with all its attempts. Milliseconds. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** Cancels the call. The outcome of a proposal or a write is then unknown, unless it was not sent yet. */
  readonly signal?: AbortSignal;
}

/** The options of a write that can have a request id. */
export interface RequestOptions extends CallOptions {
  /**
   * An idempotency key of up to 256 bytes, such as a UUID. For at least five minutes, all calls with this id, from any
   * client, take effect once and get the same answer. The same id with another value is refused. The call is retried
   * for at most four minutes.
   */
  readonly requestId?: string | undefined;
}

/** The options of `decide`. */
export interface DecideOptions extends ProgressOptions {
  /** `fast` saves one round trip if no other client decides at the same time. Default `basic`. */
  readonly protocol?: 'basic' | 'fast';
}

/**
 * How a FAST proposal was chosen. `fast`: a fast quorum voted for one value. `recovered`: it collided with another one,
 * and a classic ballot decided. `classic`: the log was not open for fast voting, or too few acceptors replied.
 */
export type Path = 'fast' | 'recovered' | 'classic';

/**
 * A progress event of a proposal. `forwarded`: it was passed to the proposer `to`. `promised`: an `acceptor` has
 * promised its ballot. `accepted`: an `acceptor` has voted for it. `chosen`: it is decided. `untold`: no more events
 * follow, because too many proposals are being followed or this client reads too slowly. Events may be repeated or
 * missing, so rely only on the call's result.
 */
export type Progress =
  | Told
  | {
      readonly kind: 'chosen';
      readonly slot: number;
      readonly ballot: Ballot | undefined;
      readonly leader: number | undefined;
    };

/** The options of calls that can report the progress of their proposal. */
export interface ProgressOptions extends CallOptions {
  /**
   * Called with the progress of the proposal until it is answered. Each event costs a message, so pass it only if you
   * need it. If it throws, the call rejects with that error, and the proposal may still be chosen.
   */
  readonly onProgress?: (progress: Progress) => void;
}

/** The options of `propose`. */
export interface ProposeOptions extends ProgressOptions, RequestOptions {
  /**
   * `fast`: send the value directly to the acceptors, without a leader, if the log is open for that. Default `multi`.
   */
  readonly protocol?: 'multi' | 'fast';
}

/** Identifies a proposal, in all its retries, in traces and in the history of proposers. */
export type { ProposalId } from '#shared/wire/codec/trace.ts';

/** Where a proposal was chosen. */
export interface Proposed {
  /** The name of the log. */
  readonly log: string;
  /** Identifies the proposal in traces and in the history of proposers. */
  readonly id: ProposalId;
  /** The proposal's position in the log, counted from 0. */
  readonly slot: number;
  /**
   * The ballot at which the value was chosen. Undefined if the answer came from a learner, because the proposal was a
   * retry and its first attempt had already been chosen.
   */
  readonly ballot: Ballot | undefined;
  /** The proposer that led the log. */
  readonly leader: number | undefined;
  /** How the value was chosen; set only for FAST proposals. */
  readonly path?: Path | undefined;
  /**
   * For a decree: the number of ballots that the proposer tried. For FAST in a log: how often the value was sent.
   * Undefined if unknown.
   */
  readonly rounds?: number | undefined;
}

/** What was chosen in a decree. */
export interface Decided extends Proposed {
  /** The chosen value, possibly another client's. */
  readonly value: Uint8Array;
  /** False if another proposal was chosen first. */
  readonly own: boolean;
}

/** What a slot holds: a value of `propose` or of `decide`, nothing, or the opening of a session. */
export type EntryKind = 'proposal' | 'decree' | 'no-op' | 'session';
/**
 * Whether the value of a slot took effect. A `duplicate` is a retry of one that did; `none` is for slots without a
 * value.
 */
export type EntryEffect = 'applied' | 'duplicate' | 'refused' | 'none';

/** One slot of a log. */
export interface Entry {
  /** The entry's position in the log, counted from 0. Slots without a proposal leave gaps, unless `all` is set. */
  readonly slot: number;
  /** What the slot holds. */
  readonly kind: EntryKind;
  /** Whether the value took effect. */
  readonly effect: EntryEffect;
  /** The value as it was proposed. */
  readonly value: Uint8Array;
  /** The value as UTF-8. It is decoded when you ask for it. */
  readonly text: string;
  /** The ballot at which the value was chosen, if the learner knows it. */
  readonly ballot: Ballot | undefined;
  /** The id of the client that proposed it: 32 hex digits; empty for a no-op. */
  readonly client: string;
  /** The session in which that client proposed the value. */
  readonly session: number;
  /** The number of the proposal in its session. */
  readonly sequence: number;
}

/** The options of `read`. */
export interface ReadOptions extends CallOptions {
  /** The first slot. Default 0. */
  readonly from?: number;
  /** The end: the first slot that is not included. Default: the end of the applied slots. */
  readonly to?: number;
  /** Limit for the number of entries. Default: as many as a learner returns at once. */
  readonly limit?: number;
  /** The result includes every proposal that was answered before this call. Default true. */
  readonly linearizable?: boolean;
  /** Include no-ops, duplicates and session openings. Default false: each proposal once. */
  readonly all?: boolean;
}

/** The answer to `read`. */
export interface Page {
  /** The entries, in the order of their slots. */
  readonly entries: readonly Entry[];
  /** The slot from which to continue reading. It equals `applied` at the end of the log. */
  readonly next: number;
  /** The learner has applied all slots below this one. */
  readonly applied: number;
  /** The first slot that can be read at this learner. */
  readonly first: number;
}

/** The options of `ask`. */
export interface AskOptions extends CallOptions {
  /**
   * The answer reflects every command that completed before this call. Default true. The first query after a
   * learner's start is always linearizable, so it needs a quorum.
   */
  readonly linearizable?: boolean;
}

/** The result of `execute`. */
export interface Executed {
  /** The slot of the command in the log of its state machine. */
  readonly slot: number;
  /** What the state machine answered. */
  readonly result: Uint8Array;
}

/** The options of `subscribe`. */
export interface SubscribeOptions {
  /** The first slot. Default 0. In a restored cluster, a slot beyond the end of the log gives OUT_OF_RANGE. */
  readonly from?: number;
  /** Include no-ops, duplicates and session openings. Default false. */
  readonly all?: boolean;
  /**
   * Called with the error, once per outage, when attempts have been failing for 5 s. An attempt at a learner that hangs
   * takes 11 s to fail. The subscription keeps trying. Must not throw.
   */
  readonly onWaiting?: (error: ClientError) => void;
  /** Ends the subscription. */
  readonly signal?: AbortSignal;
}

/** The options of `proposeStream`. */
export interface ProposeStreamOptions {
  /** Called with the answers as they arrive, each for a range of proposals. Must not throw. */
  readonly onAnswer?: (answer: StreamAnswer) => void;
  /**
   * Called with the sequence number and the progress of each proposal, before its answer. Sequence 0 means that the
   * event concerns several proposals. Must not throw. It costs some messages per proposal.
   */
  readonly onProgress?: (sequence: number, progress: Told) => void;
  /**
   * The maximum number of proposals in flight, which stay in memory until they are answered. The default and upper
   * limit is the session's window of 1,024.
   */
  readonly inFlightMax?: number;
  /**
   * Without any answer for this long, the proposals in flight are abandoned with outcome unknown. Milliseconds, default
   * 30,000.
   */
  readonly timeoutMs?: number;
  /** Ends the stream, as `close` does. */
  readonly signal?: AbortSignal;
}

/** The answer to consecutive proposals of a stream, numbered from 1 in the order of writing. */
export type StreamAnswer =
  | {
      readonly kind: 'chosen';
      readonly firstSequence: number;
      readonly count: number;
      readonly firstSlot: number;
      readonly ballot: Ballot | undefined;
      readonly leader: number | undefined;
    }
  | { readonly kind: 'refused'; readonly firstSequence: number; readonly count: number; readonly error: ClientError };

export type { Outcome };
