/**
 * `npm run manifests`: writes the chart's settings.json, and then the kustomize base and components in
 * deploy/kubernetes. Requires helm.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { kustomizations } from './kustomizations.ts';
import { RULES_FILE, rulesText } from './settings.ts';

writeFileSync(RULES_FILE, rulesText());
for (const [path, text] of Object.entries(kustomizations(process.cwd()))) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
