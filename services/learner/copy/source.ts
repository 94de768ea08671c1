/** Gives copies of logs to other learners: as chosen batches, or as rows. `copying.ts` is the side that asks. */
import { SynodError } from '../../../shared/base/errors.ts';
import { MACHINE_LOG_PREFIX } from '../../../shared/machine/machines.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { COPY_LAYOUT, inParts } from '../../../shared/replica/copies.ts';
import type { CopiedRow } from '../../../shared/replica/pieces.ts';
import { stoppedError } from '../../../shared/replica/damage.ts';
import type { Hash } from '../../../shared/replica/digest.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { NOTHING, writeBallot } from '../../../shared/wire/codec/fields.ts';
import type { Applier } from '../apply/applier.ts';
import { STALL_MS } from './copying.ts';
import { addRows } from '../../../shared/replica/parts.ts';
import type { CopyingPorts, CopyLimits } from './copying.ts';
import type { CopyPart, CopyQuestion } from '../../../shared/replica/parts.ts';
import type { StoppedLogs } from '../stopped.ts';

const SERVED_MAX = 8;
/** While a copy of rows is open, writes use no page again. If space gets short, it must be read at 1 MiB a second, with some seconds to spare. */
const SLOW_READER = { bytesPerMs: 1024, spareMs: 10_000 };

export interface CopyRequest extends CopyQuestion {
  /** The newest layout of rows that the other learner reads; 0 for none. */
  readonly layout: number;
}

interface CopySourcePorts extends Pick<CopyingPorts, 'scheduler'> {
  readonly clock: Clock;
  /** A copy has met a damaged row in a plain log that was taken for healthy. */
  readonly onDamage: () => void;
  /** Whether this learner lacks values of a log that nobody can give. */
  readonly isLost: (log: string) => boolean;
}

export class CopySource {
  readonly #store: Replica;
  readonly #stopped: StoppedLogs;
  readonly #newHash: () => Hash;
  readonly #limits: CopyLimits;
  readonly #ports: CopySourcePorts;
  /** Where recent copies of logs with a state machine go on, and until when their readers are waited for. */
  readonly #needed = new Map<{ readonly log: string; readonly slot: number }, number>();
  /** For each open copy of rows: whether it is read too slowly for the space that is left. */
  readonly #isTooSlow = new Map<CopyRequest, () => boolean>();
  #served = 0;

  constructor(store: Replica, stopped: StoppedLogs, newHash: () => Hash, limits: CopyLimits, ports: CopySourcePorts) {
    this.#ports = ports;
    this.#store = store;
    this.#stopped = stopped;
    this.#newHash = newHash;
    this.#limits = limits;
  }

  /**
   * The first slot of each log that a learner which copies it still needs. If what is chosen during a copy were dropped, that learner would
   * need all rows again, and never catch up under load. Space for this learner's own logs comes first.
   */
  needed(): Map<string, number> {
    const slots = new Map<string, number>();
    for (const [need, until] of this.#needed)
      if (until <= this.#ports.clock.now()) this.#needed.delete(need);
      else slots.set(need.log, Math.min(need.slot, slots.get(need.log) ?? Infinity));
    if (slots.size > 0 && this.#store.isNearlyFull) slots.clear();
    return slots;
  }

  /**
   * The parts of a copy, read as they are asked for. Throws RESOURCE_EXHAUSTED when too many copies are being made, FAILED_PRECONDITION for
   * a log that is stopped here at `from` or below, or damaged and wanted whole, UNAVAILABLE if there is more of it that cannot be given
   * now, OUT_OF_RANGE if it ends below `from`, and the errors of `Replica.copyOut` and `readBatches`.
   */
  *parts(request: CopyRequest): Generator<CopyPart, void, undefined> {
    const { log, from } = request;
    // R11: a state that other learners do not share must not spread.
    const stopped = this.#stopped.of(log);
    // The learner that asks has not heard of the end yet, and lacks nothing.
    if (stopped?.isEnded === true)
      throw new SynodError('UNAVAILABLE', stoppedError(stopped).message).because('log-stopped');
    const areRows = this.#areRowsBetter(request);
    const { next = 0 } = this.#store.progress(log) ?? {};
    // Otherwise the asker would wait for this learner to catch up. The rows of a state machine are worth that, however old they are.
    if (request.whole && stopped === undefined && next < from && this.#isPlain(log) && this.#ports.isLost(log))
      throw new SynodError(
        'OUT_OF_RANGE',
        `log "${log}" ends before slot ${next} here, and no learner has what follows`,
      );
    if (request.whole && stopped?.isDamaged === true)
      throw new SynodError('FAILED_PRECONDITION', stoppedError(stopped).message).because('log-stopped');
    // A divergence may end. Until then, the learner that asks must not take the log for lost, and be ready without it.
    if (stopped !== undefined && from >= stopped.slot && !areRows)
      throw new SynodError(from < next ? 'UNAVAILABLE' : 'FAILED_PRECONDITION', stoppedError(stopped).message).because(
        'log-stopped',
      );
    const to = Math.min(next, stopped?.slot ?? Infinity);
    if (this.#served >= SERVED_MAX)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${this.#served} logs are being copied from here; the limit is ${String(SERVED_MAX)}`,
      );
    const need = { log, slot: areRows ? next : from };
    this.#served++;
    try {
      for (const part of areRows ? this.#rows(request) : this.#batches(log, from, to)) {
        if (this.#store.hasMachine(log)) this.#needed.set(need, this.#ports.clock.now() + STALL_MS);
        yield part;
      }
    } finally {
      this.#served--;
    }
  }

  /** The same, but rows wait for the end of a long command: in the middle of one, there is no state to give. A large session table is loaded in steps. */
  async *partsBetweenCommands(request: CopyRequest, applier: Applier): AsyncGenerator<CopyPart, void, undefined> {
    const parts = this.parts(request);
    const begin = (): IteratorResult<CopyPart, void> => parts.next();
    try {
      const load = this.#areRowsBetter(request) ? this.#store.load(request.log) : undefined;
      if (load?.next().done === false) await this.#ports.scheduler.run('background', request.log, load);
      const first = this.#areRowsBetter(request)
        ? await applier.betweenCommands(request.log, STALL_MS, begin)
        : begin();
      if (first.done !== true) yield first.value;
      yield* parts;
    } finally {
      parts.return();
    }
  }

  /** Throws RESOURCE_EXHAUSTED if a copy is read too slowly for the space that is left. Call it while a part waits for its reader. */
  requirePace(request: CopyRequest): void {
    if (this.#isTooSlow.get(request)?.() === true) throw readSlowlyError(request.log);
  }

  #isPlain(log: string): boolean {
    return !log.startsWith(MACHINE_LOG_PREFIX) && !this.#store.hasMachine(log);
  }

  /** Rows need space beside the log that they replace. So a learner that has a healthy log gets them only if the entries are gone. */
  #areRowsBetter({ log, from, layout, whole }: CopyRequest): boolean {
    const { first = 0, next = 0 } = this.#store.progress(log) ?? {};
    if (layout < COPY_LAYOUT || next === 0 || this.#stopped.hasDiverged(log)) return false;
    const stopped = this.#stopped.of(log);
    // A log that stopped at its end has healthy rows, which may be all that is left of its commands.
    if (stopped !== undefined && (stopped.isDamaged === true || stopped.slot < next)) return false;
    if (whole || from < first) return true;
    // The commands need not lead to these rows any more: a restored cluster has others.
    return from === 0 && (!this.#isPlain(log) || next > this.#limits.nearSlots);
  }

  *#rows(request: CopyRequest): Generator<CopyPart, void> {
    const { log, from } = request;
    const copy = this.#store.copyOut(log);
    const { next } = copy.header;
    // Without the module, the digest leaves out the rows. Their fingerprint is checked in any case.
    const digest = this.#store.missingMachine(log) === undefined ? copy.header.digest : NOTHING;
    const isPlain = this.#isPlain(log);
    const sum = this.#newHash();
    let dueAt = this.#ports.clock.now() + SLOW_READER.spareMs;
    this.#isTooSlow.set(request, () => this.#ports.clock.now() > dueAt && copy.isTooCostly());
    try {
      yield { $case: 'header', value: { log, from, to: next, layout: COPY_LAYOUT, digest } };
      for (const rows of inParts(copy.rows, this.#limits.partBytes)) {
        // No copy of these rows will succeed. Once the log has stopped here, the slots below the damage are given as batches.
        if (isPlain && rows.some(isDamaged) && this.#stopped.of(log)?.isDamaged !== true) this.#ports.onDamage();
        this.requirePace(request);
        const now = this.#ports.clock.now();
        const bytes = rows.reduce((all, { key, value }) => all + key.length + value.length, 0);
        dueAt = Math.min(Math.max(dueAt, now) + bytes / SLOW_READER.bytesPerMs, now + SLOW_READER.spareMs);
        addRows(sum, rows);
        yield { $case: 'rows', value: { rows } };
      }
      yield { $case: 'end', value: { sum: sum.digest() } };
    } finally {
      this.#isTooSlow.delete(request);
      copy.close();
    }
  }

  *#batches(log: string, from: number, to: number): Generator<CopyPart, void> {
    if (this.#store.progress(log) === undefined) throw new SynodError('NOT_FOUND', `log "${log}" is not known here`);
    if (from > to)
      throw new SynodError(
        'OUT_OF_RANGE',
        `log "${log}" ends before slot ${to} here; a copy from slot ${from} was asked for`,
      );
    const sum = this.#newHash();
    yield { $case: 'header', value: { log, from, to, layout: 0, digest: NOTHING } };
    for (let at = from; at < to;) {
      // Rows can take their place, now or when a divergence has ended: the log is not lost.
      if (at < (this.#store.progress(log)?.first ?? 0) && this.#stopped.of(log)?.isDamaged !== true)
        throw new SynodError('UNAVAILABLE', `slot ${at} of log "${log}" is gone here; ask again for its rows`);
      const batches = this.#store.readBatches(log, at, to, this.#limits.partBytes);
      for (const { first, batch, ballot } of batches) {
        sum.update(batch.bytes);
        at = first + batch.count;
        yield {
          $case: 'batch',
          value: { first, count: batch.count, values: batch.bytes, ballot: writeBallot(ballot) },
        };
      }
      if (batches.length === 0) throw new SynodError('INTERNAL', `slot ${at} of log "${log}" cannot be read here`);
    }
    yield { $case: 'end', value: { sum: sum.digest() } };
  }
}

function isDamaged({ value }: CopiedRow): boolean {
  return value.length === 0;
}

function readSlowlyError(log: string): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `the copy of log "${log}" is read at less than 1 MiB a second, and the disk of the learner that gives it fills meanwhile. Give that disk more space, or write less until the copy is done`,
  );
}
