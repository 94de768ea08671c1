/**
 * Subscriptions: every slot from a given one on, in order, each proposal once. Entries are read from the replica as the subscriber takes
 * them. A message without entries says how far the log has advanced, so that a subscriber can resume from there. If the log is stopped, the
 * subscriber gets all entries below that slot, and then the reason.
 */
import { whenAnswersFit } from '../../../shared/base/answers.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import type { Stream } from '../../../shared/wire/calls.ts';
import { logName, whole } from '../../../shared/wire/codec/fields.ts';
import type { SubscribeRequest, SubscribeResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import type { LearnerNode } from '../node.ts';
import type { Resources } from './calls.ts';
import { checkStart } from './check-start.ts';
import { firstSlot, isShown, toLearnedEntry } from './entries.ts';
import { lackingError } from './reads.ts';

const PAGE = { slots: 1_000, bytes: 256 * 1024 };

interface Subscriber {
  readonly log: string;
  readonly stream: Stream<SubscribeResponse>;
  /** As the request has them. */
  readonly from: number;
  readonly all: boolean;
  /** The first slot that was not sent. */
  next: number;
  /** What it waits for. */
  state: 'entries' | 'scheduler' | 'reader';
  /** Acceptors have said that its log is not ended. */
  isLogAlive: boolean;
  /** `checkStart` has not run yet, or no quorum has answered it. */
  needsStartCheck: boolean;
}

export class Subscriptions {
  readonly #node: LearnerNode;
  readonly #resources: Resources;
  readonly #all = new Set<Subscriber>();
  /** Logs with subscribers, of which values were missing at the last look. */
  #missing = new Set<string>();

  constructor(node: LearnerNode, resources: Resources) {
    this.#node = node;
    this.#resources = resources;
  }

  get length(): number {
    return this.#all.size;
  }

  /** Resolves when the stream has ended. */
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

  /** Call it now and then. It sends subscribers that wait in vain to another learner. `whyDeaf`: this one hears no quorum. */
  look(whyDeaf: string | undefined): void {
    const { missing } = this.#node;
    const waiting = [...this.#all].filter(({ state }) => state === 'entries');
    const before = this.#missing;
    this.#missing = new Set(waiting.map(({ log }) => log).filter((log) => missing.gapOf(log) !== undefined));
    const lacksEndedLogs = missing.has(RETENTION_LOG);
    for (const subscriber of waiting) {
      const { log, stream } = subscriber;
      if (subscriber.needsStartCheck) this.#checkStart(subscriber);
      if (whyDeaf !== undefined && stream.metadata('hasleader') === 'true')
        stream.fail(
          new SynodError('UNAVAILABLE', `this learner hears too few acceptors: ${whyDeaf}. Subscribe at another one`),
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

  /** Only acceptors can tell. One answer is enough: a later end comes through the list of ended logs, so some learner has it. */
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
    // One entry may be for a thousand subscribers.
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

  /** False if the subscriber has to wait now. */
  #sendPage(subscriber: Subscriber): boolean {
    const { replica, followed } = this.#node;
    const { log, stream, all } = subscriber;
    // A log may arrive here as a copy that lacks its first entries while the subscriber waits.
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
