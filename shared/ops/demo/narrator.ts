/** The output of a demo: a terminal, or a page of the console. */
import type { Traced } from '#shared/client/trace.ts';
import type { Text } from '../language.ts';
import type { Row } from '../trace/rows.ts';
import type { Verdict } from './claims.ts';

export interface Narrator {
  title(text: Text): void;
  /**
   * Called between scenes with the next scene's text. The scene starts when the promise resolves; a rejection ends the
   * demo.
   */
  before?(text: Text): Promise<void>;
  /** Starts a scene. If `isPictured`, it is now the last scene of `stage.picture`. */
  scene(text: Text, isPictured: boolean): void;
  say(text: Text): void;
  event?(event: Traced): void;
  row(row: Row): void;
  claim(text: Text, verdict: Verdict): void;
  /** Ends the demo. `stays` is true if the cluster keeps running, so that the user can still read the log. */
  end(claims: number, ms: number, log: string, stays: boolean): void;
  /** Resolves once all output has been shown. */
  printed?(): Promise<void>;
}
