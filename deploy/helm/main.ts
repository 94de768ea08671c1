/** `npm run manifests`: writes the chart's rules for settings, and then the base and the components of deploy/kubernetes. It needs helm. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { kustomizations } from './kustomizations.ts';
import { RULES_FILE, rulesText } from './settings.ts';

writeFileSync(RULES_FILE, rulesText());
for (const [path, text] of Object.entries(kustomizations(process.cwd()))) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
