/** The errors for a log that is damaged, stopped, trimmed or ended at a learner. */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { describeRow } from './keys.ts';
import type { Stopped } from './types.ts';

/** The end of the error message for system logs, whose stop also affects other logs. */
const CONSEQUENCES = new Map([
  [STORES_LOG, 'but created stores may not be served here'],
  [RETENTION_LOG, 'and other logs go on, but none is trimmed or ended here, so the disk fills'],
]);

/** Stored data of one log is missing or corrupt. That log stops at this learner, and the others continue. */
export class Damage extends Error {
  override readonly name = 'Damage';
  /** All slots below this one can still be read. If undefined, all applied slots can. */
  readonly slot: number | undefined;
  /** The damage affects only entries below this slot. Infinity if it may affect other kinds of rows. */
  readonly below: number;
  readonly what: string;

  /** `what` completes the sentence "log X …", for example "has no batch for slot 7". */
  constructor(log: string, what: string, slot?: number, below = Infinity) {
    super(
      `log "${log}" of the learner's replica ${what}. The learner copies the log anew, as soon as another learner has it whole. If none has, see docs/run/alerts.md#synodlogstopped`,
    );
    this.slot = slot;
    this.below = below;
    this.what = what;
  }
}

/** Wraps any error in a `Damage`: a row that cannot be decoded counts as damaged, even if its checksum is right. */
export function asDamage(log: string, error: unknown): Damage {
  return error instanceof Damage ? error : new Damage(log, `cannot be read: ${messageOf(error)}`);
}

/**
 * A command or a store needs more memory or disk space than this learner has. The log stops, although its data is
 * intact.
 */
export class TooLarge extends Error {
  override readonly name = 'TooLarge';
}

/**
 * `indexBytes` is the size of the store's index, and `lackingBytes` is how far all indexes together exceed their limit.
 */
export function indexTooLarge(indexBytes: number, lackingBytes: number): TooLarge {
  const [needed, lacking] = [indexBytes, lackingBytes].map((bytes) => Math.ceil(bytes / 1024 / 1024));
  return new TooLarge(
    `the index of the store needs ${needed} MiB of memory, which is ${lacking} MiB more than this learner has left for indexes. ` +
      'Start it with a higher --max-old-space-size: see docs/run/sizing.md',
  );
}

export const ROWS_DIFFER = 'lacks rows of its state, or has too many';

export function damagedRow(log: string, key: Uint8Array): Damage {
  return new Damage(log, `has a damaged row: ${describeRow(key)}`);
}

/** Damage to the database file itself, which may affect any log. The replica has failed, and the process must end. */
export class ReplicaDamage extends SynodError {
  /** `what` describes the damage, for example "data.mdb was cut off". */
  constructor(directory: string, what: string, cause?: unknown) {
    super(
      'DATA_LOSS',
      `the learner's replica in ${directory} is damaged: ${what}. Put a whole copy back; or move the directory away, and the learner takes ` +
        'everything anew from another one, if there is one with data. Keep the directory until then',
      'none',
      cause,
    );
  }
}

/**
 * Builds the error for a request that a stopped log cannot serve. For damage the code is UNAVAILABLE, because another
 * learner can serve the request.
 */
export function stoppedError({ log, slot, reason, isDamaged, isEnded }: Stopped): SynodError {
  if (isEnded === true) return endedError(log);
  // The disk check stops a log at its last slot, so the damaged slot may be anywhere below the stop.
  const below = `what stands below can still be read${isDamaged === true ? ', up to the first damaged slot' : ''} (synodctl log --local)`;
  const readable = log.startsWith(MACHINE_LOG_PREFIX) ? 'reads of its state can fail' : below;
  const others = CONSEQUENCES.get(log) ?? 'and other logs go on';
  return new SynodError(
    isDamaged === true ? 'UNAVAILABLE' : 'FAILED_PRECONDITION',
    `log "${log}" is stopped at slot ${slot} of this learner; ${readable}, ${others}. The reason: ${reason}`,
  ).because('log-stopped');
}

/** The error for a caller that asks for a log that was ended. */
export function endedError(log: string): SynodError {
  return new SynodError('NOT_FOUND', `log "${log}" ${ENDED}`).because('log-ended');
}

export const ENDED = 'was ended: its values are gone, and no log can have its name again';

/** The error for a caller that asks for slots that this learner has dropped. */
export function droppedError(log: string, from: number, first: number): SynodError {
  return new SynodError(
    'OUT_OF_RANGE',
    `log "${log}" begins at slot ${first} here; slot ${from} was asked for, and the slots below ${first} are gone`,
  ).because('values-dropped');
}

/**
 * Whether a new reason for stopping a log replaces the recorded one. It does if it concerns a lower slot, or if it is
 * damage at the same slot, which may have caused the earlier stop.
 */
export function supersedes({ slot, isDamaged }: Pick<Stopped, 'slot' | 'isDamaged'>, before: Stopped): boolean {
  return slot < before.slot || (slot === before.slot && isDamaged === true && before.isDamaged !== true);
}
