/** Goal: docs/reference says what the code says. Method: the pages are made anew from their sources, and compared. */
import { expect, test } from '@jest/globals';
import { referencePages } from '../../scripts/reference/pages.ts';
import { ROOT, filesOf, textOf } from '../support/source.ts';

const pages = await referencePages(ROOT);

test('docs/reference is current; npm run reference writes it', () => {
  const written = filesOf(ROOT, ['docs'], (path) => path.startsWith('docs/reference/'));
  expect(Object.fromEntries(written.map((path) => [path, textOf(ROOT, path)]))).toEqual(pages);
});

test.each([
  ['settings', '| `connections.max N` | `10000` |'],
  ['rights', '| `AcceptorService` | proposers | `Prepare`, `Accept`'],
  ['metrics', '| `fsync_seconds` | histogram |'],
  ['commands', '- **`kv get KEY`**'],
  ['package', '#### `counter(name: string): Counter`'],
])('the page of %s has what its source says', (name, line) => {
  expect(pages[`docs/reference/${name}.md`]).toContain(line);
});
