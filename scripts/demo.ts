/**
 * `npm run demo -- NAME` runs a demonstration without any setup. If a suitable cluster is running, the script uses it,
 * as `synodctl demo` does. Otherwise it starts a temporary cluster, whose processes the demonstration may kill.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import { contextOf } from '../services/cli/context.ts';
import type { Context } from '../services/cli/context.ts';
import { demo } from '../services/cli/commands/demo.ts';
import { DEMOS } from '#shared/ops/demo/demos.ts';
import { errorLine, EXIT, exitCodeOf } from '../services/cli/exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { processIo } from '../services/cli/io.ts';
import type { Io } from '../services/cli/io.ts';
import { startCluster } from '../services/local/cluster.ts';
import type { Cluster } from '../services/local/cluster.ts';

const HELP = `npm run demo -- NAME [flags]: demonstrates Paxos on a real cluster, narrated from its members' traces

${Object.entries(DEMOS)
  .map(([name, { about }]) => `  ${name.padEnd(14)}${about.en}`)
  .join('\n')}

  --fast          skip the pauses for reading
  --json          print one JSON object per line: scenes, events, claims
  --svg FILE      write a diagram of the run to FILE
  --port-base N   look for a running cluster at this port base (default 7000; SYNOD_PORT_BASE); if none is suitable, a
                  cluster is started on free ports, in a temporary directory, and stopped at the end
  --alone         use a temporary cluster even if one is running
  --help          this text

Example:
  npm run demo -- basic --fast

Exit codes: 0 done; 1 refused, or the trace contradicts the narration; 2 wrong usage.
`;

/** How long the cluster may take to start. The limit is generous so that a busy machine does not cause a failure. */
const READY_MS_MAX = 300_000;

async function main(argv: readonly string[]): Promise<void> {
  const abort = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.on(signal, () => {
      abort.abort();
    });
  // If the reader of our output exits (as `head` does), abort instead of crashing, so that the cluster is still
  // stopped.
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', () => {
      abort.abort();
    });
  try {
    process.exitCode = await play(argv, processIo(abort.signal));
  } catch (error) {
    process.stderr.write(`${errorLine(error, argv.includes('--json'))}\n`);
    process.exitCode = exitCodeOf(error);
  }
}

async function play(argv: readonly string[], io: Io): Promise<number> {
  const { name, options } = readArguments(argv);
  if (name === undefined) {
    io.out(HELP.trimEnd());
    return EXIT.ok;
  }
  const found = await contextOf(options, io);
  const isThere = found.endpoints.places.some(({ listening }) => listening);
  if (isThere && options.alone !== true)
    try {
      return await demo(name, options, found);
    } catch (error) {
      if (!isUnsuitable(error)) throw error;
      io.err(`The cluster that runs cannot show this: ${messageOf(error)}`);
    }
  io.err(`${isThere ? 'S' : 'No cluster runs there: s'}tarting one for this, and stopping it at the end …`);
  const directory = mkdtempSync(join(tmpdir(), 'synod-demo-'));
  let cluster: Cluster | undefined;
  try {
    const acceptors = DEMOS[name]?.acceptors?.started;
    const data = join(directory, 'data');
    cluster = await startCluster({
      data,
      portBase: 'free',
      faults: true,
      signal: io.signal,
      readyMsMax: READY_MS_MAX,
      ...(acceptors === undefined ? {} : { acceptors }),
    });
    return await demo(name, options, await contextFor(cluster, found), killer(cluster));
  } finally {
    await cluster?.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

/**
 * Whether the demonstration itself rejected the cluster before it began. An error from a member would have an address.
 */
function isUnsuitable(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'FAILED_PRECONDITION' && error.address === '';
}

function contextFor(cluster: Cluster, { io, json, timeoutMs }: Context): Promise<Context> {
  const options = { portBase: String(cluster.portBase), json, timeout: timeoutMs };
  return contextOf(options, io);
}

function killer(cluster: Cluster): (proposer: number) => Promise<void> {
  return async (proposer) => {
    const pid = cluster.pid('proposer', proposer);
    const gone = cluster.ended('proposer', proposer);
    if (pid === undefined || !cluster.kill('proposer', proposer)) throw new Error(`proposer ${proposer} does not run`);
    await gone;
  };
}

/** Throws a UsageError for wrong arguments. */
function readArguments(argv: readonly string[]) {
  const flag = { type: 'boolean' } as const;
  const text = { type: 'string' } as const;
  const options = { fast: flag, json: flag, help: flag, alone: flag, svg: text, 'port-base': text };
  const { values, positionals } = parse(() => parseArgs({ args: [...argv], options, allowPositionals: true }));
  const { 'port-base': portBase, help, ...rest } = values;
  const name = positionals.join(' ');
  if (help !== true && !Object.hasOwn(DEMOS, name))
    throw new UsageError(
      `npm run demo -- NAME takes one of ${Object.keys(DEMOS).join(', ')}, not ${JSON.stringify(name)}`,
    );
  return {
    name: help === true ? undefined : name,
    options: { ...rest, ...(portBase === undefined ? {} : { portBase }) },
  };
}

function parse<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new UsageError(`${messageOf(error)}; see npm run demo -- --help`);
  }
}

await main(process.argv.slice(2));
