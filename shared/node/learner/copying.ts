/**
 * Copies logs from other learners. Missing slots arrive as chosen batches, which the machine takes as if they had been voted for. A log
 * that is new here, is damaged, or lacks entries that are gone arrives as rows of the other store: its state and the entries that are kept.
 * Nothing of it can be read before its digest has been checked.
 */
import { bytesEqual } from '../../base/batch.ts';
import type { Batch } from '../../base/batch.ts';
import { joined } from '../../base/bytes.ts';
import { SynodError, messageOf } from '../../base/errors.ts';
import { MACHINE_LOG_PREFIX } from '../../machine/machines.ts';
import type { Ballot } from '../../paxos/ballot.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Log } from '../../ports/telemetry.ts';
import { COPY_LAYOUT, inParts } from '../../replica/copies.ts';
import type { CopiedRow } from '../../replica/copies.ts';
import type { Hash } from '../../replica/digest.ts';
import { endedError, stoppedError } from '../../replica/damage.ts';
import type { LearnerStore } from '../../replica/store.ts';
import { NOTHING, readBallot, readBatch, writeBallot } from '../../wire/codec/fields.ts';
import type { CatchUpBatch, CatchUpHeader } from '../../wire/gen/synod/v1/learner.ts';
import type { CatchUpResponse } from '../../wire/gen/synod/v1/learner_service.ts';
import { LARGE_LOG_BYTES, NO_SPACE } from './applier.ts';
import type { Applier } from './applier.ts';
import type { StoppedLogs } from './stopped.ts';
import type { Waiting } from './waiting.ts';

export type CopyPart = NonNullable<CatchUpResponse['part']>;

/** A copy on its way here. */
export interface Copy {
  /** Which learner it comes from, for errors. */
  readonly from: string;
  readonly parts: AsyncIterator<CopyPart>;
  /** Somebody else may answer at that address. If it has nothing, the learner that was meant may still have the log. */
  readonly isUnconfirmed?: boolean;
  /** Ends it; may be called at any time, and more than once. */
  close(): void;
}

export interface CopyLimits {
  /** A log with a state machine keeps so many of its latest entries. A learner that has nothing of a longer log, or of a large one, gets rows. */
  readonly nearSlots: number;
  /** Chosen batches go to the machine up to this far above the applied slots. The machine's window must be larger. */
  readonly aheadSlots: number;
  /** Bytes of values or rows in one part. */
  readonly partBytes: number;
}

export const COPY_LIMITS: CopyLimits = { nearSlots: 10_000, aheadSlots: 10_000, partBytes: 1024 * 1024 };

/** Rows that nobody needs any more are removed a few at a time. */
export const SWEPT_ROWS = 1_000;
const RUNNING_MAX = 4;
const SERVED_MAX = 8;
const STALL_MS = 30_000;
const FAILURES_MAX = 20;
/** A copy of so many parts is taken on a disk that is nearly full, too: it may hold the command that frees the disk. */
const SMALL_PARTS = 4;
/** What a learner answers that has no more of the log, or only what is damaged. */
const LACKING: ReadonlySet<string> = new Set(['NOT_FOUND', 'OUT_OF_RANGE', 'FAILED_PRECONDITION']);

export interface CopyingPorts {
  readonly store: LearnerStore;
  readonly applier: Applier;
  readonly waiting: Waiting;
  readonly newHash: () => Hash;
  readonly log: Log;
  readonly limits: CopyLimits;
  readonly stopped: StoppedLogs;
  /** The learners that can be asked: those that are connected, or all others where none is. */
  readonly learners: () => readonly number[];
  /** Asks a learner for a log from slot `from` on, or for the whole log because the data here is damaged. */
  readonly open: (learner: number, log: string, from: number, whole: boolean) => Copy;
  /** Runs the callback once, in a later turn. */
  readonly soon: (callback: () => void) => void;
  readonly onDone: (outcome: 'chosen' | 'snapshot' | 'failed') => void;
}

/** What a learner is asked for: a log from slot `next` on, or all of it, because it is damaged here. */
interface Question {
  readonly next: number;
  readonly isWhole: boolean;
}

/** The asking side. */
export class Copying {
  readonly #ports: CopyingPorts;
  readonly #running = new Map<string, Copy>();
  /** Logs that wait for their turn. The machine asks for a log again only after a while, and there may be thousands. */
  readonly #queued = new Set<string>();
  /** Copies that failed one after the other, and how often the log was asked for since. */
  readonly #failures = new Map<string, { readonly count: number; passed: number }>();
  /** Learners that do not have more of a log than this one, by log, and what each was asked. */
  readonly #lacking = new Map<string, Map<number, Question>>();
  /** The learner that is asked next for a log: it gave the last copy and keeps the entries that follow, or it has just connected. */
  readonly #givers = new Map<string, number>();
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

  /** Every learner is asked at once. If none could help, the next round comes later each time: a copy that breaks off leaves work behind. */
  #waits(log: string): boolean {
    const failures = this.#failures.get(log);
    if (failures === undefined || failures.passed >= Math.floor(failures.count / this.#ports.learners().length))
      return false;
    failures.passed++;
    return true;
  }

  #start(log: string): void {
    this.#queued.delete(log);
    const { learners, open, onDone } = this.#ports;
    const among = learners();
    // Otherwise a different one each time.
    const learner = among.find((each) => each === this.#givers.get(log)) ?? among[this.#at++ % among.length];
    this.#givers.delete(log);
    if (learner === undefined) return;
    const question = this.#questionAbout(log);
    const failed = (error: unknown, copy?: Copy): void => {
      const count = (this.#failures.get(log)?.count ?? 0) + 1;
      this.#failures.set(log, { count: Math.min(count, FAILURES_MAX), passed: 0 });
      if (copy !== undefined && error instanceof SynodError && LACKING.has(error.code))
        this.#lacks(log, learner, copy, question);
      onDone('failed');
      const fields = { log, learner, error: messageOf(error) };
      this.#ports.log.warn(fields, 'a log could not be copied from another learner');
    };
    let copy: Copy;
    try {
      copy = open(learner, log, question.next, question.isWhole);
    } catch (error) {
      failed(error);
      return;
    }
    this.#running.set(log, copy);
    this.#take(log, question, copy, learner)
      .finally(() => {
        this.#end(log, copy);
      })
      .then(
        (outcome) => {
          this.#failures.delete(log);
          onDone(outcome);
        },
        (error: unknown) => {
          failed(error, copy);
        },
      );
  }

  #questionAbout(log: string): Question {
    const { store, stopped } = this.#ports;
    return { next: store.progress(log)?.next ?? 0, isWhole: stopped.of(log)?.isDamaged === true };
  }

  #lacks(log: string, learner: number, copy: Copy, question: Question): void {
    if (copy.isUnconfirmed === true) return;
    const lacking = this.#lacking.get(log) ?? new Map<number, Question>();
    this.#lacking.set(log, lacking.set(learner, question));
  }

  /** Whether none of these learners can give what is missing of a log: nobody has it any more. */
  isLost(log: string, learners: readonly number[]): boolean {
    const { next, isWhole } = this.#questionAbout(log);
    // An answer to another question says nothing: a learner that once had no more may have gone on, and may have what is damaged here.
    return learners.every((learner) => {
      const asked = this.#lacking.get(log)?.get(learner);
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
      if (!this.#givers.has(log)) this.#givers.set(log, learner);
      this.ask(log);
    }
  }

  /** The log was ended. */
  forget(log: string): void {
    this.#queued.delete(log);
    this.#failures.delete(log);
    this.#lacking.delete(log);
    this.#givers.delete(log);
  }

  stop(): void {
    this.#isStopped = true;
    for (const copy of this.#running.values()) copy.close();
  }

  #end(log: string, copy: Copy): void {
    copy.close();
    this.#running.delete(log);
    const [next] = this.#queued;
    if (next !== undefined && !this.#isStopped) this.#start(next);
  }

  async #take(log: string, question: Question, copy: Copy, learner: number): Promise<'chosen' | 'snapshot'> {
    const { next } = question;
    const parts = new Parts(copy, this.#ports.newHash());
    const head = await parts.header(log, next);
    // Its own words decide: what it gives is applied here only later. Rows may mend a log that has the same end.
    if (head.to > next) this.#lacking.get(log)?.delete(learner);
    else if (head.layout === 0) this.#lacks(log, learner, copy, question);
    if (head.layout === 0) await this.#takeChosen(log, parts);
    else await this.#ports.applier.exclusively(log, () => this.#takeRows(head, parts));
    if (head.to > next) this.#givers.set(log, learner);
    return head.layout === 0 ? 'chosen' : 'snapshot';
  }

  async #takeChosen(log: string, parts: Parts): Promise<void> {
    const { applier, waiting, store, limits } = this.#ports;
    for (let part = await parts.batch(); part !== undefined; part = await parts.batch()) {
      const { first, batch, ballot } = readChosen(part);
      const applied = store.progress(log)?.next ?? 0;
      const needed = first - limits.aheadSlots;
      // The machine ignores what lies beyond its window, so it gets time to apply what it has.
      if (needed > applied && !(await waiting.until(log, needed, STALL_MS, false)))
        throw new SynodError('ABORTED', `slots below ${String(needed)} were not applied within ${String(STALL_MS)} ms`);
      await applier.hasRoom(log);
      if (applier.lacksSpace(log)) throw new SynodError('RESOURCE_EXHAUSTED', NO_SPACE);
      applier.post({ kind: 'chosen', log, first, batch, ballot });
    }
  }

  async #takeRows({ log, from, to, digest }: CatchUpHeader, parts: Parts): Promise<void> {
    const { store, stopped } = this.#ports;
    const requireMendable = (): void => {
      if (!stopped.mayResume(log))
        throw new SynodError('FAILED_PRECONDITION', `log "${log}" was stopped meanwhile, and no copy can mend it`);
    };
    // A first copy may use all the space: the disks of the others may be nearly full with the same log.
    const isBesideOwn = from > 0 || stopped.of(log) !== undefined;
    const copy = store.copyIn({ log, next: to, digest });
    try {
      for (let rows = await parts.rows(), taken = 0; rows !== undefined; rows = await parts.rows()) {
        if (store.isEnded(log)) throw endedError(log);
        // A copy is faster than the removal of an abandoned one, and a file that has filled the disk never shrinks.
        while (store.isNearlyFull && store.sweep(SWEPT_ROWS)) await store.save();
        // On a full disk, the saves of all logs would wait behind the copy, and so would all that frees space.
        if (isBesideOwn && ++taken > SMALL_PARTS && store.isNearlyFull) throw noSpaceError(log);
        await copy.add(rows);
      }
      for (const steps = copy.load(); steps.next().done !== true;) await new Promise<void>(this.#ports.soon);
      requireMendable();
      await copy.finish();
      requireMendable();
      stopped.resume(log);
    } finally {
      copy.close();
    }
  }
}

function noSpaceError(log: string): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `this learner's disk is nearly full, and a copy of log "${log}" does not fit beside the old one. Give the disk more space; or check that the other learners are ready, stop this one, move its data folder off the disk and start it`,
  );
}

function readChosen(part: CatchUpBatch): { first: number; batch: Batch; ballot: Ballot } {
  const batch = readBatch(part.first, part.count, part.values, 'batch');
  return { first: part.first, batch, ballot: readBallot(part.ballot, 'batch.ballot') };
}

/** The parts of a copy in their order: header, batches or rows, end. The sum over all of them must be right. */
class Parts {
  readonly #copy: Copy;
  readonly #sum: Hash;

  constructor(copy: Copy, sum: Hash) {
    this.#copy = copy;
    this.#sum = sum;
  }

  async header(log: string, from: number): Promise<CatchUpHeader> {
    const part = await this.#read();
    if (part?.$case !== 'header') throw this.#fault('did not begin with a header');
    const { value } = part;
    if (value.log === log && value.to < from)
      throw new SynodError('OUT_OF_RANGE', `log "${log}" ends before slot ${String(value.to)} at ${this.#copy.from}`);
    if (value.log !== log || value.from !== from)
      throw this.#fault(`is about slots ${String(value.from)} to ${String(value.to)} of log "${value.log}"`);
    if (value.layout > COPY_LAYOUT) throw this.#fault(`has layout ${String(value.layout)}, which was not asked for`);
    return value;
  }

  /** The next batch, undefined after the last. */
  async batch(): Promise<CatchUpBatch | undefined> {
    const part = await this.#read();
    if (part?.$case !== 'batch') {
      this.#end(part);
      return undefined;
    }
    this.#sum.update(part.value.values);
    return part.value;
  }

  /** The next rows, undefined after the last. */
  async rows(): Promise<readonly CopiedRow[] | undefined> {
    const part = await this.#read();
    if (part?.$case !== 'rows') {
      this.#end(part);
      return undefined;
    }
    addRows(this.#sum, part.value.rows);
    return part.value.rows;
  }

  /** Checks the last part. */
  #end(part: CopyPart | undefined): void {
    if (part?.$case !== 'end') throw this.#fault('broke off');
    if (!bytesEqual(this.#sum.digest(), part.value.sum)) throw this.#fault('does not have the sum that it names');
  }

  async #read(): Promise<CopyPart | undefined> {
    const next = await this.#copy.parts.next();
    return next.done === true ? undefined : next.value;
  }

  #fault(what: string): SynodError {
    return new SynodError('DATA_LOSS', `the copy from ${this.#copy.from} ${what}`);
  }
}

function addRows(sum: Hash, rows: readonly CopiedRow[]): void {
  // At once: for a short row, the call costs more than the hashing.
  const pieces: Uint8Array[] = [];
  for (const { key, value } of rows) pieces.push(key, value);
  sum.update(joined(pieces));
}

// ── the answering side ───────────────────────────────────────────────────────────────────────────────────────────────

export interface CopyRequest {
  readonly log: string;
  readonly from: number;
  /** The newest layout of rows that the other learner reads; 0 for none. */
  readonly layout: number;
  /** The other learner's data is damaged: it wants rows, however few slots it is behind. */
  readonly whole: boolean;
}

export class CopySource {
  readonly #store: LearnerStore;
  readonly #stopped: StoppedLogs;
  readonly #newHash: () => Hash;
  readonly #limits: CopyLimits;
  readonly #clock: Clock;
  readonly #soon: CopyingPorts['soon'];
  /** Where recent copies of logs with a state machine go on, and until when their readers are waited for. */
  readonly #needed = new Map<{ readonly log: string; readonly slot: number }, number>();
  #served = 0;

  constructor(
    store: LearnerStore,
    stopped: StoppedLogs,
    newHash: () => Hash,
    limits: CopyLimits,
    { clock, soon }: { readonly clock: Clock } & Pick<CopyingPorts, 'soon'>,
  ) {
    this.#soon = soon;
    this.#clock = clock;
    this.#store = store;
    this.#stopped = stopped;
    this.#newHash = newHash;
    this.#limits = limits;
  }

  get isServing(): boolean {
    return this.#served > 0;
  }

  /**
   * The first slot of each log that a learner which copies it still needs. If what is chosen during a copy were dropped, that learner would
   * need all rows again, and never catch up under load. Space for this learner's own logs comes first.
   */
  needed(): Map<string, number> {
    const slots = new Map<string, number>();
    for (const [need, until] of this.#needed)
      if (until <= this.#clock.now()) this.#needed.delete(need);
      else slots.set(need.log, Math.min(need.slot, slots.get(need.log) ?? Infinity));
    if (slots.size > 0 && this.#store.isNearlyFull) slots.clear();
    return slots;
  }

  /**
   * The parts of a copy, read as they are asked for. Throws RESOURCE_EXHAUSTED when too many copies are being made, FAILED_PRECONDITION for
   * a log that is stopped here at `from` or below, UNAVAILABLE if there is more of it that cannot be given now, and the errors of
   * `LearnerStore.copyOut` and `readBatches`.
   */
  *parts(request: CopyRequest): Generator<CopyPart, void, undefined> {
    const { log, from } = request;
    // R11: a state that other learners do not share must not spread. What is damaged here may be sound there.
    const stopped = this.#stopped.of(log);
    // The learner that asks has not heard of the end yet, and lacks nothing.
    if (stopped?.isEnded === true) throw new SynodError('UNAVAILABLE', stoppedError(stopped).message);
    const areRows = this.#areRowsBetter(request);
    const { next = 0 } = this.#store.progress(log) ?? {};
    // A dispute may end. Until then, the learner that asks must not take the log for lost, and be ready without it.
    if (stopped !== undefined && from >= stopped.slot && !areRows)
      throw new SynodError(from < next ? 'UNAVAILABLE' : 'FAILED_PRECONDITION', stoppedError(stopped).message);
    if (this.#served >= SERVED_MAX)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${String(this.#served)} logs are being copied from here; the limit is ${String(SERVED_MAX)}`,
      );
    const need = { log, slot: areRows ? next : from };
    this.#served++;
    try {
      for (const part of areRows ? this.#rows(log, from) : this.#batches(log, from)) {
        if (this.#store.hasMachine(log)) this.#needed.set(need, this.#clock.now() + STALL_MS);
        yield part;
      }
    } finally {
      this.#served--;
    }
  }

  /** The same, but rows wait for the end of a long command: in the middle of one, there is no state to give. A large session table is loaded in steps. */
  async *partsInTurn(request: CopyRequest, applier: Applier): AsyncGenerator<CopyPart, void, undefined> {
    const parts = this.parts(request);
    const begin = (): IteratorResult<CopyPart, void> => parts.next();
    try {
      if (this.#areRowsBetter(request))
        for (const steps = this.#store.load(request.log); steps.next().done !== true;)
          await new Promise<void>(this.#soon);
      const first = this.#areRowsBetter(request)
        ? await applier.betweenCommands(request.log, STALL_MS, begin)
        : begin();
      if (first.done !== true) yield first.value;
      yield* parts;
    } finally {
      parts.return();
    }
  }

  /** Rows need space beside the log that they replace. So a learner that has a sound log gets them only if the entries are gone. */
  #areRowsBetter({ log, from, layout, whole }: CopyRequest): boolean {
    const { first = 0, next = 0, bytes = 0 } = this.#store.progress(log) ?? {};
    if (layout < COPY_LAYOUT || next === 0 || this.#stopped.isDisputed(log)) return false;
    const stopped = this.#stopped.of(log);
    // A log that stopped at its end has sound rows, which may be all that is left of its commands.
    if (stopped !== undefined && (stopped.isDamaged === true || stopped.slot < next))
      return whole && stopped.isDamaged === true;
    if (whole || from < first) return true;
    if (from > 0) return false;
    // The commands need not lead to these rows any more: a restored cluster has others.
    if (log.startsWith(MACHINE_LOG_PREFIX) || this.#store.hasMachine(log)) return true;
    // Batches of a large log would stop once the other disk is nearly full, as this one may be. A first copy of rows goes on.
    return next > this.#limits.nearSlots || bytes >= LARGE_LOG_BYTES;
  }

  *#rows(log: string, from: number): Generator<CopyPart, void> {
    const copy = this.#store.copyOut(log);
    const { next } = copy.header;
    // Without the module, the digest leaves out the rows. Their fingerprint is checked in any case.
    const digest = this.#store.missingMachine(log) === undefined ? copy.header.digest : NOTHING;
    const sum = this.#newHash();
    try {
      yield { $case: 'header', value: { log, from, to: next, layout: COPY_LAYOUT, digest } };
      for (const rows of inParts(copy.rows, this.#limits.partBytes)) {
        addRows(sum, rows);
        yield { $case: 'rows', value: { rows } };
      }
      yield { $case: 'end', value: { sum: sum.digest() } };
    } finally {
      copy.close();
    }
  }

  *#batches(log: string, from: number): Generator<CopyPart, void> {
    const progress = this.#store.progress(log);
    if (progress === undefined) throw new SynodError('NOT_FOUND', `log "${log}" is not known here`);
    const to = Math.min(progress.next, this.#stopped.of(log)?.slot ?? Infinity);
    if (from > to)
      throw new SynodError(
        'OUT_OF_RANGE',
        `log "${log}" ends before slot ${String(to)} here; a copy from slot ${String(from)} was asked for`,
      );
    const sum = this.#newHash();
    yield { $case: 'header', value: { log, from, to, layout: 0, digest: NOTHING } };
    for (let at = from; at < to;) {
      // Rows can take their place, now or when a dispute has ended: the log is not lost.
      if (at < (this.#store.progress(log)?.first ?? 0) && this.#stopped.of(log)?.isDamaged !== true)
        throw new SynodError('UNAVAILABLE', `slot ${String(at)} of log "${log}" is gone here; ask again for its rows`);
      const batches = this.#store.readBatches(log, at, to, this.#limits.partBytes);
      for (const { first, batch, ballot } of batches) {
        sum.update(batch.bytes);
        at = first + batch.count;
        yield {
          $case: 'batch',
          value: { first, count: batch.count, values: batch.bytes, ballot: writeBallot(ballot) },
        };
      }
      if (batches.length === 0)
        throw new SynodError('INTERNAL', `slot ${String(at)} of log "${log}" cannot be read here`);
    }
    yield { $case: 'end', value: { sum: sum.digest() } };
  }
}
