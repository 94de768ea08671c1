/** `npm run manifests`: writes the base and the components of deploy/kubernetes anew from the chart. It needs helm. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { kustomizations } from './kustomizations.ts';

for (const [path, text] of Object.entries(kustomizations(process.cwd()))) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
