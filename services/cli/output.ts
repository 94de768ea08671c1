/** Prints the results of a command: as JSON with `--json`, and otherwise as text. */
import type { Io } from './io.ts';

export interface Output {
  readonly io: Io;
  readonly json: boolean;
  /**
   * With `--json`, prints `value` on one line, or each element of an array on its own line. Otherwise prints the lines
   * that `asText` returns. So an empty array on either side prints nothing in that mode.
   */
  readonly print: (value: object | readonly object[], asText: () => string | readonly string[]) => void;
}

export function createOutput({ json = false }: { readonly json?: boolean }, io: Io): Output {
  const print: Output['print'] = (value, asText) => {
    const lines = json ? [value].flat().map((each) => JSON.stringify(each)) : [asText()].flat();
    for (const line of lines) io.out(line);
  };
  return { io, json, print };
}
