/** Goal: a process ends only if another start with its id runs at its address. Method: scripted answers, a clock that is moved by hand. */
import { expect, test } from '@jest/globals';
import type { Said } from '../../../shared/platform/discovery/arrival.ts';
import { OwnAddress } from '../../../shared/platform/discovery/own-address.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

const SELF: Header = { cluster: 'c', configuration: '', role: 'learner', id: 2, incarnation: 'aa'.repeat(8) };
const OTHER = { incarnation: 'bb'.repeat(8) };

function said(change: Partial<Header>, notReady: string[] = []): Said {
  return { header: writeHeader({ ...SELF, ...change }), process: { notReady }, links: [] };
}

/** Gives these answers in turn; undefined is silence. Returns the reasons to end. */
async function refusalsAfter(...answers: (Said | undefined)[]): Promise<string[]> {
  const clock = new ManualClock();
  const refusals: string[] = [];
  let answer: Said | undefined;
  const own = new OwnAddress({
    header: SELF,
    address: () => 'there:1',
    status: () => (answer === undefined ? Promise.reject(new Error('silence')) : Promise.resolve(answer)),
    refuse: (reason) => refusals.push(reason),
    clock,
    log: silentLog,
  });
  for (const [turn, next] of answers.entries()) {
    answer = next;
    if (turn === 0) own.start();
    else clock.advance(1_000);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return refusals;
}

test('a process that began while the one at its address was away ends when that one is back', async () => {
  expect(await refusalsAfter(undefined, undefined, said(OTHER), said(OTHER))).toEqual([
    expect.stringMatching(/^learner 2 runs already at there:1, the address that --learners gives for it/),
  ]);
});

test('a learner of an earlier version, which names no incarnation, is another start', async () => {
  expect(await refusalsAfter(said({ incarnation: undefined }))).toHaveLength(1);
});

test.each([
  ['nobody answers', [undefined]],
  ['another id answers', [said({ ...OTHER, id: 3 })]],
  ['another role answers', [said({ ...OTHER, role: 'proposer' })]],
  ['the start before it is stopping', [said(OTHER, ['running: it is stopping'])]],
  ['it has once answered itself', [said({}), said(OTHER)]],
])('a process goes on if %s at its address (negative control)', async (_, answers) => {
  expect(await refusalsAfter(...answers)).toEqual([]);
});
