/**
 * Plants faults: transpiles the shipped machines and the simulator with one edit into a folder of its own, and runs seeds there in
 * a process of its own until one of them fails.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import ts from 'typescript';
import { FIRST_SEEDS } from './first-seeds.ts';
import type { PlantedFault } from './planted.ts';
import type { runPlan } from './world.ts';

const FOLDERS = [
  ...['base', 'paxos', 'machine', 'ports', 'replica', 'store', 'node', 'wire', 'journal'].map(
    (room) => `shared/${room}`,
  ),
  'test/linear/store',
  'test/sim',
];
const FILES = [
  'shared/platform/seal.ts',
  'services/acceptor/restore.ts',
  'services/embedded/memory-disk.ts',
  'services/embedded/memory-learner-store.ts',
  ...['prng', 'silent-log'].map((name) => `test/support/${name}.ts`),
];

/** How a planted fault was found. */
export interface Found {
  readonly name: string;
  /** Seeds that it took, from 1 on. */
  readonly seeds: number;
  /** The seed that found it. */
  readonly seed: number | undefined;
  /** What was seen first, undefined when it was not found. */
  readonly violation: string | undefined;
}

/** The root of the repository, above the sources and above what is built of them. */
function rootOf(): string {
  let folder = import.meta.dirname;
  while (!existsSync(join(folder, 'package.json'))) folder = dirname(folder);
  return folder;
}

export class Planter {
  readonly #root = rootOf();
  readonly #work: string;
  readonly #running = new Set<ChildProcess>();
  readonly #onExit = (): void => {
    this.close();
  };

  /** Transpiles everything once. `close` removes it, and so does the end of this process. */
  constructor() {
    process.once('exit', this.#onExit);
    // Inside the repository, so that packages resolve.
    mkdirSync(join(this.#root, 'dist'), { recursive: true });
    this.#work = mkdtempSync(join(this.#root, 'dist', 'planted-'));
    for (const file of [...FOLDERS.flatMap((folder) => this.#sources(folder)), ...FILES])
      this.#write(this.clean, file, this.#read(file));
  }

  get clean(): string {
    return join(this.#work, 'clean');
  }

  close(): void {
    process.off('exit', this.#onExit);
    for (const child of this.#running) child.kill('SIGKILL');
    rmSync(this.#work, { recursive: true, force: true });
  }

  /** Runs up to so many seeds with the fault. Throws when its edit does not fit the source. */
  async plant(fault: PlantedFault, seedsMax: number, firstSeed = 1): Promise<Found> {
    const folder = this.#copyWith(fault);
    try {
      const flags = ['--from', String(firstSeed), ...(fault.only === undefined ? [] : [fault.only])];
      const { seeds, seed, violation } = await this.run(folder, seedsMax, flags);
      return { name: fault.name, seeds, seed, violation };
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  /** Loads the simulator with the fault into this process. */
  async load(fault: PlantedFault): Promise<typeof runPlan> {
    const { href } = pathToFileURL(join(this.#copyWith(fault), 'test/sim/world.js'));
    return ((await import(href)) as { runPlan: typeof runPlan }).runPlan;
  }

  #copyWith(fault: PlantedFault): string {
    const folder = join(this.#work, fault.name.replace(/\W+/g, '-'));
    const texts = new Map<string, string>();
    for (const edit of [fault, ...(fault.also === undefined ? [] : [fault.also])]) {
      const file = edit.file ?? fault.file;
      const text = texts.get(file) ?? this.#read(file);
      if (text.split(edit.find).length !== 2)
        throw new Error(`the planted fault "${fault.name}" does not stand in ${file}, once`);
      texts.set(
        file,
        text.replace(edit.find, () => edit.replace),
      );
    }
    cpSync(this.clean, folder, { recursive: true });
    for (const [file, text] of texts) this.#write(folder, file, text);
    return folder;
  }

  /** Runs seeds in a folder until one fails. */
  run(
    folder: string,
    seeds: number,
    more: readonly string[] = [],
  ): Promise<{ seeds: number; seed: number | undefined; violation: string | undefined; chosen: number }> {
    const flags = ['--seeds', String(seeds), '--workers', '1', '--minimise', '0', '--json', ...more];
    return new Promise((resolve, reject) => {
      const child = spawn(process.execPath, [join(folder, 'test/sim/main.js'), ...flags], {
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

  #sources(folder: string): string[] {
    return readdirSync(join(this.#root, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
      .map((name) => join(folder, name));
  }

  #read(file: string): string {
    return readFileSync(join(this.#root, file), 'utf8');
  }

  #write(folder: string, file: string, text: string): void {
    const target = join(folder, file.replace(/\.ts$/, '.js'));
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, transpile(text));
  }
}

function transpile(text: string): string {
  return ts.transpileModule(text, {
    compilerOptions: {
      target: ts.ScriptTarget.ES2022,
      module: ts.ModuleKind.ESNext,
      rewriteRelativeImportExtensions: true,
      verbatimModuleSyntax: true,
    },
  }).outputText;
}

/** `12  a promise is not durable: R1 …`: a row of the table. */
export function rowOf({ name, seeds, violation }: Found): string {
  const seen = violation === undefined ? 'NOT FOUND' : violation.replace(/^Violation: /, '').slice(0, 110);
  return `${String(seeds).padStart(5)}  ${name}\n       ${seen}`;
}

export interface PlantOptions {
  readonly seedsMax: number;
  /** Faults that are looked for at once. */
  readonly workers: number;
  readonly onFound: (row: string) => void;
}

/** Plants these faults, one after the other at each worker. */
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
