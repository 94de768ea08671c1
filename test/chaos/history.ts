/**
 * The history of a run: every operation as its client saw it, grouped by log, decree or counter, and timed with one
 * clock.
 */
import type { Recorded } from '../linear/check.ts';
import type { CounterOp, DecreeOp, LogOp } from '../linear/models.ts';

/**
 * How an operation ended. `none` means that it had no effect and never will; `unknown` means that it may have taken
 * effect.
 */
export type Outcome = 'ok' | 'none' | 'unknown';

export type OperationKind =
  | ('propose' | 'stream' | 'fast' | 'read' | 'end' | 'decide' | 'look' | 'count' | 'remove')
  | ('store' | 'lease' | 'lock');

/** One operation on the timeline. */
export interface Moment {
  readonly client: number;
  readonly kind: OperationKind;
  readonly calledMs: number;
  readonly returnedMs: number;
  readonly outcome: Outcome;
  /** The id of the leading proposer, if the response named one. */
  readonly leader: number | undefined;
}

/** A value that was refused with outcome `none`, so it must never appear in a log. */
export interface Refused {
  readonly value: string;
  readonly message: string;
}

export interface LogHistory {
  readonly log: string;
  readonly operations: Recorded<LogOp>[];
  readonly refused: Refused[];
}

export interface DecreeHistory {
  readonly log: string;
  readonly operations: Recorded<DecreeOp>[];
  readonly refused: Refused[];
  /** Descriptions of responses whose `own` flag was wrong about whether the caller's value was chosen. */
  readonly wrongOwners: string[];
}

/** A log that is ended while others propose to it. */
export interface RemovedLog {
  /** When the log's end was first acknowledged to a client; Infinity until then. */
  overMs: number;
  /** The start time of each acknowledged proposal. */
  readonly chosenMs: number[];
}

export class History {
  readonly moments: Moment[] = [];
  readonly logs = new Map<string, LogHistory>();
  readonly decrees = new Map<string, DecreeHistory>();
  /** By the name of the counter. */
  readonly counters = new Map<string, Recorded<CounterOp>[]>();
  readonly removed = new Map<string, RemovedLog>();
  /** Descriptions of calls that failed with an error which no injected fault can explain. */
  readonly oddities: string[] = [];
  #ok = 0;

  /** Operations that succeeded. */
  get ok(): number {
    return this.#ok;
  }

  log(log: string): LogHistory {
    const known = this.logs.get(log) ?? { log, operations: [], refused: [] };
    this.logs.set(log, known);
    return known;
  }

  decree(log: string): DecreeHistory {
    const known = this.decrees.get(log) ?? { log, operations: [], refused: [], wrongOwners: [] };
    this.decrees.set(log, known);
    return known;
  }

  counter(name: string): Recorded<CounterOp>[] {
    const known = this.counters.get(name) ?? [];
    this.counters.set(name, known);
    return known;
  }

  removedLog(log: string): RemovedLog {
    const known = this.removed.get(log) ?? { overMs: Infinity, chosenMs: [] };
    this.removed.set(log, known);
    return known;
  }

  add(moment: Moment): void {
    this.moments.push(moment);
    if (moment.outcome === 'ok') this.#ok++;
  }
}
