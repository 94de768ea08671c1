/** Goal: session tables take bounded memory at a proposer, whatever a learner sends. Method: messages by hand. */
import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { SMALL_TABLE_BYTES, TableReader } from '../../../services/proposer/session-tables.ts';
import { Budget } from '#shared/base/budget.ts';
import type { SessionsResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

const tableMemory = (): Budget => new Budget('tables', 4 * SMALL_TABLE_BYTES, silentLog, new ManualClock());
const SUM = createHash('sha256').update('abcd').digest();

function message(bytes: number, chunk: string, sum: Uint8Array = new Uint8Array(0)): SessionsResponse {
  return { applied: 7, bytes, chunk: Buffer.from(chunk), sum };
}

function read(...messages: SessionsResponse[]): string {
  const reader = new TableReader(tableMemory(), 1);
  for (const each of messages) reader.add(each);
  return Buffer.from(reader.table().bytes).toString();
}

test('a table is taken only with the size and the sum that its learner names', () => {
  expect(read(message(4, 'ab'), message(0, 'cd', SUM))).toBe('abcd');
  expect(() => read(message(3, 'ab'), message(0, 'cd', SUM))).toThrow('goes on after the 3 bytes');
  expect(() => read(message(4, 'abcd', SUM), message(0, ''))).toThrow('goes on after the 4 bytes');
  expect(() => read(message(5, 'abcd', SUM))).toThrow('damaged');
  expect(() => read(message(4, 'abce', SUM))).toThrow('damaged');
  expect(() => read(message(4, 'abcd'))).toThrow('broke off');
  expect(() => read()).toThrow('broke off');
});

test('large tables stay within their budget, keep no small ones out, and give their permits back', () => {
  const memory = tableMemory();
  const begin = (learner: number, bytes: number): TableReader => {
    const reader = new TableReader(memory, learner);
    reader.add(message(bytes, ''));
    return reader;
  };
  const readers = [begin(1, 2 * SMALL_TABLE_BYTES), begin(2, 2 * SMALL_TABLE_BYTES), begin(1, SMALL_TABLE_BYTES)];
  expect(() => begin(1, SMALL_TABLE_BYTES + 1)).toThrow(expect.objectContaining({ code: 'RESOURCE_EXHAUSTED' }));
  for (const reader of [...readers, ...readers]) reader.close();
  expect(memory.used).toBe(0);
});
