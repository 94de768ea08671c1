// Goal: an acceptor knows durably which learners may hold trimmed values, and trims only on what they report (R10). Method: the machine alone.
import { expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { ACCEPTOR_DEFAULTS, Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { ballotIn, CLASSIC } from '#shared/paxos/ballot.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';

const owner = { proposer: 1, incarnation: '1'.repeat(16) };
const batch = Batch.of([Uint8Array.of(1), Uint8Array.of(2)]);
const VOTE: AcceptorRecord = {
  kind: 'vote',
  log: 'a',
  ballot: ballotIn(1, owner, CLASSIC),
  first: 0,
  batch,
  watermark: 2,
};
const [ONE, TWO] = [1, 2].map((learner) => ({ learner, disk: `disk-${learner}` })) as [Learner, Learner];

interface Learner {
  readonly learner: number;
  readonly disk: string;
}

/** Returns the records that these events have made. Each comes a second after the one before. */
function run(acceptor: Acceptor, ...events: AcceptorEvent[]): AcceptorRecord[] {
  return events
    .flatMap((event) => acceptor.step(event, { now: (now += 1_000), random: 0 }))
    .flatMap((effect) => (effect.kind === 'persist' ? [effect.record] : []));
}
let now = 0;

function started(records: Iterable<AcceptorRecord>, space = ACCEPTOR_DEFAULTS.space): Acceptor {
  const acceptor = new Acceptor(100, { space });
  for (const [position, record] of [...records].entries()) acceptor.state.restore(record, position);
  return acceptor;
}

const joins = (learner: Learner): AcceptorEvent => ({ kind: 'learner-joined', from: 'x', ...learner });
const holds = ({ disk }: Learner): AcceptorEvent => ({
  kind: 'learner',
  from: 'x',
  disk,
  message: { kind: 'held', log: 'a', held: 2, agreed: 2 },
});
const TICK: AcceptorEvent = { kind: 'tick' };

test('a learner is written once, and outlasts a restart and the deletion of old segments', () => {
  const acceptor = started([]);
  const records = run(acceptor, joins(ONE), joins(TWO), joins(ONE), TICK);
  expect(records).toHaveLength(2);
  expect([started(records).state.learners, started(acceptor.state.head()).state.learners]).toEqual([
    [ONE, TWO],
    [ONE, TWO],
  ]);
});

test('a learner that is not to count is not recorded', () => {
  expect(run(started([]), { kind: 'learner-joined', from: 'x', disk: 'stray' }, TICK)).toEqual([]);
});

test('a record alone raises no floor, and makes no learner a holder of what was trimmed', () => {
  const acceptor = started([VOTE, ...run(started([]), joins(ONE), joins(TWO))]);
  expect(run(acceptor, joins(ONE), holds(ONE), TICK)).toEqual([]);
  expect(run(acceptor, joins(TWO), holds(TWO), TICK)).toEqual([{ kind: 'floor', log: 'a', floor: 2 }]);
  const holders = ({ state }: Acceptor) => state.holdersOfTrimmed(state.logs.get('a')!, [1, 2]);
  expect([holders(acceptor), holders(started(acceptor.state.head()))]).toEqual([[1, 2], []]);
});

test('learners that came while the journal was full are written before the floor that rises on their word', () => {
  const space = { ...ACCEPTOR_DEFAULTS.space, room: 0 };
  const acceptor = started([VOTE], space);
  expect(run(acceptor, joins(ONE), joins(TWO), holds(ONE), holds(TWO), TICK)).toEqual([]);
  space.room = 10_000;
  expect(run(acceptor, TICK).map(({ kind }) => kind)).toEqual(['learner', 'learner', 'floor']);
});

test('a disk that an earlier release has forgotten is not on record, until its learner is back', () => {
  const records = [...run(started([]), joins(ONE), joins(TWO)), { kind: 'forget', learnerDisk: TWO.disk } as const];
  const acceptor = started(records);
  expect(acceptor.state.learners).toEqual([ONE]);
  expect(started([...records, ...run(acceptor, joins(TWO))]).state.learners).toEqual([ONE, TWO]);
});

test('the reports of a learner that leaves the list raise no floor, even after its id is listed again', () => {
  const acceptor = started([VOTE]);
  const list = (...learners: number[]) => (acceptor.state.holderRule = () => ({ learners, count: 2, zones: [] }));
  run(acceptor, joins(ONE), joins(TWO), holds(TWO), TICK);
  list(1, 3);
  expect(run(acceptor, holds(ONE), TICK)).toEqual([]);
  list(1, 2);
  expect(run(acceptor, TICK)).toEqual([]);
  expect(run(acceptor, holds(TWO), TICK)).toEqual([{ kind: 'floor', log: 'a', floor: 2 }]);
});

test('an idle log is trimmed when the rule no longer needs a holder in another zone', () => {
  const acceptor = started([VOTE]);
  acceptor.state.holderRule = () => ({ learners: [1, 2, 3], count: 2, zones: [{ zone: 'a', outside: [3] }] });
  run(acceptor, joins(ONE), joins(TWO));
  expect(run(acceptor, holds(ONE), holds(TWO), TICK)).toEqual([]);
  acceptor.state.holderRule = () => ({ learners: [1, 2], count: 2, zones: [] });
  expect(run(acceptor, TICK)).toEqual([{ kind: 'floor', log: 'a', floor: 2 }]);
});
