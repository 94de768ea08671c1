/**
 * Subscriptions: every slot from a given one on, in order, each proposal once. Entries are read from the store at the subscriber's own
 * pace. At most one message for each subscriber waits in memory, and all of them have a common limit (R14). A message without entries says how
 * far the log has advanced, so that a subscriber can resume from there. If the log is stopped, the subscriber gets all entries below that slot, and then the reason.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { Shares } from '../../../shared/base/shares.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import type { LearnerNode } from '../node.ts';
import { Slices } from '../../../shared/process/shared-work.ts';
import type { StoredEntry } from '../../../shared/replica/types.ts';
import { logName, whole } from '../../../shared/wire/codec/fields.ts';
import type { SubscribeRequest, SubscribeResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { firstSlot, isShown, toLearnedEntry } from './entries.ts';
import { lackingError } from './reads.ts';
import { untakenOf, writeTo } from './streaming.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

const PAGE = { slots: 1_000, bytes: 256 * 1024 };
/** Bytes of entries on their way to all subscribers. One caller gets half of them: it may not read. */
const SENDING_BYTES_MAX = 128 * 1024 * 1024;
/** So much more is kept for callers that have nothing on their way, one message each: two that do not read can take all the rest. */
const RESERVED_PART = 1 / 4;
/** A caller with no more than this part of the room is not in the way of others. */
const MODEST_PART = 1 / 8;
/** How long acceptors may take to say whether a log was ended. Milliseconds. */
const ASK_MS = 1_000;

/** A message that there was no room for. `go`: there is room now, and it is taken from `room`; or the subscriber is gone. */
interface Held {
  readonly caller: string;
  readonly bytes: number;
  readonly go: (room: Shares | undefined) => void;
}

export class Subscriptions {
  readonly #node: LearnerNode;
  readonly #open: Shares;
  #refused = 0;
  readonly #slices = new Slices();
  readonly #sending: Shares;
  readonly #reserved: Shares;
  /** The first gets room first. */
  readonly #held = new Set<Held>();
  /** The caller of each stream. */
  readonly #callers = new Map<object, string>();
  /** Ends the wait of each subscriber that wants a learner with a quorum. */
  readonly #dismissible = new Set<(error: SynodError) => void>();

  /** The subscriptions whose logs acceptors have not called ended. */
  readonly #notEnded = new WeakSet();
  /** The log of each subscriber, by the function that ends its wait. */
  readonly #logs = new Map<(error: SynodError) => void, string>();
  /** Logs with subscribers, of which values were missing at the last look. */
  #lacking = new Set<string>();

  constructor(node: LearnerNode, limit: number, sendingBytesMax = SENDING_BYTES_MAX) {
    this.#node = node;
    this.#open = new Shares(limit);
    this.#sending = new Shares(sendingBytesMax);
    this.#reserved = new Shares(sendingBytesMax * RESERVED_PART);
  }

  get length(): number {
    return this.#open.taken;
  }

  get limit(): number {
    return this.#open.max;
  }

  get refused(): number {
    return this.#refused;
  }

  /** This learner hears no quorum: subscribers that wait, and have asked for one, are sent to another learner. */
  dismiss(why: string): void {
    const error = new SynodError(
      'UNAVAILABLE',
      `this learner hears too few acceptors: ${why}. Subscribe at another one`,
    );
    for (const dismiss of this.#dismissible) dismiss(error);
  }

  /** Call it now and then. */
  look(): void {
    this.dismissLacking();
    this.dismissEnded();
    this.dismissOverdue();
  }

  /** If a log lacks dropped values at two looks in a row, its waiting subscribers are sent to another learner. */
  dismissLacking(): void {
    const before = this.#lacking;
    this.#lacking = new Set([...this.#logs.values()].filter((log) => this.#node.missing.gapOf(log) !== undefined));
    for (const [dismiss, log] of this.#logs)
      if (before.has(log) && this.#lacking.has(log)) dismiss(lackingError(log, this.#node));
  }

  /** While this learner lacks the list of ended logs, only acceptors can tell a subscriber that it waits in vain. */
  dismissEnded(): void {
    if (!this.#node.missing.has(RETENTION_LOG)) return;
    for (const [dismiss, log] of this.#logs) {
      // One answer is enough: a later end comes through that list, so some learner has it.
      if (this.#notEnded.has(dismiss)) continue;
      this.#node.barrier.end(log, ASK_MS).then(
        () => this.#notEnded.add(dismiss),
        (error: unknown) => {
          if (error instanceof SynodError && error.code === 'NOT_FOUND') dismiss(error);
        },
      );
    }
  }

  /**
   * Ends subscribers that have left a message untaken for long, while their caller waits for its own half, or
   * one that has less waits for room.
   */
  dismissOverdue(): void {
    // A caller that waits for its own half must not cost another one, which may only be slow, its stream.
    const inOwnWay = new Set<string>();
    let least = Infinity;
    for (const { caller, bytes } of this.#held)
      if (this.#sending.takenBy(caller) + bytes > this.#sending.max / 2) inOwnWay.add(caller);
      else least = Math.min(least, this.#takenBy(caller));
    // One that has little gives way only to a caller with nothing.
    const kept = least === 0 ? 0 : Math.max(least, this.#sending.max * MODEST_PART);
    const why = `other subscriptions wait for room: subscribers.size.max is ${this.#sending.max} bytes, of which one caller gets half. Subscribe again, and read faster`;
    const late = new Set<string>();
    for (const [stream, caller] of this.#callers) {
      const untaken = untakenOf(stream);
      if (untaken?.isOverdue() !== true || !(inOwnWay.has(caller) || this.#takenBy(caller) > kept)) continue;
      untaken.giveUp('subscribers.size.max', why);
      late.add(caller);
    }
    // Otherwise their further streams would take the room again.
    for (const held of [...this.#held].filter(({ caller }) => late.has(caller))) {
      this.#held.delete(held);
      this.#held.add(held);
    }
  }

  async serve(
    request: SubscribeRequest,
    stream: Stream<SubscribeResponse>,
    caller: string,
    wantsQuorum = false,
  ): Promise<void> {
    const log = logName(request.log);
    const from = whole(request.from, 'from');
    if (!this.#open.take(caller)) {
      this.#refused++;
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${this.length} subscriptions are open here, ${this.#open.takenBy(caller)} of them this caller's; subscribers.max is ${this.limit}, and one caller gets half. Subscribe at another learner`,
      );
    }
    let wake = (): void => undefined;
    const onWake = (): void => {
      wake();
    };
    let fail: (error: SynodError) => void = () => undefined;
    const dismiss = (error: SynodError): void => {
      fail(error);
    };
    if (wantsQuorum) this.#dismissible.add(dismiss);
    this.#logs.set(dismiss, log);
    this.#callers.set(stream, caller);
    const { store, waiting, stopped } = this.#node;
    const unlisten = waiting.listen(log, onWake);
    stream.onCancelled(onWake);
    try {
      for (let next = 0; !stream.isCancelled;) {
        // A log may arrive here as a copy that lacks its first entries while the subscriber waits.
        if (next === 0) next = firstSlot(store, log, from);
        const end = Math.min(store.progress(log)?.next ?? 0, stopped.of(log)?.slot ?? Infinity);
        if (end > next) {
          const from = next;
          const read = (): StoredEntry[] =>
            this.#node.store.read(log, from, { ...PAGE, slots: Math.min(PAGE.slots, end - from) });
          next = await this.#send(log, from, read, request.all, stream, caller);
          continue;
        }
        stopped.require(log, next + 1);
        await new Promise<void>((resolve, reject) => {
          [wake, fail] = [resolve, reject];
        });
      }
    } finally {
      unlisten();
      this.#dismissible.delete(dismiss);
      this.#logs.delete(dismiss);
      this.#callers.delete(stream);
      this.#open.giveBack(caller);
    }
  }

  async #send(
    log: string,
    from: number,
    read: () => StoredEntry[],
    all: boolean,
    stream: Stream<SubscribeResponse>,
    caller: string,
  ): Promise<number> {
    const readInTurn = (): Promise<StoredEntry[]> =>
      this.#slices.get(caller, () => {
        const entries = read();
        this.#slices.handOn(bytesOf(entries));
        return entries;
      });
    let page = await readInTurn();
    const bytes = bytesOf(page);
    let room = this.#take(caller, bytes);
    const mustWait = room === undefined;
    if (room === undefined) {
      // It is read again when there is room, and takes none until then.
      page.length = 0;
      room = await this.#waitForRoom(caller, bytes, stream);
      if (room === undefined) return from;
    }
    try {
      if (mustWait) page = await readInTurn();
      const last = page.at(-1)?.slot;
      if (last === undefined) throw new SynodError('INTERNAL', `slot ${from} of log "${log}" cannot be read here`);
      const next = last + 1;
      const sent = writeTo(stream, { entries: page.filter((e) => all || isShown(e)).map(toLearnedEntry), next });
      // Entries are views of stored batches, which may be far larger than what is counted here.
      page.length = 0;
      await sent;
      return next;
    } finally {
      room.giveBack(caller, bytes);
      for (const held of this.#held) {
        const taken = this.#take(held.caller, held.bytes);
        if (taken !== undefined) held.go(taken);
      }
    }
  }

  /** Takes room for a message, and returns where. Undefined if there is none. */
  #take(caller: string, bytes: number): Shares | undefined {
    if (this.#sending.take(caller, bytes)) return this.#sending;
    return this.#takenBy(caller) === 0 && this.#reserved.take(caller, bytes) ? this.#reserved : undefined;
  }

  #takenBy(caller: string): number {
    return this.#sending.takenBy(caller) + this.#reserved.takenBy(caller);
  }

  /** The same, once there is room. Undefined if the subscriber goes before. */
  #waitForRoom(caller: string, bytes: number, stream: Stream<unknown>): Promise<Shares | undefined> {
    if (stream.isCancelled) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const gone = (): void => {
        held.go(undefined);
      };
      const held: Held = {
        caller,
        bytes,
        go: (room) => {
          this.#held.delete(held);
          stream.offCancelled(gone);
          resolve(room);
        },
      };
      this.#held.add(held);
      stream.onCancelled(gone);
    });
  }
}

function bytesOf(page: readonly StoredEntry[]): number {
  return page.reduce((sum, entry) => sum + entry.bytes.length, 0);
}
