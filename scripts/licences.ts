/** The licences of bundled packages require that their text goes with every copy. */
import { readFileSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** The notices of all packages among `inputs`, the files of a bundle with paths relative to `base`. */
export function licenceNotices(bundle: string, inputs: readonly string[], base: string): string {
  const packages = new Set(inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  const notices = [...packages].sort().map((directory) => readNotice(resolve(base, directory)));
  return [`${bundle} contains these packages.\n`, ...notices].join('\n');
}

function readNotice(directory: string): string {
  const { name, version, license } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as {
    name: string;
    version: string;
    license?: string;
  };
  const file = readdirSync(directory).find((each) => /^licen[cs]e/i.test(each));
  const text = file === undefined ? license : readFileSync(join(directory, file), 'utf8').trim();
  if (text === undefined) throw new Error(`${name} names no licence, so it cannot be bundled`);
  return `${name} ${version}\n\n${text}\n`;
}
