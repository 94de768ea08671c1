/** The interface of a chaos fault: it begins, affects some members for a while, and is undone. */
import type { Prng } from '../support/prng.ts';
import type { Crew, Member } from './crew.ts';
import type { Workload } from './workload.ts';

/** The parts of a run that faults use. */
export interface FaultContext {
  readonly crew: Crew;
  readonly workload: Workload;
  /** Aborted when the run is cancelled, which ends all waits. */
  readonly signal: AbortSignal;
  /** Reports a bug in Synod, which fails the run. */
  readonly violation: (sentence: string) => void;
}

/** One fault, with its targets and parameters already drawn. */
export interface Fault {
  /** A short category such as `kill` or `pause`, which selects the colour on the HTML page. */
  readonly kind: string;
  /** A one-line description for the report. */
  readonly text: string;
  /** The members that the fault affects. */
  readonly members: readonly Member[];
  /** Injects the fault. May resolve with a note for the report, for example that the target was not running. */
  begin(): Promise<string | undefined>;
  /** Undoes the fault. Called exactly once, even if the run is aborted. May resolve with a note, like `begin`. */
  end(): Promise<string | undefined>;
}

/** A kind of fault that this machine can inject. */
export interface FaultKind {
  readonly name: string;
  /** The relative probability of drawing this kind. */
  readonly weight: number;
  draw(random: Prng): Fault;
  /** Cleans up once, at the end of the run. */
  close?(): Promise<void>;
}

/** A kind of fault that this machine cannot inject, and the reason, which appears in the report. */
export interface Skipped {
  readonly name: string;
  readonly why: string;
}
