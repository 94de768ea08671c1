/**
 * Copies the source for the simulator and the model checker, and injects bugs into the copy. An edit is located by its
 * text, not by a path, so files may move.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';

export interface Edit {
  /** The text to replace. It must occur exactly once in all the sources. */
  readonly find: string;
  readonly replace: string;
}

export interface Fault extends Edit {
  readonly name: string;
  readonly also?: Edit;
}

/** File contents, by path in the repository. */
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

/**
 * Returns the files that an injected bug changes, with their new contents. Throws unless the text of each edit occurs
 * exactly once.
 */
export function plant(sources: Sources, fault: Fault): Sources {
  const changed = new Map<string, string>();
  for (const { find, replace } of fault.also === undefined ? [fault] : [fault, fault.also]) {
    const places = [...new Map([...sources, ...changed])]
      // Skip the lists of injected bugs, which quote the text being searched for.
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
