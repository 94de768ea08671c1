/** Whom a demonstration is told to: a terminal, or a page of the console. */
import type { Traced } from '../../client/trace.ts';
import type { Text } from '../language.ts';
import type { Row } from '../trace/rows.ts';
import type { Verdict } from './claims.ts';

export interface Teller {
  title(text: Text): void;
  /** The scene before is over. This one begins when the promise resolves; a rejection ends the demonstration. */
  before?(text: Text): Promise<void>;
  /** A scene begins. `isPictured`: it is the last one of the stage's picture from now on. */
  scene(text: Text, isPictured: boolean): void;
  say(text: Text): void;
  event?(event: Traced): void;
  row(row: Row): void;
  claim(text: Text, verdict: Verdict): void;
  /** `stays`: the cluster keeps running, so the log can be read. */
  end(claims: number, ms: number, log: string, stays: boolean): void;
  /** Resolves once the reader has seen everything. */
  printed?(): Promise<void>;
}
