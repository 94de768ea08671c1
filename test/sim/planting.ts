/**
 * Injects bugs: copies the production source and the simulator into a temporary directory, applies one edit, and runs
 * seeds there in a child process until one fails.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { FIRST_SEEDS } from './first-seeds.ts';
import type { PlantedFault } from './planted.ts';
import { plant, ROOT, sourcesFrom, writeCopy, type Sources } from './sources.ts';
import type { runPlan } from './world.ts';

/** Returns the source files that a copy of the simulator needs. */
export const simulatorSources = (): Sources => sourcesFrom('test/sim/main.ts', 'test/sim/worker.ts');

/** The result of searching for one injected bug. */
export interface Found {
  readonly name: string;
  /** Number of seeds that were run. */
  readonly seeds: number;
  /** The seed that found the bug. */
  readonly seed: number | undefined;
  /** The first violation; undefined if the bug was not found. */
  readonly violation: string | undefined;
}

export class Planter {
  readonly #sources = simulatorSources();
  readonly #work: string;
  readonly #running = new Set<ChildProcess>();
  readonly #onExit = (): void => {
    this.close();
  };

  /** Makes an unmodified copy of the sources. It is removed by `close`, or when this process exits. */
  constructor() {
    process.once('exit', this.#onExit);
    // Put the copy inside the repository, so that its imports find node_modules.
    mkdirSync(join(ROOT, 'dist'), { recursive: true });
    this.#work = mkdtempSync(join(ROOT, 'dist', 'planted-'));
    writeCopy(this.clean, this.#sources);
  }

  get clean(): string {
    return join(this.#work, 'clean');
  }

  close(): void {
    process.off('exit', this.#onExit);
    for (const child of this.#running) child.kill('SIGKILL');
    rmSync(this.#work, { recursive: true, force: true });
  }

  /** Runs at most `seedsMax` seeds with the bug injected. Throws if the bug's edit does not match the source. */
  async plant(fault: PlantedFault, seedsMax: number, firstSeed = 1): Promise<Found> {
    const directory = this.#copyWith(fault);
    try {
      const flags = ['--from', String(firstSeed), ...(fault.only === undefined ? [] : [fault.only])];
      const { seeds, seed, violation } = await this.run(directory, seedsMax, flags);
      return { name: fault.name, seeds, seed, violation };
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }

  /** Loads the simulator with the fault into this process. */
  async load(fault: PlantedFault): Promise<typeof runPlan> {
    const { href } = pathToFileURL(join(this.#copyWith(fault), 'test/sim/world.ts'));
    return ((await import(href)) as { runPlan: typeof runPlan }).runPlan;
  }

  #copyWith(fault: PlantedFault): string {
    const directory = join(this.#work, fault.name.replace(/\W+/g, '-'));
    const changed = plant(this.#sources, fault);
    cpSync(this.clean, directory, { recursive: true });
    writeCopy(directory, changed);
    return directory;
  }

  /** Runs seeds with the copy of the simulator in the given directory, until one fails. */
  run(
    directory: string,
    seeds: number,
    more: readonly string[] = [],
  ): Promise<{ seeds: number; seed: number | undefined; violation: string | undefined; chosen: number }> {
    const flags = ['--seeds', String(seeds), '--workers', '1', '--minimise', '0', '--json', ...more];
    return new Promise((resolve, reject) => {
      const child = spawn(process.execPath, [join(directory, 'test/sim/main.ts'), ...flags], {
        stdio: ['ignore', 'pipe', 'pipe'],
      });
      this.#running.add(child);
      let out = '';
      let err = '';
      child.stdout.on('data', (chunk: Buffer) => (out += chunk.toString()));
      child.stderr.on('data', (chunk: Buffer) => (err += chunk.toString()));
      child.on('error', reject);
      child.on('close', (code) => {
        this.#running.delete(child);
        if (out === '')
          return reject(new Error(`the simulator said nothing (exit ${String(code)}): ${err.slice(-2_000)}`));
        const result = JSON.parse(out) as {
          seeds: number;
          chosen: number;
          violations: { seed: number; violation: string }[];
        };
        const [first] = result.violations;
        resolve({ seeds: result.seeds, seed: first?.seed, violation: first?.violation, chosen: result.chosen });
      });
    });
  }
}

/** Formats a result for the output: the number of seeds, the bug's name, and below them the violation. */
export function rowOf({ name, seeds, violation }: Found): string {
  const seen = violation === undefined ? 'NOT FOUND' : violation.replace(/^Violation: /, '').slice(0, 110);
  return `${String(seeds).padStart(5)}  ${name}\n       ${seen}`;
}

export interface PlantOptions {
  readonly seedsMax: number;
  /** Number of bugs that are searched for in parallel. */
  readonly workers: number;
  readonly onFound: (row: string) => void;
}

/** Injects each bug separately and searches for it, `workers` bugs at a time. */
export async function plantAll(
  faults: readonly PlantedFault[],
  { seedsMax, workers, onFound }: PlantOptions,
): Promise<Found[]> {
  const planter = new Planter();
  const found = new Map<string, Found>();
  const left = [...faults];
  const work = async (): Promise<void> => {
    for (let fault = left.shift(); fault !== undefined; fault = left.shift()) {
      const each = await planter.plant(fault, seedsMax, FIRST_SEEDS[fault.name]);
      found.set(fault.name, each);
      onFound(rowOf(each));
    }
  };
  try {
    await Promise.all(Array.from({ length: Math.max(1, workers) }, work));
    return faults.map((fault) => found.get(fault.name) as Found);
  } finally {
    planter.close();
  }
}
