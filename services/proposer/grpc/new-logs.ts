/**
 * Keeps one caller from using up the logs of a cluster (R14). Most logs go to whoever asks; of the last fifth, each caller gets a share.
 *
 * Only the acceptors know how many logs there are, and which. A proposer that counted alone would take old logs for new ones after its
 * start, and would never hear of those that were ended.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { LIMITS, RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import { Turns } from '../../../shared/base/shares.ts';
import type { Origin } from '../busy-logs.ts';

/** How many logs an acceptor has, and its `logs.max`. */
export interface LogCount {
  readonly logs: number;
  readonly max: number;
}

/** From so many logs on, new ones count for their callers. The rest must outlast what is made until the proposers hear of it. */
function crowdedFrom({ max }: LogCount): number {
  return max - Math.floor(max / 5);
}

/** Questions to the acceptors at a time. */
const QUESTIONS_MAX = 64;

export interface NewLogsPorts {
  /** The setting `logs.caller.max`. Default: a hundredth of what the acceptors take. */
  readonly callerMax: number | undefined;
  readonly now: () => number;
  readonly isLed: (log: string) => boolean;
  /** Whether a log exists; undefined if too few acceptors answer. */
  readonly exists: (log: string) => Promise<boolean | undefined>;
}

export class NewLogs {
  readonly #ports: NewLogsPorts;
  readonly #turns = new Turns(QUESTIONS_MAX);
  /** Logs that exist, or were counted. */
  readonly #known = new Set<string>();
  /** By caller, since the cluster became crowded. */
  readonly #made = new Map<string, number>();
  #count: LogCount = { logs: 0, max: LIMITS.logsMax };
  #refused = 0;

  constructor(ports: NewLogsPorts) {
    this.#ports = ports;
  }

  get refused(): number {
    return this.#refused;
  }

  onCount(count: LogCount): void {
    this.#count = count;
    if (count.logs >= crowdedFrom(count)) return;
    this.#known.clear();
    this.#made.clear();
  }

  /** Whether `admit` must come before a proposal to this log. */
  isInDoubt(log: string): boolean {
    // Synod's own logs have a limit of their own (`ownLogsMax`): without them, nobody could end a log.
    if (this.#count.logs < crowdedFrom(this.#count) || log.startsWith(RESERVED_LOG_PREFIX)) return false;
    return !this.#known.has(log) && !this.#ports.isLed(log);
  }

  /** Resolves with what is left of `timeoutMs`. Rejects if the log is new and its caller has had its share. */
  async admit(log: string, origin: Origin, timeoutMs: number, retry: boolean): Promise<number> {
    const { now, exists, callerMax = Math.ceil(this.#count.max / 100) } = this.#ports;
    const end = now() + timeoutMs;
    // R15: an earlier attempt may have taken effect.
    const outcome = retry ? 'unknown' : 'none';
    const isLate = (): boolean => origin.isCancelled || now() >= end;
    const isOld = await this.#turns.run(origin.source, async () => !isLate() && this.isInDoubt(log) && exists(log));
    if (isLate() || isOld === undefined) {
      const message = `not proposed: the acceptors did not say in time whether log "${log}" is new; try again`;
      throw new SynodError(isLate() ? 'DEADLINE_EXCEEDED' : 'UNAVAILABLE', message, outcome);
    }
    // Another proposal may have paid for it meanwhile.
    if (!isOld && this.isInDoubt(log)) {
      const made = this.#made.get(origin.source) ?? 0;
      if (made >= callerMax) {
        this.#refused++;
        const crowded = String(crowdedFrom(this.#count));
        throw new SynodError(
          'RESOURCE_EXHAUSTED',
          `this caller has made ${made} logs here since the cluster reached ${crowded} of its ${this.#count.max} logs (logs.max at the acceptors), and logs.caller.max is ${callerMax}; use a log that exists, or end logs (synodctl log end) until there are fewer than ${crowded}`,
          outcome,
        );
      }
      this.#made.set(origin.source, made + 1);
    }
    this.#known.add(log);
    // Names and connections come and go without end.
    for (const kept of [this.#known, this.#made]) if (kept.size > LIMITS.logsMax) kept.clear();
    return Math.max(1, end - now());
  }
}
