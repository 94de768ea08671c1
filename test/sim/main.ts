/** The simulator's command line (`npm run sim -- …`). See HELP. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { messageOf } from '#shared/base/errors.ts';
import { Batch, type BatchResult } from './batch.ts';
import { COVERED_FROM_SEEDS } from './coverage.ts';
import { minimise } from './minimise.ts';
import { describe, drawPlan } from './plan.ts';
import { PLANTED_FAULTS, type PlantedFault } from './planted.ts';
import { Planter, plantAll } from './planting.ts';
import { runPlan } from './world.ts';

const HELP = `usage: npm run sim -- [--seeds N] [--from S] | --seed S [--keep 3,7-9] [--trace] [--open] | --planted

Runs whole clusters of the production code in virtual time, with faults drawn from a seed, and checks safety and liveness.
  --seeds N        how many seeds to run (default 200); the output says how many fit in a minute on this machine
  --from S         the first seed (default 1)
  --store          only seeds with clients of the store
  --changes        only seeds that change the acceptors, lose a zone, or move the store
  --workers N      number of child processes (default: one for each core)
  --keep-going     do not stop at the first violation
  --minimise S     seconds spent on shortening the history of a violation (default 30)
  --seed S         run only this seed, and print its plan
  --keep 3,7-9     with --seed: only these parts of its plan
  --trace          with --seed: print every event
  --open           with --seed or --fault: write the trace into results/, and show it in the console until Ctrl-C
  --planted        inject each known bug into a copy of the source, and report how many seeds it takes to find it
  --fault TEXT     with --planted: only the bugs whose name begins with the text
                   with --seed or --open: inject this one bug; without --seed, open the first seed that finds it
  --seeds-max N    with --planted: maximum number of seeds for each bug (default 2000)
  --json           one line of JSON at the end, and nothing else on standard output
  --out FILE       write that JSON to a file

example: npm run sim -- --seeds 50 --out sim.json
exit: 0 no violation, 1 a violation (or an injected bug was not found), 2 a wrong flag,
      3 a batch of ${String(COVERED_FROM_SEEDS)} seeds or more missed a required coverage event, so it counts as not run`;

function usage(message: string): never {
  process.stderr.write(`${message}\n${HELP}\n`);
  process.exit(2);
}

function readFlags(): ReturnType<typeof parseFlags> {
  try {
    return parseFlags();
  } catch (error) {
    return usage(messageOf(error));
  }
}

function parseFlags(): {
  seeds: number;
  from: number;
  workers: number;
  seed: number | undefined;
  keep: number[] | undefined;
  minimiseMs: number;
  seedsMax: number;
  flags: Record<'keepGoing' | 'store' | 'changes' | 'trace' | 'open' | 'planted' | 'json' | 'help', boolean>;
  fault: string;
  out: string | undefined;
} {
  const text = { type: 'string' } as const;
  const flag = { type: 'boolean', default: false } as const;
  const { values } = parseArgs({
    options: {
      seeds: text,
      from: text,
      workers: text,
      seed: text,
      keep: text,
      minimise: text,
      'seeds-max': text,
      fault: { type: 'string', default: '' },
      'keep-going': flag,
      store: flag,
      changes: flag,
      trace: flag,
      open: flag,
      planted: flag,
      json: flag,
      help: flag,
      out: text,
    },
  });
  const whole = (name: string, value: string | undefined, otherwise: number): number => {
    if (value === undefined) return otherwise;
    if (!/^\d+$/.test(value)) usage(`--${name} takes a whole number, not "${value}"`);
    return Number(value);
  };
  return {
    seeds: whole('seeds', values.seeds, 200),
    from: whole('from', values.from, 1),
    workers: whole('workers', values.workers, availableParallelism()),
    seed: values.seed === undefined ? undefined : whole('seed', values.seed, 0),
    keep: values.keep?.split(',').flatMap((range) => {
      const [first = '', last = first] = range.split('-', 2);
      const from = whole('keep', first, 0);
      return Array.from({ length: whole('keep', last, 0) - from + 1 }, (_, i) => from + i);
    }),
    minimiseMs: 1_000 * whole('minimise', values.minimise, 30),
    seedsMax: whole('seeds-max', values['seeds-max'], 2_000),
    flags: {
      keepGoing: values['keep-going'],
      store: values.store,
      changes: values.changes,
      trace: values.trace,
      open: values.open,
      planted: values.planted,
      json: values.json,
      help: values.help,
    },
    fault: values.fault,
    out: values.out,
  };
}

const options = readFlags();
const say = (line: string): void => {
  if (!options.flags.json) process.stdout.write(`${line}\n`);
};

/** Returns the current git commit, or undefined outside a checkout. */
function commit(): string | undefined {
  try {
    return execFileSync('git', ['rev-parse', 'HEAD'], {
      cwd: import.meta.dirname,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim();
  } catch {
    return undefined; // not a checkout, or no git
  }
}

function give(result: object): void {
  const json = JSON.stringify({ commit: commit(), ...result });
  if (options.flags.json) process.stdout.write(`${json}\n`);
  if (options.out !== undefined) writeFileSync(options.out, `${json}\n`);
}

/** Ascending numbers as `--keep` takes them: 3,7-9. */
function ranges(numbers: readonly number[]): string {
  const found: [number, number][] = [];
  for (const number of numbers) {
    const last = found.at(-1);
    if (last?.[1] === number - 1) last[1] = number;
    else found.push([number, number]);
  }
  return found.map(([from, to]) => (from === to ? String(from) : `${from}-${to}`)).join(',');
}

/** Shortens the history of a violation and prints it. */
async function explain(seed: number, violation: string): Promise<object> {
  const until = performance.now() + options.minimiseMs;
  const short = await minimise(drawPlan(seed), violation, () => performance.now() > until);
  const repeat = `npm run sim -- --seed ${seed} --keep ${ranges(short.keep)} --trace`;
  say(`\nseed ${seed}: ${violation}`);
  say(`  commit ${commit() ?? 'unknown'}; the shortest history that still fails, after ${short.runs} runs:`);
  for (const [i, part] of short.parts.entries()) say(`    ${String(short.keep[i]).padStart(4)}  ${describe(part)}`);
  say(`  it ends in: ${short.violation}`);
  say(`  repeat: ${repeat}`);
  say('  or look at it in the console, with --open in place of --trace');
  return { seed, violation, keep: short.keep, parts: short.parts, shortViolation: short.violation, repeat };
}

async function one(seed: number, run = runPlan): Promise<number> {
  const plan = drawPlan(seed);
  const { keep } = options;
  if (!options.flags.trace && !options.flags.open) {
    say(JSON.stringify(plan.setup));
    for (const [number, part] of plan.parts.entries())
      if (keep === undefined || keep.includes(number)) say(`${String(number).padStart(4)}  ${describe(part)}`);
  }
  const trace = options.flags.trace ? { trace: say } : {};
  // Import the console lazily: the source copies with injected bugs do not contain it.
  const showing = options.flags.open ? await import('./open.ts') : undefined;
  const recorder = showing && new showing.Recorder();
  const result = await run(plan, { ...trace, ...(keep && { keep }), ...(recorder && { watch: recorder }) });
  say(
    `seed ${seed}: ${result.violation ?? 'nothing was broken'}; ${result.chosen} slots chosen, ` +
      `${result.answered} answers, ${result.reads} reads, ${result.virtualMs} virtual ms`,
  );
  give(result);
  if (showing !== undefined && recorder !== undefined) await showing.open({ plan, keep, recorder, result }, say);
  return result.violation === undefined ? 0 : 1;
}

function progressLine({ seeds, seconds, violations, holes }: BatchResult): string {
  const missing = holes.length === 0 ? 'all covered' : `${holes.length} not met: ${holes.slice(0, 3).join(', ')}`;
  return `${seeds} of ${options.seeds} seeds, ${(seeds / seconds).toFixed(1)} a second, ${violations.length} violations, ${missing}`;
}

/** Suggests a command that starts at seed `from` and takes about a minute at the speed of this run. */
function minuteLine({ seeds, seconds }: BatchResult, from: number): string {
  const count = Math.max(1, Math.round(Number(((60 * seeds) / seconds).toPrecision(2))));
  const { workers, flags } = options;
  const words = [
    `--seeds ${count}`,
    from !== 1 && `--from ${from}`,
    flags.store && '--store',
    flags.changes && '--changes',
    workers !== availableParallelism() && `--workers ${workers}`,
  ];
  return `about a minute on this machine: npm run sim -- ${words.filter((word) => word !== false).join(' ')}`;
}

async function many(): Promise<number> {
  const { seeds, from, workers } = options;
  let printedAt = 0;
  let reported = 0;
  let isWarned = false;
  const onProgress = (progress: BatchResult): void => {
    if (options.flags.json) return;
    // Report a violation at once; the details follow at the end, which may be much later.
    if (progress.violations.length > reported)
      process.stderr.write(`broken so far: ${progress.violations.map(({ seed }) => `seed ${seed}`).join(', ')}\n`);
    reported = progress.violations.length;
    if (progress.seconds - printedAt < 5) return;
    printedAt = progress.seconds;
    process.stderr.write(`${progressLine(progress)}\n`);
    // Estimate the total time only after 15 seconds, because the first seeds run slowly while the JIT compiler warms
    // up.
    const minutes = Math.round((progress.seconds * seeds) / progress.seeds / 60);
    if (isWarned || progress.seconds < 15 || minutes < 3) return;
    isWarned = true;
    process.stderr.write(`all will take about ${minutes} minutes; ${minuteLine(progress, from)}\n`);
  };
  const { keepGoing, store, changes } = options.flags;
  const batch = new Batch({ seeds, from, workers, keepGoing, store, changes, onProgress });
  const result = await batch.run();
  const { violations, coverage, holes, seconds } = result;
  for (const [what, count] of Object.entries(coverage).sort(([a], [b]) => (a < b ? -1 : 1)))
    say(`  ${what.padEnd(38)} ${count}`);
  const explained: object[] = [];
  for (const [i, { seed, violation }] of violations.entries()) {
    if (i < 3 && options.minimiseMs > 0) explained.push(await explain(seed, violation));
    else say(`seed ${seed}: ${violation}\n  repeat: npm run sim -- --seed ${seed} --trace`);
  }
  for (const hole of holes) say(`never happened: ${hole}`);
  say(
    `${result.seeds} seeds from ${from} in ${seconds.toFixed(1)} s (${(result.seeds / seconds).toFixed(1)} a second), ` +
      `${result.chosen} slots chosen, ${result.answered} answers, ${result.reads} reads, ${violations.length} violations`,
  );
  // With --changes, missing coverage is expected, because those seeds leave out some faults.
  const isNotRun = holes.length > 0 && result.seeds >= COVERED_FROM_SEEDS && !changes;
  if (isNotRun) say('what never happened was not tested: these seeds count as not run');
  if (violations.length === 0 && result.seeds > 0) say(minuteLine(result, batch.next));
  give({ from, ...result, explained });
  return violations.length > 0 ? 1 : isNotRun ? 3 : 0;
}

function namedFaults(): PlantedFault[] {
  const faults = PLANTED_FAULTS.filter(({ name }) => name.startsWith(options.fault));
  if (faults.length === 0) usage(`no planted fault begins with "${options.fault}"`);
  return faults;
}

/** Runs one seed with one injected bug: the seed given by --seed, or else the first that finds the bug. */
async function onePlanted(): Promise<number> {
  const faults = namedFaults();
  const fault = faults.length === 1 ? faults[0] : faults.find(({ name }) => name === options.fault);
  if (fault === undefined)
    usage(`--fault must name one fault here, and these fit:\n${faults.map(({ name }) => `  ${name}\n`).join('')}`);
  say(`planted: ${fault.name}`);
  const planter = new Planter();
  const seed = options.seed ?? (await planter.plant(fault, options.seedsMax, options.from)).seed;
  const run = await planter.load(fault);
  planter.close();
  if (seed !== undefined) return one(seed, run);
  say(`not found within ${options.seedsMax} seeds; raise --seeds-max`);
  return 1;
}

async function planted(): Promise<number> {
  const found = await plantAll(namedFaults(), {
    seedsMax: options.seedsMax,
    workers: options.workers,
    onFound: (row) => {
      say(row);
    },
  });
  const missed = found.filter((each) => each.violation === undefined);
  say(`${found.length} faults planted, ${missed.length} not found within ${options.seedsMax} seeds`);
  give({ planted: found });
  return missed.length === 0 ? 0 : 1;
}

async function main(): Promise<number> {
  if (options.flags.help) {
    process.stdout.write(`${HELP}\n`);
    return 0;
  }
  const { seed, fault, flags } = options;
  if (flags.open && flags.json) usage('--open prints an address, which --json would hide; use --out for the result');
  const isPlanted = flags.planted || fault !== '';
  if (isPlanted && (flags.open || seed !== undefined)) return onePlanted();
  if (flags.planted) return planted();
  if (seed !== undefined) return one(seed);
  return flags.open ? usage('--open needs --seed or --fault') : many();
}

// Exit normally on signals, so that the exit handler removes any temporary copy of the sources.
process.on('SIGTERM', () => process.exit(143));
process.on('SIGINT', () => process.exit(130));
// Exit quietly when standard output is closed, for example by `head`.
process.stdout.on('error', () => process.exit(141));
process.exitCode = await main();
