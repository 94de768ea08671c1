/** `npm run reference`: writes docs/reference. test/tidy/reference.test.ts fails while a page is stale. */
import { writeFileSync } from 'node:fs';
import { referencePages } from './pages.ts';

for (const [path, text] of Object.entries(await referencePages(process.cwd()))) {
  writeFileSync(path, text);
  process.stdout.write(`written: ${path}\n`);
}
