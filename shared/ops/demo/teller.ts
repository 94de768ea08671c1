/** Whom a demonstration is told to: a terminal, or a page of the console. */
import type { Traced } from '../../client/trace.ts';
import type { Row } from '../trace/rows.ts';
import type { Verdict } from './claims.ts';

/** A sentence in English and in Chinese. */
export interface Words {
  readonly en: string;
  readonly zh: string;
}

export interface Teller {
  title(text: Words): void;
  /** The scene before is over. This one begins when the promise resolves; a rejection ends the demonstration. */
  before?(text: Words): Promise<void>;
  /** A scene begins. `isPictured`: it is the last one of the stage's picture from now on. */
  scene(text: Words, isPictured: boolean): void;
  say(text: Words): void;
  event?(event: Traced): void;
  row(row: Row): void;
  claim(text: Words, verdict: Verdict): void;
  /** `stays`: the cluster keeps running, so the log can be read. */
  end(claims: number, ms: number, log: string, stays: boolean): void;
  /** Resolves once the reader has seen everything. */
  printed?(): Promise<void>;
}
