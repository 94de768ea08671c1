/** Gives copies of logs to other learners and to backups: as chosen batches, or as rows. `taking.ts` is the other side. */
import type { Clock } from '../../../shared/base/clock.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { MACHINE_LOG_PREFIX } from '../../../shared/machine/machines.ts';
import { COPY_LAYOUT, inParts } from '../../../shared/replica/copies.ts';
import type { CopyOut } from '../../../shared/replica/copies.ts';
import { stoppedError } from '../../../shared/replica/damage.ts';
import { addRows } from '../../../shared/replica/parts.ts';
import type { CopyPart, CopyQuestion } from '../../../shared/replica/parts.ts';
import type { Stopped } from '../../../shared/replica/types.ts';
import { writeBallot } from '../../../shared/wire/codec/fields.ts';
import { STALL_MS } from './taking.ts';
import type { Taker } from './taking.ts';

export interface CopyRequest extends CopyQuestion {
  /** The newest layout of rows that the other side reads; 0 if it takes only batches. */
  readonly layout: number;
}

type Giver = Pick<Taker, 'replica' | 'followed' | 'scheduler' | 'copyLimits' | 'newHash'> & {
  readonly missing: { isLost(log: string): boolean };
};

/** The reader of a copy needs the entries of its log from `slot` on. */
interface Need {
  readonly log: string;
  readonly slot: number;
  /** Where the copy has ended, if it was one of batches. */
  end?: number;
}

/** Each copy that is being given may hold a snapshot of the disk, so their number is limited. */
const SERVED_MAX = 8;

export class CopySource {
  readonly #node: Giver;
  readonly #clock: Clock;
  /** Where recent copies of logs with a state machine go on, and until when their readers are waited for. */
  readonly #needed = new Map<Need, number>();
  /** The copies that are being given; for those of rows, with their snapshots. */
  readonly #open = new Map<CopyRequest, CopyOut | undefined>();

  constructor(node: Giver, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  /**
   * The first slot of each log that a learner which copies it still needs. If what is chosen during a copy were dropped, that learner
   * would need all rows again, and never catch up under load. Space for this learner's own logs comes first.
   */
  needed(): Map<string, number> {
    const slots = new Map<string, number>();
    for (const [need, until] of this.#needed)
      if (until <= this.#clock.now()) this.#needed.delete(need);
      else slots.set(need.log, Math.min(need.slot, slots.get(need.log) ?? Infinity));
    if (slots.size > 0 && this.#node.replica.isNearlyFull) slots.clear();
    return slots;
  }

  /** Call it before `parts`. The digest in a copy of rows needs the session table, which may take seconds to load. */
  async prepare(request: CopyRequest): Promise<void> {
    const { replica, scheduler } = this.#node;
    const load = this.#areRowsBetter(request) ? replica.load(request.log) : undefined;
    if (load?.next().done === false) await scheduler.run('background', request.log, load);
  }

  /**
   * The parts of a copy, read as they are asked for. It throws NOT_FOUND, OUT_OF_RANGE or FAILED_PRECONDITION if this learner has no
   * more of the log, and UNAVAILABLE or RESOURCE_EXHAUSTED if it has more and cannot give it now.
   */
  *parts(given: CopyRequest): Generator<CopyPart, void, undefined> {
    const { replica, followed } = this.#node;
    const { log, from } = given;
    const areRows = this.#areRowsBetter(given);
    const { next = 0 } = replica.progress(log) ?? {};
    const stopped = followed.stopOf(log);
    this.#requireGivable(given, next, stopped, areRows);
    // A reader that goes on where its last batches ended has all of them. Otherwise a backup would always keep the last `STALL_MS` of entries.
    const last = this.#needed.keys().find((each) => each.log === log && each.end === from);
    if (last !== undefined) this.#needed.delete(last);
    const need: Need = { log, slot: areRows ? next : from };
    try {
      const copy = areRows ? replica.copyOut(log) : undefined;
      this.#open.set(given, copy);
      for (const part of copy
        ? this.#rows(given, copy)
        : this.#batches(log, from, Math.min(next, stopped?.slot ?? Infinity))) {
        if (replica.hasMachine(log)) this.#needed.set(need, this.#clock.now() + STALL_MS);
        if (part.$case === 'end' && !areRows) need.end = next;
        yield part;
      }
    } finally {
      this.#open.get(given)?.close();
      this.#open.delete(given);
    }
  }

  /** Throws RESOURCE_EXHAUSTED if the snapshot of a copy is filling the disk. Call it while a part waits for its reader. */
  requireSpace(request: CopyRequest): void {
    if (this.#open.get(request)?.isTooCostly() !== true) return;
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `the disk of the learner that gives the copy of log "${request.log}" fills while the copy is read. Give that disk more space, or write less until the copy is done`,
    );
  }

  #requireGivable(
    { log, from, whole }: CopyRequest,
    next: number,
    stopped: Stopped | undefined,
    areRows: boolean,
  ): void {
    if (stopped !== undefined) {
      const refuse = (code: SynodError['code']): SynodError =>
        new SynodError(code, stoppedError(stopped).message).because('log-stopped');
      // The learner that asks has not heard of the end yet, and lacks nothing.
      if (stopped.isEnded === true) throw refuse('UNAVAILABLE');
      if (whole && stopped.isDamaged === true) throw refuse('FAILED_PRECONDITION');
      // A state that others do not share must not spread (R11). But a divergence may end, so the log must not be taken for lost.
      if (from >= stopped.slot && !areRows) throw refuse(from < next ? 'UNAVAILABLE' : 'FAILED_PRECONDITION');
    } else if (whole && next < from && !log.startsWith(MACHINE_LOG_PREFIX) && this.#node.missing.isLost(log))
      // Otherwise the asker would wait for this learner to catch up. The rows of a state machine are worth that, however old they are.
      throw new SynodError(
        'OUT_OF_RANGE',
        `log "${log}" ends before slot ${next} here, and no learner has what follows`,
      );
    if (this.#open.size >= SERVED_MAX)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${this.#open.size} logs are being copied from here; the limit is ${SERVED_MAX}`,
      );
  }

  /** Rows need space beside the log that they replace. So a learner that has a sound log gets them only if the entries are gone. */
  #areRowsBetter({ log: name, from, layout, whole }: CopyRequest): boolean {
    const { replica, followed, copyLimits } = this.#node;
    const { first = 0, next = 0 } = replica.progress(name) ?? {};
    const log = followed.find(name);
    if (layout < COPY_LAYOUT || next === 0 || log?.differing !== undefined) return false;
    // A log that has stopped at its end has sound rows, which may be all that is left of its commands.
    if (log?.fault !== undefined && (log.isDamaged || log.fault.slot < next)) return false;
    if (whole || from < first) return true;
    // The commands of a state machine need not lead to its rows any more: a restore may have changed those.
    return (
      from === 0 && (name.startsWith(MACHINE_LOG_PREFIX) || replica.hasMachine(name) || next > copyLimits.nearSlots)
    );
  }

  *#rows(request: CopyRequest, copy: CopyOut): Generator<CopyPart, void> {
    const { log, next, digest } = copy.header;
    const sum = this.#node.newHash();
    yield { $case: 'header', value: { log, from: request.from, to: next, layout: COPY_LAYOUT, digest } };
    for (const rows of inParts(copy.rows(), this.#node.copyLimits.partBytes)) {
      this.requireSpace(request);
      addRows(sum, rows);
      yield { $case: 'rows', value: { rows } };
    }
    yield { $case: 'end', value: { sum: sum.digest() } };
  }

  *#batches(log: string, from: number, to: number): Generator<CopyPart, void> {
    const { replica, followed, copyLimits, newHash } = this.#node;
    if (replica.progress(log) === undefined) throw new SynodError('NOT_FOUND', `log "${log}" is not known here`);
    if (from > to)
      throw new SynodError(
        'OUT_OF_RANGE',
        `log "${log}" ends before slot ${to} here; a copy from slot ${from} was asked for`,
      );
    const sum = newHash();
    yield { $case: 'header', value: { log, from, to, layout: 0, digest: new Uint8Array(0) } };
    for (let at = from; at < to;) {
      // Rows can take the place of dropped entries, now or when a divergence has ended, so the log is not lost.
      if (at < (replica.progress(log)?.first ?? 0) && followed.find(log)?.isDamaged !== true)
        throw new SynodError('UNAVAILABLE', `slot ${at} of log "${log}" is gone here; ask again for its rows`);
      const batches = replica.readBatches(log, at, to, copyLimits.partBytes);
      if (batches.length === 0) throw new SynodError('INTERNAL', `slot ${at} of log "${log}" cannot be read here`);
      for (const { first, batch, ballot } of batches) {
        sum.update(batch.bytes);
        at = first + batch.count;
        yield {
          $case: 'batch',
          value: { first, count: batch.count, values: batch.bytes, ballot: writeBallot(ballot) },
        };
      }
    }
    yield { $case: 'end', value: { sum: sum.digest() } };
  }
}
