/** Command lines of synodctl that run in this process, against one store. */
import type { Io } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';

export interface Result {
  readonly code: number;
  readonly out: string[];
  readonly err: string[];
}

/** `given`: what differs from a terminal at which nobody types. */
export async function synodctl(endpoint: string, args: readonly string[], given: Partial<Io> = {}): Promise<Result> {
  const out: string[] = [];
  const err: string[] = [];
  // A busy machine may need long.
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
