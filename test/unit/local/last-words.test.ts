/** Goal: why a role ended is found at the end of its log, however long that has become. */
import { appendFileSync, closeSync, existsSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { readLastOutput, openLog } from '../../../services/local/child.ts';

const fatal = (msg: string): string => `${JSON.stringify({ level: 'fatal', msg })}\n`;

let folder: string;
let file: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synod-words-'));
  file = join(folder, 'acceptor-1.log');
  writeFileSync(file, fatal('the reason of an earlier end'));
});
afterEach(() => {
  rmSync(folder, { recursive: true });
});

test('what a process said last is found in a log of three gigabytes', () => {
  // A hole: it takes no space.
  truncateSync(file, 3 * 1024 ** 3);
  appendFileSync(file, `\n${fatal('the disk is another')}`);
  expect(readLastOutput(file, 0)).toBe('the disk is another');
});

test('a line that is cut off at the beginning of what is read is not taken for text; an earlier start says nothing', () => {
  const begin = fatal('the reason of an earlier end').length;
  expect(readLastOutput(file, begin)).toBe('');
  for (let i = 0; i < 3_000; i++) appendFileSync(file, `{"level":"info","msg":"line ${i} of a role that works"}\n`);
  expect(readLastOutput(file, begin)).toBe('');
  appendFileSync(file, fatal('the port is in use'));
  expect(readLastOutput(file, begin)).toBe('the port is in use');
});

test.each([
  '{"level":"error","message":"of a module"}',
  '{"level":"error","msg":{"a":1}}',
  '{"level":"fatal","msg":null}',
])('a line in another form is passed over: %s', (line) => {
  appendFileSync(file, `${line}\n`);
  expect(readLastOutput(file, 0)).toBe('the reason of an earlier end');
});

test('text from before a fatal error does not hide it; text after it does', () => {
  appendFileSync(file, `a module is loaded\n${fatal('the disk is another')}`);
  expect(readLastOutput(file, 0)).toBe('the disk is another');
  appendFileSync(file, 'RangeError: out of memory\n');
  expect(readLastOutput(file, 0)).toBe('RangeError: out of memory');
});

test('a directory of logs that was deleted is made again', () => {
  rmSync(folder, { recursive: true });
  closeSync(openLog(file)!);
  expect(existsSync(file)).toBe(true);
});

test('an error that a module has printed does not take the place of a refusal', () => {
  appendFileSync(file, 'Error: no prices.json\n    at load (module.mjs:1:1)\nthe folder is open to all\n');
  expect(readLastOutput(file, 0, true)).toBe('the folder is open to all');
  // The control: at another end, it may be the cause.
  expect(readLastOutput(file, 0)).toBe('Error: no prices.json');
});

test('nor does one without a stack hide it', () => {
  appendFileSync(file, 'Error: no collector, going on without\nthe store is damaged\n');
  expect(readLastOutput(file, 0, true)).toMatch(/the store is damaged$/);
});
