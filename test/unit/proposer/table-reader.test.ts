/** Goal: session tables take bounded memory at a proposer, whatever a learner sends. Method: messages by hand. */
import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import {
  LEARNER_BYTES_MAX,
  SMALL_TABLE_BYTES,
  TableReader,
  tableMemory,
} from '../../../services/proposer/grpc/table-reader.ts';
import type { SessionsResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';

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

test('large tables of one learner keep out neither its small ones nor those of another, and give their room back', () => {
  const memory = tableMemory();
  const begin = (learner: number, bytes: number): TableReader => {
    const reader = new TableReader(memory, learner);
    reader.add(message(bytes, ''));
    return reader;
  };
  expect(() => begin(1, LEARNER_BYTES_MAX + 1)).toThrow('one learner gets half');
  const readers = [begin(1, LEARNER_BYTES_MAX), begin(2, LEARNER_BYTES_MAX), begin(1, SMALL_TABLE_BYTES)];
  expect(() => begin(1, SMALL_TABLE_BYTES + 1)).toThrow('one learner gets half');
  for (const reader of [...readers, ...readers]) reader.close();
  expect(memory.taken).toBe(0);
});
