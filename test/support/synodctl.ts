/** Runs synodctl commands in the test's process, against one store. */
import type { Io } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';

export interface Result {
  readonly code: number;
  readonly out: string[];
  readonly err: string[];
}

/** Runs one command and captures its output. `given` overrides the default I/O, which is a terminal with no input. */
export async function synodctl(endpoint: string, args: readonly string[], given: Partial<Io> = {}): Promise<Result> {
  const out: string[] = [];
  const err: string[] = [];
  // Use a long timeout, in case the machine is busy.
  const code = await run(['--timeout', '120', ...args], {
    out: (line) => out.push(line),
    err: (line) => err.push(line),
    env: { ...process.env, SYNOD_ENDPOINT: endpoint },
    input: (async function* () {})(),
    piped: false,
    listens: async () => false,
    signal: new AbortController().signal,
    ...given,
  });
  return { code, out, err };
}
