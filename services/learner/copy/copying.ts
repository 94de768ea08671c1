/**
 * Copies logs from other learners. Missing slots arrive as chosen batches, which the machine takes as if they had been voted for. A log
 * that is new here, is damaged or outvoted, or lacks entries that are gone arrives as rows of the other store: its state and the entries that are kept.
 * Nothing of it can be read before its digest has been checked. The old rows stay until then.
 */
import type { Batch } from '../../../shared/base/batch.ts';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { Scheduler, Steps } from '../../../shared/base/scheduler.ts';
import type { Hash } from '../../../shared/replica/digest.ts';
import { endedError } from '../../../shared/replica/damage.ts';
import { isShort } from '../../../shared/replica/rows.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Stopped } from '../../../shared/replica/types.ts';
import type { CatchUpHeader } from '../../../shared/wire/gen/synod/v1/learner.ts';
import { NO_SPACE } from '../apply/backlog.ts';
import { SWEPT_ROWS } from '../apply/disk.ts';
import type { Applier } from '../apply/applier.ts';
import { Parts, readChosen } from '../../../shared/replica/parts.ts';
import type { Copy, CopyQuestion } from '../../../shared/replica/parts.ts';
import type { StoppedLogs } from '../stopped.ts';
import type { Waiting } from '../waiting.ts';

export interface CopyLimits {
  /** A log with a state machine keeps so many of its latest entries. A learner that has nothing of a longer log gets rows. */
  readonly nearSlots: number;
  /** Chosen batches go to the machine up to this far above the applied slots. The machine's window must be larger. */
  readonly aheadSlots: number;
  /** Bytes of values or rows in one part. */
  readonly partBytes: number;
}

export const COPY_LIMITS: CopyLimits = { nearSlots: 10_000, aheadSlots: 10_000, partBytes: 1024 * 1024 };

const RUNNING_MAX = 4;
/** How long a copy may stand still. */
export const STALL_MS = 30_000;
const FAILURES_MAX = 20;
/** A copy of so many parts is taken on a disk that is nearly full, too: it may hold the command that frees the disk. */
const SMALL_PARTS = 4;
/** A copy beside the old log ends with so many margins of space left. At one margin, stores would refuse writes at all learners. */
const BESIDE_MARGINS = 1.25;
/** What a first copy leaves free on a disk that is nearly full, so that other logs are still saved, and the copy can be removed. */
const LAST_BYTES = 4 * 1024 * 1024;
/** The same for rows, of which each running copy may still bring a part of 4 MiB. */
const FULL_BYTES = LAST_BYTES * (1 + RUNNING_MAX);

/** How a log came: as chosen batches, or as rows. */
export type Outcome = 'chosen' | 'snapshot';

export interface CopyingPorts {
  readonly store: Replica;
  readonly applier: Applier;
  readonly waiting: Waiting;
  readonly newHash: () => Hash;
  readonly log: Log;
  readonly limits: CopyLimits;
  readonly stopped: StoppedLogs;
  /** The learners that can be asked: those that are connected, or all others where none is. */
  readonly learners: () => readonly number[];
  readonly open: (learner: number, question: CopyQuestion) => Copy;
  readonly scheduler: Scheduler;
  /** Acceptors have dropped the slots of a log below this one. */
  readonly floor: (log: string) => number;
  /** A log that was outvoted has the state of the majority on disk. */
  readonly onSettled: (log: string) => void;
  readonly halt: (stopped: Stopped) => void;
  readonly onDone: (outcome: Outcome | 'failed') => void;
}

/** What a learner is asked for: a log from slot `next` on, or all of it, because it is damaged here. */
interface Question {
  readonly next: number;
  readonly isWhole: boolean;
}

/** The asking side. */
export class Copying {
  readonly #ports: CopyingPorts;
  readonly #running = new Map<string, Copy | undefined>();
  /** Logs that wait for their turn. The machine asks for a log again only after a while, and there may be thousands. */
  readonly #queued = new Set<string>();
  /** Copies that failed one after the other, how often the log was asked for since, and which learner's turn is next. */
  readonly #failures = new Map<string, { readonly count: number; passed: number; readonly turn: number }>();
  /** Learners that do not have more of a log than this one, by log, and what each was asked. */
  readonly #lacking = new Map<string, Map<number, Question>>();
  /** The learner that is asked next for a log: it gave the last copy and keeps the entries that follow, or it has just connected. */
  readonly #givers = new Map<string, number>();
  /** For a log that was outvoted: the learners that share the state of the majority. No other one is asked (R11). */
  readonly #majorities = new Map<string, readonly number[]>();
  /** Learners whose last copy stood still. Each such copy keeps a place for long, so the others are asked first. */
  readonly #slow = new Set<number>();
  #at = 0;
  #isStopped = false;

  constructor(ports: CopyingPorts) {
    this.#ports = ports;
  }

  /** Copies a log from its next slot on, unless that is under way, once it is its turn. The machine asks again while it is behind. */
  ask(log: string): void {
    if (this.#isStopped || this.#running.has(log) || this.#waits(log)) return;
    if (this.#running.size < RUNNING_MAX) this.#start(log);
    else this.#queued.add(log);
  }

  /** The next copy of the log comes from one of these learners, and may have another history than the log here. */
  takeFrom(log: string, majority: readonly number[]): void {
    this.#majorities.set(log, majority);
  }

  /** Every learner is asked at once. If none could help, the next round comes later each time: a copy that breaks off leaves work behind. */
  #waits(log: string): boolean {
    const failures = this.#failures.get(log);
    if (failures === undefined) return false;
    const { length } = this.#ports.learners();
    if (length === 0 || failures.passed >= Math.floor(failures.count / length)) return false;
    failures.passed++;
    return true;
  }

  #start(log: string): void {
    this.#queued.delete(log);
    const { onDone } = this.#ports;
    const learners = this.#ports.learners().filter((each) => this.#majorities.get(log)?.includes(each) ?? true);
    const quick = this.#failures.has(log) ? [] : learners.filter((each) => !this.#slow.has(each));
    const among = quick.length > 0 ? quick : learners;
    const giver = among.find((each) => each === this.#givers.get(log));
    // Otherwise a different one each time. Logs that fail in step would always get the same one from a common counter.
    let turn = this.#failures.get(log)?.turn ?? this.#at;
    const learner = giver ?? among[turn++ % among.length];
    if (giver === undefined) this.#at++;
    this.#givers.delete(log);
    if (learner === undefined) return;
    this.#running.set(log, undefined);
    this.#fetch(log, learner)
      .finally(() => {
        this.#end(log);
      })
      .then(
        (outcome) => {
          this.#failures.delete(log);
          this.#slow.delete(learner);
          onDone(outcome);
        },
        (error: unknown) => {
          const count = (this.#failures.get(log)?.count ?? 0) + 1;
          this.#failures.set(log, { count: Math.min(count, FAILURES_MAX), passed: 0, turn });
          if (error instanceof SynodError && error.code === 'DEADLINE_EXCEEDED') this.#slow.add(learner);
          onDone('failed');
          const fields = { log, learner, error: messageOf(error) };
          this.#ports.log.warn(fields, 'a log could not be copied from another learner');
        },
      );
  }

  async #fetch(log: string, learner: number): Promise<Outcome> {
    const question = this.#questionAbout(log);
    const copy = this.#ports.open(learner, { log, from: question.next, whole: question.isWhole });
    this.#running.set(log, copy);
    try {
      return await this.#take(log, question, copy, learner);
    } catch (error) {
      if (isLacking(error)) this.#lacks(log, learner, copy, question);
      throw error;
    }
  }

  *#untilStopped<T>(steps: Generator<void, T>): Steps<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      yield;
      if (!this.#isStopped) continue;
      // Closes its snapshot.
      steps.return(undefined as T);
      throw new SynodError('UNAVAILABLE', 'this learner is stopping');
    }
  }

  #requireReplaceable(log: string): void {
    if (!this.#ports.stopped.mayResume(log))
      throw new SynodError('FAILED_PRECONDITION', `log "${log}" was stopped meanwhile, and no copy can make it go on`);
  }

  #questionAbout(log: string): Question {
    const { store, stopped } = this.#ports;
    return { next: store.progress(log)?.next ?? 0, isWhole: stopped.isDamaged(log) };
  }

  #lacks(log: string, learner: number, copy: Copy, question: Question): void {
    if (copy.isUnconfirmed === true) return;
    this.#lacking.getOrInsert(log, new Map()).set(learner, question);
  }

  /** Whether none of these learners can give what is missing of a log: nobody has it any more. */
  isLost(log: string, learners: readonly number[]): boolean {
    const answers = this.#lacking.get(log);
    if (answers === undefined) return learners.length === 0;
    const { next, isWhole } = this.#questionAbout(log);
    // An answer to another question says nothing: a learner that once had no more may have gone on, and may have what is damaged here.
    return learners.every((learner) => {
      const asked = answers.get(learner);
      return asked?.next === next && asked.isWhole === isWhole;
    });
  }

  /**
   * A learner has connected. It may run on another data folder now, so what it lacked before counts no more. Those of the `missing` logs
   * that were asked for in vain are asked of it at once.
   */
  askAgain(learner: number, missing: Iterable<string>): void {
    for (const lacking of this.#lacking.values()) lacking.delete(learner);
    for (const log of missing) {
      if (!this.#failures.delete(log) && !this.#lacking.has(log)) continue;
      if (!this.#givers.has(log) && !this.#slow.has(learner)) this.#givers.set(log, learner);
      this.ask(log);
    }
  }

  /** The log was ended. */
  forget(log: string): void {
    this.#queued.delete(log);
    this.#failures.delete(log);
    this.#lacking.delete(log);
    this.#givers.delete(log);
    this.#majorities.delete(log);
  }

  stop(): void {
    this.#isStopped = true;
    for (const copy of this.#running.values()) copy?.close();
  }

  #end(log: string): void {
    this.#running.get(log)?.close();
    this.#running.delete(log);
    const [next] = this.#queued;
    if (next !== undefined && !this.#isStopped) this.#start(next);
  }

  async #take(log: string, question: Question, copy: Copy, learner: number): Promise<Outcome> {
    const { next } = question;
    const parts = new Parts(copy, this.#ports.newHash());
    const head = await parts.header(log, next);
    // That learner has a healthy log, which can replace the damaged one once it has caught up.
    const mayReplace = question.isWhole && head.digest.length > 0 && head.to !== next;
    // Its own words decide: what it gives is applied here only later.
    if (head.to > next || mayReplace) this.#lacking.get(log)?.delete(learner);
    else if (head.layout === 0) this.#lacks(log, learner, copy, question);
    try {
      if (head.to < next)
        throw new SynodError('OUT_OF_RANGE', `log "${log}" ends before slot ${head.to} at ${copy.from}`);
      if (head.layout === 0) await this.#takeChosen(log, parts, next === 0);
      else await this.#ports.applier.exclusively(log, () => this.#takeRows(head, parts, learner));
    } catch (error) {
      const code = error instanceof SynodError ? error.code : undefined;
      // Only space is lacking.
      if (code === 'RESOURCE_EXHAUSTED') this.#lacking.get(log)?.delete(learner);
      throw mayReplace && code === 'OUT_OF_RANGE' ? behindError(head, copy) : error;
    }
    if (head.to > next) this.#givers.set(log, learner);
    return head.layout === 0 ? 'chosen' : 'snapshot';
  }

  async #takeChosen(log: string, parts: Parts, isFirst: boolean): Promise<void> {
    const { applier, waiting, store, limits } = this.#ports;
    for (let part = await parts.batch(); part !== undefined; part = await parts.batch()) {
      const { first, batch, ballot } = readChosen(part);
      const applied = store.progress(log)?.next ?? 0;
      const needed = first - limits.aheadSlots;
      // The machine ignores what lies beyond its window, so it gets time to apply what it has.
      if (needed > applied && !(await waiting.until(log, needed, STALL_MS, false)))
        throw new SynodError('ABORTED', `slots below ${needed} were not applied within ${String(STALL_MS)} ms`);
      await applier.hasRoom(log);
      if (applier.lacksSpace(log) && !(isFirst && (await this.#mayUseLastSpace(log, first, batch))))
        throw new SynodError('RESOURCE_EXHAUSTED', NO_SPACE);
      applier.post({ kind: 'chosen', log, first, batch, ballot });
    }
  }

  /** A replaced learner needs all that acceptors have dropped, and the disks of the others may be nearly full with the same log. */
  async #mayUseLastSpace(log: string, first: number, batch: Batch): Promise<boolean> {
    const { waiting, store, floor } = this.#ports;
    if (first >= floor(log)) return false;
    // The disk shows only what is applied and saved.
    if (first > (store.progress(log)?.next ?? 0) && !(await waiting.until(log, first, STALL_MS, false))) return false;
    await store.save();
    return store.space.left >= LAST_BYTES + 2 * batch.bytes.length;
  }

  async #takeRows({ log, from, to, digest }: CatchUpHeader, parts: Parts, learner: number): Promise<void> {
    const { store, stopped } = this.#ports;
    const isBesideOwn = from > 0 || stopped.of(log) !== undefined;
    // A first copy may use nearly all the space: the disks of the others may be nearly full with the same log.
    const isFull = (): boolean =>
      isBesideOwn ? isShort(store.space, BESIDE_MARGINS) : store.space.left < Math.min(store.space.margin, FULL_BYTES);
    const isOfMajority = this.#majorities.get(log)?.includes(learner) === true;
    const copy = store.copyIn({ log, next: to, digest }, isOfMajority);
    try {
      for (let rows = await parts.rows(), taken = 0; rows !== undefined; rows = await parts.rows()) {
        if (store.isEnded(log)) throw endedError(log);
        // A copy is faster than the removal of an abandoned one, and a file that has filled the disk never shrinks.
        while (isShort(store.space, BESIDE_MARGINS) && store.sweep(SWEPT_ROWS)) await store.save();
        // On a full disk, the saves of all logs would wait behind the copy, and so would all that frees space.
        if (++taken > SMALL_PARTS && isFull()) throw isBesideOwn ? noSpaceError(log) : tooLargeError(log);
        await copy.add(rows);
      }
      await this.#ports.scheduler.run('background', log, this.#untilStopped(copy.load()));
      this.#requireReplaceable(log);
      await copy.finish();
      this.#requireReplaceable(log);
      this.#majorities.delete(log);
      if (isOfMajority) this.#ports.onSettled(log);
      stopped.resume(log);
      // The copy could be read while it was saved, and a reader may have found it damaged.
      for (const again of store.stopped()) if (again.log === log) this.#ports.halt(again);
    } finally {
      copy.close();
    }
  }
}

/** What a learner answers that has no more of the log, or only what is damaged. */
const LACKING: ReadonlySet<string> = new Set(['NOT_FOUND', 'OUT_OF_RANGE', 'FAILED_PRECONDITION']);

function isLacking(error: unknown): boolean {
  return error instanceof SynodError && LACKING.has(error.code);
}

function behindError({ log, to }: CatchUpHeader, copy: Copy): SynodError {
  return new SynodError(
    'UNAVAILABLE',
    `${copy.from} has log "${log}" without damage, but only below slot ${to}. It is copied once that learner has caught up: keep its disk, and give it space if it needs more. If it cannot catch up, see docs/run/alerts.md#synodlogstopped`,
  );
}

function noSpaceError(log: string): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `a copy of log "${log}" does not fit beside the old one on this learner's disk. Give the disk more space; or check that the other learners are ready, stop this one, move its data folder off the disk and start it`,
  );
}

function tooLargeError(log: string): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `a copy of log "${log}" does not fit on this learner's disk: give the disk more space`,
  );
}
