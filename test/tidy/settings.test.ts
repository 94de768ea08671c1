/**
 * Goal: docs/operations.md tells every setting with its default, and docs/security.md who may call which method. Method: the tables are made
 * anew from the sources and compared.
 */
import { describe, expect, test } from '@jest/globals';
import { rightsTable, settingsTable, withTable } from '../../deploy/local/settings-page.ts';
import { ROOT, textOf } from './source.ts';

describe('the table of settings', () => {
  const path = 'docs/operations.md';
  const page = textOf(ROOT, path);

  test('is what the schemas say; npm run settings writes it', () => {
    expect(withTable(path, page)).toBe(page);
    for (const [setting, preset] of [
      ['trim.holders', '2'],
      ['pipeline', '4'],
      ['compare.interval', '500ms'],
    ])
      expect(settingsTable()).toMatch(new RegExp(`^\\| \`${setting}\` .*\\| \`${preset}\` `, 'm'));
  });

  test('negative control: an old default on the page is found', () => {
    const old = page.replace('`500ms`', '`600ms`');
    expect(old).not.toBe(page);
    expect(withTable(path, old)).not.toBe(old);
    expect(() => withTable(path, '# No table\n')).toThrow('has no');
  });
});

test('the table of rights is what the guard reads; npm run settings writes it', () => {
  const path = 'docs/security.md';
  const page = textOf(ROOT, path);
  expect(withTable(path, page)).toBe(page);
  expect(rightsTable()).toMatch(/^\| `AcceptorService` +\| `Accept` +\| proposers /m);
  expect(page).toMatch(/^\| `KV` +\| clients, operators +\| `Put`, `DeleteRange`, /m);
});
