/** What is wrong with a log at a learner, for the learner and for people. */
import { messageOf, SynodError } from '../base/errors.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '../machine/machines.ts';
import { describeRow } from './keys.ts';
import type { Stopped } from './types.ts';

/** What it means for other logs if one of these is stopped. */
const CONSEQUENCES = new Map([
  [STORES_LOG, 'but created stores may not be served here'],
  [RETENTION_LOG, 'and other logs go on, but none is trimmed or ended here, so the disk fills'],
]);

/** Stored data of a log is missing or was changed. The log stops at this learner, and no other log does. */
export class Damage extends Error {
  override readonly name = 'Damage';
  /** All slots below can be read. Undefined: all that are applied. */
  readonly slot: number | undefined;
  /** Only entries below this slot are affected. Infinity: other rows may be. */
  readonly below: number;
  readonly what: string;

  /** `what`: for example `has no batch for slot 7`. */
  constructor(log: string, what: string, slot?: number, below = Infinity) {
    super(
      `log "${log}" of the learner's replica ${what}. The learner copies the log anew, as soon as another learner has it whole. If none has, see docs/run/alerts.md#synodlogstopped`,
    );
    this.slot = slot;
    this.below = below;
    this.what = what;
  }
}

/** Rows with right checksums that cannot be read, for whatever reason, are damaged too. */
export function asDamage(log: string, error: unknown): Damage {
  return error instanceof Damage ? error : new Damage(log, `cannot be read: ${messageOf(error)}`);
}

/** A command or a store needs more memory or space than this learner has. Its log stops, although nothing is wrong with it. */
export class TooLarge extends Error {
  override readonly name = 'TooLarge';
}

/** `indexBytes` is what the index of the store takes, and `lackingBytes` is by how much the indexes of all stores exceed their share. */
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

/** The rows of all logs may be damaged, not only single values. The replica has failed, and its owner must end the process. */
export class ReplicaDamage extends SynodError {
  /** `what`: for example `data.mdb was cut off`. */
  constructor(folder: string, what: string, cause?: unknown) {
    super(
      'DATA_LOSS',
      `the learner's replica in ${folder} is damaged: ${what}. Put a whole copy back; or move the folder away, and the learner takes ` +
        'everything anew from another one, if there is one with data. Keep the folder until then',
      'none',
      cause,
    );
  }
}

/**
 * The error for a caller that needs more of a log than there is at a learner where the log is stopped. UNAVAILABLE for damage: other learners
 * have what is missing.
 */
export function stoppedError({ log, slot, reason, isDamaged, isEnded }: Stopped): SynodError {
  if (isEnded === true) return endedError(log);
  // The check of the disk stops a log at its end, wherever the damage is.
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

/** Whether a new reason for a stop replaces the earlier one: it concerns a lower slot, or it is damage, which may have caused the other. */
export function supersedes({ slot, isDamaged }: Pick<Stopped, 'slot' | 'isDamaged'>, before: Stopped): boolean {
  return slot < before.slot || (slot === before.slot && isDamaged === true && before.isDamaged !== true);
}
