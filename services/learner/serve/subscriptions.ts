/**
 * Subscriptions: every slot from a given one on, in order, each proposal once. Entries are read from the replica as the subscriber takes
 * them. A message without entries says how far the log has advanced, so that a subscriber can resume from there. If the log is stopped, the
 * subscriber gets all entries below that slot, and then the reason.
 */
import { whenAnswersFit } from '#shared/base/answers.ts';
import { SynodError } from '#shared/base/errors.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import type { Stream } from '#shared/wire/calls.ts';
import { logName, whole } from '#shared/wire/codec/fields.ts';
import type { SubscribeRequest, SubscribeResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { LearnerNode } from '../node.ts';
import type { Resources } from './calls.ts';
import { checkStart } from './check-start.ts';
import { firstSlot, isShown, toLearnedEntry } from './entries.ts';
import { lackingError } from './reads.ts';

const PAGE = { slots: 1_000, bytes: 256 * 1024 };

interface Subscriber {
  readonly log: string;
  readonly stream: Stream<SubscribeResponse>;
  /** `from` and `all` are the fields of the `SubscribeRequest`. */
  readonly from: number;
  readonly all: boolean;
  /** The first slot that was not sent. */
  next: number;
  /**
   * What the subscription is waiting for: new entries, its turn on the scheduler, or the client to read what was sent.
   */
  state: 'entries' | 'scheduler' | 'reader';
  /** True once a quorum of acceptors has confirmed that the log is not ended. */
  isLogAlive: boolean;
  /** True if `checkStart` has not run yet, or must be repeated because no quorum responded. */
  needsStartCheck: boolean;
}

export class Subscriptions {
  readonly #node: LearnerNode;
  readonly #resources: Resources;
  readonly #all = new Set<Subscriber>();
  /** The subscribed logs that lacked trimmed values at the last `checkWaiting`. */
  #missing = new Set<string>();

  constructor(node: LearnerNode, resources: Resources) {
    this.#node = node;
    this.#resources = resources;
  }

  get length(): number {
    return this.#all.size;
  }

  /** Serves one subscription, and resolves when its stream has ended. */
  serve({ log, from, all }: SubscribeRequest, stream: Stream<SubscribeResponse>): Promise<void> {
    const asked = { log: logName(log), from: whole(from, 'from'), all };
    const subscriber: Subscriber = {
      ...asked,
      stream,
      next: 0,
      state: 'entries',
      isLogAlive: false,
      needsStartCheck: true,
    };
    this.#all.add(subscriber);
    this.#checkStart(subscriber);
    const leave = this.#node.waiting.attend(subscriber.log);
    const unlisten = this.#node.waiting.listen(subscriber.log, () => {
      if (subscriber.state === 'entries') this.#schedule(subscriber);
    });
    stream.onDrain = () => {
      if (subscriber.state === 'reader') this.#schedule(subscriber);
    };
    this.#schedule(subscriber);
    return new Promise((resolve) => {
      stream.onCancelled(() => {
        unlisten();
        leave();
        this.#all.delete(subscriber);
        resolve();
      });
    });
  }

  /**
   * Fails the subscriptions that this learner cannot serve, so that their clients try another. `whyNoQuorum` is set
   * while it lacks a quorum of acceptors. Call this periodically.
   */
  checkWaiting(whyNoQuorum: string | undefined): void {
    const { missing } = this.#node;
    const waiting = [...this.#all].filter(({ state }) => state === 'entries');
    const before = this.#missing;
    this.#missing = new Set(waiting.map(({ log }) => log).filter((log) => missing.gapOf(log) !== undefined));
    const lacksEndedLogs = missing.has(RETENTION_LOG);
    for (const subscriber of waiting) {
      const { log, stream } = subscriber;
      if (subscriber.needsStartCheck) this.#checkStart(subscriber);
      if (whyNoQuorum !== undefined && stream.metadata('hasleader') === 'true')
        stream.fail(
          new SynodError(
            'UNAVAILABLE',
            `this learner hears too few acceptors: ${whyNoQuorum}. Subscribe at another one`,
          ),
        );
      else if (before.has(log) && this.#missing.has(log)) stream.fail(lackingError(log, this.#node));
      else if (lacksEndedLogs && !subscriber.isLogAlive) this.#askWhetherEnded(subscriber);
    }
  }

  #checkStart(subscriber: Subscriber): void {
    subscriber.needsStartCheck = false;
    checkStart(this.#node, subscriber.log, subscriber.from, this.#resources.timing.callMs).then(
      (refusal) => {
        if (refusal !== undefined) subscriber.stream.fail(refusal);
      },
      () => (subscriber.needsStartCheck = true),
    );
  }

  /**
   * Asks the acceptors whether the log was ended, because this learner's retention log is missing. Asking once is
   * enough: a later end would go through the retention log, so some learner would have it.
   */
  #askWhetherEnded(subscriber: Subscriber): void {
    this.#node.barrier.end(subscriber.log, this.#resources.timing.tickMs).then(
      () => (subscriber.isLogAlive = true),
      (error: unknown) => {
        if (error instanceof SynodError && error.code === 'NOT_FOUND') subscriber.stream.fail(error);
      },
    );
  }

  #schedule(subscriber: Subscriber): void {
    const { memory, scheduler } = this.#resources;
    const { stream } = subscriber;
    subscriber.state = 'scheduler';
    // Wait for memory before building a page, because one new entry may wake a thousand subscribers.
    whenAnswersFit({ answers: memory.answers, scheduler }, stream.source, () => {
      try {
        do if (stream.isCancelled || !this.#sendPage(subscriber)) return;
        while (scheduler.hasTime('client') && !memory.answers.isFull);
        this.#schedule(subscriber);
      } catch (error) {
        stream.fail(error);
      }
    });
  }

  /**
   * Sends the next page of entries. Returns false if the subscription must now wait for new entries or for its client.
   */
  #sendPage(subscriber: Subscriber): boolean {
    const { replica, followed } = this.#node;
    const { log, stream, all } = subscriber;
    // Resolve the start slot only now: while the subscriber waited, the log may have arrived as a copy without its
    // first entries.
    if (subscriber.next === 0) subscriber.next = firstSlot(replica, log, subscriber.from);
    const { next } = subscriber;
    const end = Math.min(replica.progress(log)?.next ?? 0, followed.stopOf(log)?.slot ?? Infinity);
    if (end <= next) {
      followed.requireUnstopped(log, next + 1);
      subscriber.state = 'entries';
      return false;
    }
    const page = replica.read(log, next, { ...PAGE, slots: Math.min(PAGE.slots, end - next) });
    const last = page.at(-1)?.slot;
    if (last === undefined) throw new SynodError('INTERNAL', `slot ${next} of log "${log}" cannot be read here`);
    subscriber.next = last + 1;
    const entries = page.filter((entry) => all || isShown(entry)).map(toLearnedEntry);
    if (stream.send({ entries, next: last + 1 })) return true;
    subscriber.state = 'reader';
    return false;
  }
}
