/** The licences of bundled packages ask that their text goes with every copy. */
import { readFileSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** The notices of all packages in the bundle `name`. `metafile` is esbuild's, with paths relative to `base`. */
export function licencesOf(name, metafile, base) {
  const paths = Object.keys(metafile.inputs);
  const folders = new Set(paths.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  const notices = [...folders].sort().map((folder) => noticeOf(resolve(base, folder)));
  return [`${name} contains these packages.\n`, ...notices].join('\n');
}

function noticeOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const file = readdirSync(folder).find((each) => /^licen[cs]e/i.test(each));
  const text = file === undefined ? license : readFileSync(join(folder, file), 'utf8').trim();
  if (text === undefined) throw new Error(`${name} names no licence, so it cannot be bundled`);
  return `${name} ${version}\n\n${text}\n`;
}
