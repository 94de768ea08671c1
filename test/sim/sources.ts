/** The source that the simulator and the model checker copy, and planted faults as edits of it. No path of the product is named, so files may move. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';

export interface Edit {
  /** Exactly as it stands in the source, and in one place only. */
  readonly find: string;
  readonly replace: string;
}

export interface Fault extends Edit {
  readonly name: string;
  readonly also?: Edit;
}

/** Texts by their path in the repository. */
export type Sources = ReadonlyMap<string, string>;

export const ROOT = join(import.meta.dirname, '../..');

const OWN_IMPORT = /\b(?:from|import) '([.#][^']+\.ts)'/g;

/** These files, and all that they import statically. */
export function sourcesFrom(...entries: readonly string[]): Sources {
  const sources = new Map<string, string>();
  const visit = (file: string): void => {
    if (sources.has(file)) return;
    const text = readFileSync(join(ROOT, file), 'utf8');
    sources.set(file, text);
    for (const [, path = ''] of text.matchAll(OWN_IMPORT))
      visit(path.startsWith('#') ? path.slice(1) : posix.join(posix.dirname(file), path));
  };
  entries.forEach(visit);
  return sources;
}

/** Writes files into a directory, with a package.json that makes `#shared/…` resolve to the copy. */
export function writeCopy(directory: string, sources: Sources): void {
  for (const [file, text] of new Map(sources).set('package.json', readFileSync(join(ROOT, 'package.json'), 'utf8'))) {
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    writeFileSync(join(directory, file), text);
  }
}

/** The files that a fault changes, with their new texts. Throws unless the text of each edit stands in exactly one place. */
export function plant(sources: Sources, fault: Fault): Sources {
  const changed = new Map<string, string>();
  for (const { find, replace } of fault.also === undefined ? [fault] : [fault, fault.also]) {
    const places = [...new Map([...sources, ...changed])]
      // The lists of faults quote the source.
      .filter(([file]) => !file.endsWith('/planted.ts'))
      .flatMap(([file, text]) => Array.from({ length: text.split(find).length - 1 }, () => ({ file, text })));
    const [place] = places;
    if (place === undefined || places.length > 1)
      throw new Error(
        `the planted fault "${fault.name}" needs its text once in the source, not ${places.length} times`,
      );
    changed.set(
      place.file,
      place.text.replace(find, () => replace),
    );
  }
  return changed;
}
