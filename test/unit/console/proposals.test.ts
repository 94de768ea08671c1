/** Goal: events are joined into the right stories, and nothing is claimed that was not seen. Method: events written by hand. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { answerDraft } from '../../../shared/trace/messages.ts';
import type { Filter, Listing, Proposal } from '../../../services/console/api/proposals.ts';
import { Joiner } from '../../../services/console/server/proposals/joiner.ts';
import { listingOf, pageOf } from '../../../services/console/server/proposals/listing.ts';
import { Roster, clockLead } from '../../../services/console/server/proposals/roster.ts';
import type { Source } from '../../../services/console/server/proposals/source.ts';
import type { Recorded } from '../../../services/console/server/proposals/story.ts';
import type { Traced } from '../../../shared/client/trace.ts';
import type { Place } from '../../../shared/ops/endpoints.ts';
import { droppedLine, jsonLine, readLine, readRecording, remarkLine } from '../../../shared/ops/trace/recording.ts';

const ballot = '1.p1.9f86d081';
const [P1, P2, A1, A2, L1] = ['proposer 1', 'proposer 2', 'acceptor 1', 'acceptor 2', 'learner 1'];
type Draft = readonly [ms: number, member: string, kind: string, fields?: object];

/** A write through the leader, with a slow disk at acceptor 2. It begins at 100 ms × its slot. */
function write(first: number, count = 1): Draft[] {
  const slots = { first, count, ballot };
  const voting = (acceptor: string, synced: number): Draft[] => [
    [2, acceptor, 'received', { ...slots, message: 'accept', peer: P1 }],
    [synced, acceptor, 'synced', { first: 9, log: '' }],
    [synced, acceptor, 'sent', { ...slots, message: 'accepted', peer: P1 }],
    [synced + 1, P1, 'received', { ...slots, message: 'accepted', peer: acceptor }],
  ];
  const drafts: Draft[] = [
    [0, P1, 'proposed', { count, word: 'multi' }],
    [1, P1, 'sent', { ...slots, message: 'accept', peer: 'acceptors', value: 'pear' }],
    ...voting(A1, 4),
    ...voting(A2, 32),
    [34, P1, 'chosen', { ...slots, protocol: 'multi' }],
    [35, P1, 'answered', { ...slots, word: 'chosen' }],
    [36, L1, 'applied', { first, count }],
  ];
  return drafts.map(([ms, ...rest]) => [ms + 100 * first, ...rest]);
}

function eventsOf(drafts: readonly Draft[], skews: Readonly<Record<string, number>> = {}): Traced[] {
  const sequences = new Map<string, number>();
  return drafts.map(([atMs, member, kind, fields]) => {
    const sequence = (sequences.get(member) ?? 0) + 1;
    sequences.set(member, sequence);
    const wallMs = 10_000 + atMs + (skews[member] ?? 0);
    return readLine(JSON.stringify({ log: 'orders', member, kind, atMs, wallMs, sequence, ...fields })) as Traced;
  });
}

function sourceOf(events: readonly Traced[], joiner = new Joiner(100)): Source {
  for (const event of events) joiner.event(event);
  const nothing = (): Promise<void> => Promise.resolve();
  const coverage = (): Listing['coverage'] => ({ health: 'good', told: { en: '', zh: '' } });
  return { joiner, run: 'run', isLive: false, now: () => 20_000, coverage, watch: nothing, lookUp: nothing };
}

function newest(source: Source): Proposal {
  return listingOf(source, {}).featured as Proposal;
}

function laneOf({ lanes, steps }: Proposal, name: string): string {
  const lane = lanes.findIndex(({ role, id }) => `${role} ${id}` === name);
  const own = steps.filter((step) => step.lane === lane && step.shape !== 'arrival');
  return own.map((step) => `${step.name.en} ${step.ms}`).join(', ');
}

function slotsOf(source: Source, filter: Filter): string[] {
  return listingOf(source, filter).rows.map(({ slots }) => slots);
}

test('a write is one story with the steps of each member, and a slow disk shows in its lane', () => {
  const proposal = newest(sourceOf(eventsOf(write(7))));
  expect(proposal.sentence).toEqual({
    en: 'It was chosen in slot 7 of log orders with 2 votes, applied by 1 learner, and answered after 35 ms.',
    zh: '它在日志 orders 的槽位 7 被选定，得到 2 票，已由 1 个学习者应用，35 ms 后得到答复。',
  });
  expect(laneOf(proposal, P1)).toBe('propose 0, accept 1, chosen 34, answered 35');
  expect(laneOf(proposal, A2)).toBe('accept 2, fsync 32, vote 32');
  expect(proposal.steps.filter(({ from }) => from !== undefined)).toHaveLength(4);
  expect(proposal.caveats).toEqual([]);
});

test.each([-5_000, 5_000])('a clock that is off by %d ms moves no step, and is told', (skew) => {
  const proposal = newest(sourceOf(eventsOf(write(7), { [A2]: skew })));
  expect(laneOf(proposal, A2)).toBe('accept 2, fsync 32, vote 32');
  expect(proposal.caveats[0]?.en).toContain(`acceptor 2 is about 5.0 s ${skew > 0 ? 'ahead' : 'behind'}`);
});

test('an fsync that did not release the vote is not drawn', () => {
  const drafts = write(7);
  drafts.splice(4, 0, [704, A1, 'trimmed', { first: 1 }]);
  expect(laneOf(newest(sourceOf(eventsOf(drafts))), A1)).toBe('accept 2, vote 4');
});

test('the kind of an event decides its step, whatever other fields a recording gives it', () => {
  const drafts = write(7).map(([ms, member, kind, fields]): Draft => {
    return [
      ms,
      member,
      kind,
      kind === 'synced' && member === A1 ? { ...fields, message: 'heartbeat' } : (fields ?? {}),
    ];
  });
  expect(laneOf(newest(sourceOf(eventsOf(drafts))), A1)).toBe('accept 2, fsync 4, vote 4');
});

test('phase 1 belongs to the proposal that waited for it, and not to the next', () => {
  const next = write(1).map(([ms, ...rest]): Draft => [ms - 60, ...rest]);
  const source = sourceOf(eventsOf([[0, P1, 'leader', { ballot, word: 'taken' }], ...write(0), ...next]));
  expect(pageOf(source, 'run-1')).toMatchObject({ sentence: { en: expect.stringContaining('became the leader') } });
  expect(laneOf(newest(source), P1)).toMatch(/^propose 0, accept 1/);
});

test('a forwarded proposal begins and ends at the proposer that was asked', () => {
  const answer = { message: 'forwarded', number: 5, first: 0, count: 1, ballot, word: 'chosen' };
  const drafts: Draft[] = [
    [-3, P2, 'proposed', { count: 1, word: 'multi' }],
    [-2, P2, 'sent', { message: 'forward', number: 5, peer: P1 }],
    [-1, P1, 'received', { message: 'forward', number: 5, peer: P2 }],
    ...write(0).slice(1, -2),
    [35, P1, 'sent', { ...answer, peer: P2 }],
    [36, P2, 'received', { ...answer, peer: P1 }],
    [37, P2, 'answered', { first: 0, count: 1, ballot, word: 'chosen' }],
  ];
  const proposal = newest(sourceOf(eventsOf(drafts)));
  expect(laneOf(proposal, P2)).toBe('propose 0, forward 1, answered 40');
  expect(proposal.sentence.en).toMatch(/^Passed by proposer 2 to proposer 1, .* after 40 ms\.$/);
});

test('a proposal without a quorum waits, unless events were dropped: then its end was not seen', () => {
  const source = sourceOf(eventsOf(write(7).slice(0, 6)));
  expect(newest(source).sentence.en).toContain('waits for a quorum, with 1 vote seen');
  source.joiner.gap(15_000);
  expect(newest(source).row).toMatchObject({ outcome: 'unknown', health: 'unknown', isPartial: true });
  expect(newest(source).caveats[0]?.en).toContain('not a lost message');
});

test.each(['before', 'after'])('writes that a cut-off leader sends %s another takes over are not chosen', (when) => {
  const [old, next] = [
    { first: 7, count: 5, ballot },
    { first: 7, count: 1, ballot: '2.p2.00000000' },
  ];
  const lost: Draft = [1, P1, 'sent', { ...old, message: 'accept', peer: 'acceptors' }];
  const won: Draft[] = [
    [2, P2, 'sent', { ...next, message: 'accept', peer: 'acceptors', value: 'plum' }],
    [3, P2, 'chosen', { ...next, protocol: 'multi' }],
    [4, L1, 'applied', { first: 7, count: 1 }],
  ];
  const source = sourceOf(eventsOf([...(when === 'before' ? [lost] : []), ...won, lost, lost]));
  const rows = listingOf(source, {}).rows.map(({ slots, what, verdict }) => `${slots} ${what.en} ${verdict.en}`);
  expect(rows.sort()).toEqual(['7 “plum” chosen', '7–11 5 proposals overtaken']);
});

test('a proposal that waited for a leader keeps its link when it gets a slot', () => {
  const [proposed, ...rest] = eventsOf(write(7));
  const source = sourceOf([proposed as Traced]);
  source.joiner.showStuck(20_000);
  const { key, outcome } = newest(source).row;
  expect(outcome).toBe('waiting');
  sourceOf(rest, source.joiner);
  expect(slotsOf(source, {})).toEqual(['7']);
  expect(pageOf(source, key)).toMatchObject({ row: { slots: '7', tookMs: 35 } });
});

test.each([
  ['none', 'refused'],
  ['unknown', 'unknown'],
  [undefined, 'unknown'],
] as const)('without a record, a refusal with the outcome %s is shown as %s', (stated, outcome) => {
  const source = sourceOf(eventsOf([[5, P1, 'answered', { word: 'refused', outcome: stated }]]));
  expect(listingOf(source, {}).rows).toMatchObject([{ outcome }]);
});

test.each([
  answerDraft({ kind: 'refused', code: 'UNAVAILABLE', message: 'no quorum', outcome: 'unknown', leader: undefined })
    .why,
  'UNAVAILABLE: no quorum',
])('the refusal "%s" and its record are one row, with the outcome that the proposer stated', (why) => {
  const source = sourceOf(eventsOf([[5, P1, 'answered', { word: 'refused', why }]]));
  const id = { client: 'ab'.repeat(16), session: 1, sequence: 2 };
  const refusal = { code: 'UNAVAILABLE', message: 'no quorum', outcome: 'unknown' };
  const record = { ...refusal, log: 'orders', id, proposer: 1, forwardedBy: null, slot: null, ms: 5, at: 10_005 };
  source.joiner.record(record as Recorded);
  source.joiner.record(record as Recorded);
  expect(listingOf(source, {}).rows).toMatchObject([{ outcome: 'unknown', tookMs: 5 }]);
  expect(newest(source).sentence.en).toBe(
    'Proposer 1 gave it up in log orders, but it may still be chosen: no quorum.',
  );
  expect(['abab:1:2', 'abab:1:3'].map((each) => slotsOf(source, { id: each }).length)).toEqual([1, 0]);
});

test('a proposal of which only the record was read is chosen, and marked as partial', () => {
  const source = sourceOf([]);
  const id = { client: 'ab'.repeat(16), session: 1, sequence: 2 };
  source.joiner.record({ log: 'orders', id, proposer: 1, forwardedBy: null, slot: 4, ms: 5, at: 10_005 } as Recorded);
  expect(newest(source).row).toMatchObject({ slots: '4', outcome: 'chosen', isPartial: true });
});

test('collisions, rejects and leaders are told, and repeats are counted', () => {
  const rejected = { ballot, higher: '2.p2.00000000', phase: 'accept', word: 'space' };
  const source = sourceOf(
    eventsOf([
      [1, P1, 'leader', { ballot, word: 'taken' }],
      [2, A1, 'rejected', rejected],
      [3, A1, 'rejected', rejected],
      [4, P1, 'collision', { ballot, first: 0, count: 1 }],
      [5, P1, 'leader', { ballot, word: 'taken', log: 'synod.probe.1' }],
    ]),
  );
  expect(listingOf(source, {}).notices.map(({ told, times }) => [told.en, times])).toEqual([
    ['Proposer 1 sees a collision of fast proposals in log orders.', 1],
    ['Acceptor 1 rejects ballot 1.p1.9f86d081: the journal is full (log orders).', 2],
    ['Proposer 1 leads log orders now.', 1],
  ]);
});

test('a batch is one row, and filters select rows and lanes', () => {
  const source = sourceOf(eventsOf([...write(1), ...write(2, 3), ...write(5).slice(0, 6)]));
  expect(slotsOf(source, {})).toEqual(['5', '2–4', '1']);
  expect(newest(source).row.slots).toBe('2–4');
  expect(slotsOf(source, { id: '#3' })).toEqual(['2–4']);
  expect(slotsOf(source, { outcome: 'waiting' })).toEqual(['5']);
  expect(slotsOf(source, { slow: 36 })).toEqual(['5']);
  expect(slotsOf(source, { role: 'acceptor-2' })).toEqual(['2–4', '1']);
  expect(slotsOf(source, { log: 'other' })).toEqual([]);
  expect(listingOf(source, { role: 'acceptor' }).featured?.lanes).toHaveLength(2);
});

test('old stories are forgotten, except those that somebody paused at, and a link to them says so', () => {
  const events = eventsOf(Array.from({ length: 30 }, (_, slot) => write(slot)).flat());
  const source = sourceOf(events.slice(0, 2 * write(0).length), new Joiner(5));
  expect(slotsOf(source, { at: 'run-2' })).toEqual(['1', '0']);
  sourceOf(events.slice(2 * write(0).length), source.joiner);
  expect(slotsOf(source, {})).toEqual(['29', '28', '27', '26', '25', '1', '0']);
  expect(slotsOf(source, { at: 'run-2' })).toEqual(['1', '0']);
  for (const at of ['run-3', 'other-30']) expect(listingOf(source, { at }).empty?.told.en).toContain('no longer holds');
});

const placeOf = (id: number): Place => ({ role: 'acceptor', id, address: `host:${id}`, listening: true });

test('a lost member counts until it has left the cluster', () => {
  const joiner = new Joiner(1);
  const roster = new Roster(joiner);
  for (const id of [1, 2]) roster.followed(placeOf(id).address, { role: 'acceptor', id });
  roster.lost(placeOf(2), 'its trace ended');
  roster.keepOnly([placeOf(1), placeOf(2)]);
  expect(roster.counts).toEqual({ followed: 1, all: 2 });
  roster.lost(placeOf(20), 'a stray port');
  roster.keepOnly([placeOf(1)]);
  expect(joiner.notices.map(({ told }) => told.en)).toEqual(['The console cannot follow acceptor 2: its trace ended.']);
  expect(roster.counts).toEqual({ followed: 1, all: 1 });
  expect([...joiner.members.values()]).toMatchObject([{ id: 1 }]);
});

test('a member whose id is not its place in the list is one member, and hides no other', () => {
  const joiner = new Joiner(1);
  const roster = new Roster(joiner);
  roster.followed('host:2', { role: 'acceptor', id: 1 });
  roster.lost(placeOf(1), 'refused');
  expect(roster.counts).toEqual({ followed: 1, all: 2 });
  expect([...joiner.members.values()]).toMatchObject([{ id: 1, isFollowed: true }]);
  roster.followed('host:1', { role: 'acceptor', id: 7 });
  expect(roster.counts).toEqual({ followed: 2, all: 2 });
  for (const why of ['ended', 'refused']) roster.lost(placeOf(1), why);
  expect(joiner.notices.slice(1).map(({ told }) => told.en)).toEqual([
    'Acceptor 7 is back.',
    'The console cannot follow acceptor 7: ended.',
  ]);
});

test('the lead of a clock is the maximum over the last few seconds, so it ends when the clock is set right', () => {
  const leadOf = clockLead();
  expect([leadOf(60_000, 0), leadOf(59_990, 4_000), leadOf(-1, 6_000)]).toEqual([60_000, 60_000, 60_000]);
  expect([leadOf(-1, 11_000), leadOf(900, 12_000), leadOf(-1, 60_000)]).toEqual([0, 900, 0]);
});

const folder = mkdtempSync(join(tmpdir(), 'synod-recording-'));
afterAll(() => rmSync(folder, { recursive: true }));

function saved(lines: readonly string[]): string {
  writeFileSync(join(folder, 'trace'), lines.join('\n'));
  return join(folder, 'trace');
}

test('a recording is read back as it was written, up to its limit and without an unfinished last line', async () => {
  const events = eventsOf(write(1));
  const remarks = [{ wallMs: 5, remark: 'acceptor 2 crashes' }];
  const path = saved([...events.map(jsonLine), ...remarks.map(remarkLine), droppedLine(3), '{"wallMs":1']);
  expect(await readRecording(path)).toEqual({ events, remarks, dropped: 3, skipped: 0 });
  expect(await readRecording(path, 2)).toMatchObject({ events: events.slice(-2), skipped: events.length - 2 });
});

test('a file that is no recording is refused with the line and the field', async () => {
  const [line = ''] = eventsOf(write(1)).map(jsonLine);
  await expect(readRecording(saved([line, line.replace(P1, 'nobody')]))).rejects.toThrow('line 2: member: expected');
  await expect(readRecording(saved([line.replace('proposed', 'chosen')]))).rejects.toThrow('line 1: ballot:');
  await expect(readRecording(saved(['x'.repeat(200_000)]))).rejects.toThrow('longer than 65536 bytes');
  await expect(readRecording(saved([]))).rejects.toThrow('it has no events');
  await expect(readRecording(join(folder, 'none'))).rejects.toThrow('cannot be read');
});
