/** The entry point inside the transpiled copy (see copy.ts): searches one world and reports the result. */
import { searchChange } from './change.ts';
import { compare as compareTiny, TLA_PAXOS_TINY, type Comparison } from './known.ts';
import { Search, type Progress, type Result } from './search.ts';
import { describe } from './trace.ts';
import type { World } from './world.ts';
import { searchStores, SOMETIMES } from './counters.ts';
import { CHANGES, WORLDS as SMALL } from './worlds.ts';

export interface Report extends Omit<Result, 'met' | 'violation'> {
  readonly world: string;
  readonly seconds: number;
  readonly met: Readonly<Record<string, number>>;
  /** Required coverage events that the search did not reach. */
  readonly never: readonly string[];
  readonly violation: { readonly complaint: string; readonly trace: readonly string[] } | undefined;
}

export interface RunOptions {
  readonly statesMax: number;
  readonly symmetry: boolean;
  readonly onProgress: (progress: Progress) => void;
}

/** The replica world of counters.ts. It has too many histories to try them all, so their length is limited. */
const COUNTERS = {
  name: 'counters',
  about: 'a learner’s replica with counters; every history of up to 7 actions',
  isLarge: false,
};
const COUNTERS_ACTIONS = 7;

export const WORLDS: readonly Pick<World, 'name' | 'about' | 'isLarge'>[] = [...SMALL, ...CHANGES, COUNTERS];

/** Compares the world `tiny` with the TLA+ model MCPaxosTiny (see known.ts). */
export async function compare(): Promise<Comparison & { known: number }> {
  return { ...(await compareTiny(worldOf('tiny'))), known: TLA_PAXOS_TINY };
}

function worldOf(name: string): World {
  const world = SMALL.find((w) => w.name === name);
  if (world === undefined) throw new Error(`there is no world "${name}"`);
  return world;
}

/** Searches the world of that name. `elapsed` gives seconds. */
export async function run(name: string, options: RunOptions, elapsed: () => number): Promise<Report> {
  if (name === COUNTERS.name) return runCounters(elapsed);
  const began = elapsed();
  const change = CHANGES.find((each) => each.name === name);
  if (change !== undefined)
    return { ...(await searchChange(change, options)), world: name, seconds: elapsed() - began };
  const world = worldOf(name);
  const search = new Search(world, options);
  const { met, violation, ...rest } = await search.run();
  return {
    world: name,
    ...rest,
    seconds: elapsed() - began,
    met: Object.fromEntries(met),
    never: world.sometimes.filter((what) => !met.has(what)),
    violation:
      violation === undefined
        ? undefined
        : { complaint: violation.complaint, trace: await describe(search, violation.moves) },
  };
}

async function runCounters(elapsed: () => number): Promise<Report> {
  const began = elapsed();
  const { met, ...rest } = await searchStores(COUNTERS_ACTIONS);
  return {
    world: COUNTERS.name,
    ...rest,
    locals: 0,
    messages: 0,
    isExhausted: rest.violation === undefined,
    seconds: elapsed() - began,
    met: Object.fromEntries(met),
    never: SOMETIMES.filter((what) => !met.has(what)),
  };
}
