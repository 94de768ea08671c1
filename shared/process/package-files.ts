/** Finds files of the Synod package. Relative paths would differ between the source and each bundle. */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/** The absolute path of a file such as `dist/synod.binpb`. */
export function packageFile(path: string): string {
  return join(dirname(createRequire(import.meta.url).resolve('synod/package.json')), path);
}

/** The built program of a service such as `acceptor`. */
export function programFile(service: string): string {
  return packageFile(`dist/services/${service}/main.js`);
}
