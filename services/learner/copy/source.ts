/**
 * Sends copies of logs to other learners and to backups, as chosen batches or as rows. `receive.ts` is the receiving
 * side.
 */
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import { COPY_LAYOUT, inParts } from '#shared/replica/copies.ts';
import type { CopyOut } from '#shared/replica/copies.ts';
import { stoppedError } from '#shared/replica/damage.ts';
import { addRows } from '#shared/replica/parts.ts';
import type { CopyPart, CopyQuery } from '#shared/replica/parts.ts';
import type { Stopped } from '#shared/replica/types.ts';
import { writeBallot } from '#shared/wire/codec/fields.ts';
import { STALL_MS } from './receive.ts';
import type { ReceivingNode } from './receive.ts';

export interface CopyRequest extends CopyQuery {
  /** The newest row layout that the receiver understands, or 0 if it accepts only batches. */
  readonly layout: number;
}

type CopyingNode = Pick<ReceivingNode, 'replica' | 'followed' | 'scheduler' | 'copyLimits' | 'newHash'> & {
  readonly missing: { isLost(log: string): boolean };
};

/**
 * A claim that keeps a log's entries from `slot` on from being dropped, because the receiver of a copy still needs
 * them.
 */
interface Need {
  readonly log: string;
  readonly slot: number;
  /** The slot at which the copy ended, if it consisted of batches. */
  end?: number;
}

/** Maximum number of concurrent outgoing copies, each of which may hold a disk snapshot. */
const SERVED_MAX = 8;

export class CopySource {
  readonly #node: CopyingNode;
  readonly #clock: Clock;
  /** The claims of recent copies of state machine logs, each with the time at which it expires. */
  readonly #needed = new Map<Need, number>();
  /** The outgoing copies in progress. A copy of rows maps to its snapshot. */
  readonly #open = new Map<CopyRequest, CopyOut | undefined>();

  constructor(node: CopyingNode, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  /**
   * Returns, for each log, the first slot that the receiver of a copy still needs. If entries chosen during a copy were
   * dropped, the receiver would need all rows again, and would never catch up under load. Returns nothing while the
   * disk is nearly full.
   */
  needed(): Map<string, number> {
    const slots = new Map<string, number>();
    for (const [need, until] of this.#needed)
      if (until <= this.#clock.now()) this.#needed.delete(need);
      else slots.set(need.log, Math.min(need.slot, slots.get(need.log) ?? Infinity));
    if (slots.size > 0 && this.#node.replica.isNearlyFull) slots.clear();
    return slots;
  }

  /**
   * Call this before `parts`. It loads the session table in the background, because a copy of rows needs it for the
   * digest and loading may take seconds.
   */
  async prepare(request: CopyRequest): Promise<void> {
    const { replica, scheduler } = this.#node;
    const load = this.#areRowsBetter(request) ? replica.load(request.log) : undefined;
    if (load?.next().done === false) await scheduler.run('background', request.log, load);
  }

  /**
   * Generates the parts of a copy, reading them on demand. Throws NOT_FOUND, OUT_OF_RANGE or FAILED_PRECONDITION if
   * this learner has no more of the log, and UNAVAILABLE or RESOURCE_EXHAUSTED if it has more but cannot send it now.
   */
  *parts(given: CopyRequest): Generator<CopyPart, void, undefined> {
    const { replica, followed } = this.#node;
    const { log, from } = given;
    const areRows = this.#areRowsBetter(given);
    const { next = 0 } = replica.progress(log) ?? {};
    const stopped = followed.stopOf(log);
    this.#requireSendable(given, next, stopped, areRows);
    // A request that starts where an earlier copy ended shows that the earlier one arrived, so release its claim.
    // Otherwise a running backup would always pin the last `STALL_MS` of entries.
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

  /**
   * Throws RESOURCE_EXHAUSTED if a copy's snapshot is about to fill the disk. Call this while waiting for the receiver
   * to read a part.
   */
  requireSpace(request: CopyRequest): void {
    if (this.#open.get(request)?.isTooCostly() !== true) return;
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `the disk of the learner that gives the copy of log "${request.log}" fills while the copy is read. Give that disk more space, or write less until the copy is done`,
    );
  }

  #requireSendable(
    { log, from, whole }: CopyRequest,
    next: number,
    stopped: Stopped | undefined,
    areRows: boolean,
  ): void {
    if (stopped !== undefined) {
      const refuse = (code: SynodError['code']): SynodError =>
        new SynodError(code, stoppedError(stopped).message).because('log-stopped');
      // The requester has not yet learned that the log was ended. Respond UNAVAILABLE, so that it does not count the
      // log as lost.
      if (stopped.isEnded === true) throw refuse('UNAVAILABLE');
      if (whole && stopped.isDamaged === true) throw refuse('FAILED_PRECONDITION');
      // R11: do not spread a state that other learners dispute. If this learner has more slots, respond UNAVAILABLE:
      // the dispute may end, so the requester must not count the log as lost.
      if (from >= stopped.slot && !areRows) throw refuse(from < next ? 'UNAVAILABLE' : 'FAILED_PRECONDITION');
    } else if (whole && next < from && !log.startsWith(MACHINE_LOG_PREFIX) && this.#node.missing.isLost(log))
      // This learner can never catch up, so do not let the requester wait for it. State machines are exempt, because
      // even old rows are worth waiting for.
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

  /**
   * Whether to send rows instead of batches. Rows need disk space beside the log that they replace, so a requester with
   * an intact part of the log gets them only if the entries are gone.
   */
  #areRowsBetter({ log: name, from, layout, whole }: CopyRequest): boolean {
    const { replica, followed, copyLimits } = this.#node;
    const { first = 0, next = 0 } = replica.progress(name) ?? {};
    const log = followed.find(name);
    if (layout < COPY_LAYOUT || next === 0 || log?.differing !== undefined) return false;
    // A log that stopped at its end without damage can still send its rows, which may be all that is left of its
    // commands.
    if (log?.fault !== undefined && (log.isDamaged || log.fault.slot < next)) return false;
    if (whole || from < first) return true;
    // A requester with nothing gets rows for a long log, and for any state machine: a restore may have changed its
    // rows, so replaying its commands need not reproduce them.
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
      // Respond UNAVAILABLE, so that the requester does not count the log as lost. This learner can send rows instead,
      // now or once a divergence has ended.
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
