/** Goal: steps are joined into the right stories, and nothing is claimed that was not seen. Method: steps and events written by hand. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, jest, test } from '@jest/globals';
import type { Filter, Listing, Proposal } from '../../../services/console/api/proposals.ts';
import { placeSteps } from '../../../services/console/page/proposals/layout.ts';
import { lister, pageOf } from '../../../services/console/server/proposals/listing.ts';
import { mergeSteps } from '../../../services/console/server/proposals/live.ts';
import { Names } from '../../../services/console/server/proposals/names.ts';
import { recordedSource } from '../../../services/console/server/proposals/recorded.ts';
import type { Source } from '../../../services/console/server/proposals/source.ts';
import { join as joinSteps } from '../../../services/console/server/proposals/stories.ts';
import type { ReportedStep } from '../../../services/console/server/proposals/stories.ts';
import type { ConsoleContext } from '../../../services/console/server/route.ts';
import type { Traced } from '#shared/client/trace.ts';
import { droppedLine, jsonLine, readLine, readRecording, remarkLine } from '#shared/ops/trace/recording.ts';
import { writeTraceEvent } from '#shared/wire/codec/trace.ts';
import { TraceServiceRecentResponse } from '#shared/wire/gen/synod/v1/trace_service.ts';

const STORE = 'synod.machine.store.1';
const ballot = '1.p1.9f86d081';
const [P1, P2, A1, A2, L1] = ['proposer 1', 'proposer 2', 'acceptor 1', 'acceptor 2', 'learner 1'];
type Draft = readonly [ms: number, member: string, kind: string, fields?: object];

/** A write through the leader, with a slow disk at acceptor 2. It begins at 100 ms × its slot. */
function write(first: number, count = 1): Draft[] {
  const slots = { first, count, ballot };
  const proposal = { client: 'ab'.repeat(16), session: 1, sequence: first + 1 };
  const voting = (acceptor: string, synced: number): Draft[] => [
    [2, acceptor, 'received', { ...slots, message: 'accept', peer: P1 }],
    [2, acceptor, 'voted', slots],
    [synced, acceptor, 'synced', { first: 9, log: '' }],
    [synced, acceptor, 'sent', { ...slots, message: 'accepted', peer: P1 }],
    [synced + 1, P1, 'received', { ...slots, message: 'accepted', peer: acceptor }],
  ];
  const drafts: Draft[] = [
    [0, P1, 'proposed', { count, word: 'multi', proposal }],
    [1, P1, 'sent', { ...slots, message: 'accept', peer: 'acceptors', value: 'pear' }],
    ...voting(A1, 4),
    ...voting(A2, 32),
    [34, P1, 'chosen', { ...slots, protocol: 'multi' }],
    [35, P1, 'answered', { ...slots, word: 'chosen', proposal }],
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

/** As for a recording, it asks nobody. */
const names = new Names({ recording: {} } as ConsoleContext, new AbortController().signal);

function recorded(drafts: readonly Draft[], skews?: Record<string, number>): Source {
  return recordedSource({ events: eventsOf(drafts, skews), remarks: [], dropped: 0, skipped: 0 });
}

/** Here the time of a draft is the end of a step, and its fields may say how long that took. */
function stepsOf(drafts: readonly Draft[]): ReportedStep[] {
  return eventsOf(drafts).map((event, at) => {
    const { ms = 0, revision = 0, revisions = 0 } = (drafts[at]?.[3] ?? {}) as Partial<ReportedStep>;
    return { ...event, ms, revision, revisions };
  });
}

function remembering(steps: readonly ReportedStep[], waiting: readonly ReportedStep[] = []): Source {
  const coverage = { health: 'good', told: { en: '', zh: '' } } as const;
  const look = Promise.resolve({ ...joinSteps(steps, waiting), members: [], coverage, remarks: [] });
  return { isLive: true, poll: () => look, keep: () => undefined };
}

/** The steps of a command of the store, which begins at 1 s × its slot. Each of its parts takes 1 ms, unless `parts` says otherwise. */
function command(first: number, revisions: number, parts: Record<string, number> = {}, at = ballot): Draft[] {
  const { way = 1, queue = 1, network = 1, disk = 1, apply = 1 } = parts;
  const slots = { log: STORE, first, count: 1, ballot: at };
  const sent = 1_000 * first + way + queue;
  const chosen = sent + network + disk;
  return [
    [sent + network / 2 + 0.5, A1, 'voted', { ...slots, ms: 0.5 }],
    [sent + network / 2 + disk, A2, 'voted', { ...slots, ms: disk }],
    [sent + 900, 'acceptor 3', 'voted', { ...slots, ms: 900 }],
    [chosen, P1, 'chosen', { ...slots, protocol: 'multi', ms: network + disk }],
    [chosen, P1, 'answered', { ...slots, word: 'chosen', ms: queue + network + disk }],
    [chosen, L1, 'learned', slots],
    [chosen + apply, L1, 'applied', { ...slots, revision: 10 + first, revisions }],
    [chosen + apply, L1, 'answered', { ...slots, word: 'chosen', ms: chosen + apply - 1_000 * first }],
  ];
}

async function listingOf(source: Source, filter: Filter = {}): Promise<Listing> {
  return (await lister(source, names, filter))();
}

async function newest(source: Source): Promise<Proposal> {
  return (await listingOf(source)).featured as Proposal;
}

async function rowsOf(source: Source, filter?: Filter): Promise<string[]> {
  const { rows } = await listingOf(source, filter);
  return rows.map((row) => ('gap' in row ? row.gap.en : `${row.slots} ${row.what.en} ${row.outcome}`));
}

function laneOf({ lanes, steps }: Proposal, name: string): string {
  const lane = lanes.findIndex(({ role, id }) => `${role} ${id}` === name);
  return steps.flatMap((step) => (step.lane === lane ? `${step.name.en} ${step.ms}` : [])).join(', ');
}

test('a recorded write is one story with the steps of each member, and a slow disk shows in its lane', async () => {
  const proposal = await newest(recorded(write(7)));
  expect(proposal.sentence).toEqual({
    en: 'It was chosen in slot 7 of log orders with 2 votes, applied by 1 learner, and answered after 35 ms.',
    zh: '它在日志 orders 的槽位 7 被选定，得到 2 票，已由 1 个学习者应用，35 ms 后得到答复。',
  });
  expect(proposal.row.what.en).toBe('“pear”');
  expect(laneOf(proposal, P1)).toBe('propose 0, accept 1, chosen 34, answered 35');
  expect(laneOf(proposal, A2)).toBe('vote 2, fsync 32');
  expect(proposal.steps.flatMap(({ from }) => from)).toHaveLength(4);
  expect(proposal.caveats.map(({ en }) => en)).toEqual([`The promises for ballot ${ballot} are no longer known.`]);
});

test.each([-5_000, 5_000])('in a recording, a clock that is off by %d ms does not tear a story apart', async (skew) => {
  const lane = laneOf(await newest(recorded(write(7), { [A2]: skew })), A2);
  expect(lane).toBe(skew < 0 ? 'vote 1, fsync 31' : 'vote 3, fsync 33');
});

test('a recording that ends without a quorum has a row that waits', async () => {
  expect(await rowsOf(recorded([...write(0), ...write(1).slice(0, 6)]))).toEqual([
    ' a proposal waiting',
    '0 “pear” chosen',
  ]);
});

test('a batch is one row, and filters select rows and lanes', async () => {
  const source = recorded([...write(0), ...write(1, 3), ...write(4).filter(([, member]) => member !== A2)]);
  const [first, batch, last] = ['0 “pear” chosen', '1–3 3 proposals chosen', '4 “pear” chosen'];
  expect(await rowsOf(source)).toEqual([last, batch, first]);
  expect(await rowsOf(source, { find: '#3' })).toEqual([batch]);
  expect(await rowsOf(source, { find: `${'ab'.repeat(16)}:1:5` })).toEqual([last]);
  expect(await rowsOf(source, { role: 'acceptor-2' })).toEqual([batch, first]);
  expect(await rowsOf(source, { at: '2@orders' })).toEqual([batch, first]);
  expect(await rowsOf(source, { log: 'other' })).toEqual([]);
  expect(await rowsOf(source, { outcome: 'refused' })).toEqual([]);
  expect((await listingOf(source, { role: 'acceptor' })).featured?.lanes).toHaveLength(2);
  expect((await listingOf(source, { at: '9@orders' })).empty?.told.en).toContain('is not known');
});

test('the order of the steps has no say', async () => {
  const steps = stepsOf([...command(0, 1), ...command(1, 1, { disk: 7 }), ...command(2, 1, { way: 30 })]);
  const { rows } = await listingOf(remembering(steps));
  expect(rows).toMatchObject([{ tookMs: 34 }, { tookMs: 11 }, { tookMs: 5 }]);
  expect((await listingOf(remembering(steps.toReversed()))).rows).toEqual(rows);
});

test('commands that changed no key are folded away, and forgotten slots are a gap', async () => {
  const source = remembering(stepsOf([...command(0, 1), ...command(1, 0), ...command(5, 0), ...command(6, 3)]));
  const gap = 'A gap: the steps of slots 2–4 of the store are not known.';
  expect(await rowsOf(source)).toEqual(['6 rev. 14–16 chosen', gap, '0 rev. 10 chosen']);
  expect((await listingOf(source)).folded).toBe(2);
  expect(await rowsOf(source, { all: true })).toContain('1 changes no key chosen');
  expect(await rowsOf(source, { find: '#1' })).toEqual(['1 changes no key chosen']);
  expect(await rowsOf(source, { find: 'rev 15' })).toEqual(['6 rev. 14–16 chosen']);
  expect(await pageOf(source, names, { store: 'default', revision: 14 })).toMatchObject({ row: { slots: '6' } });
  expect(await pageOf(source, names, { store: 'default', revision: 12 })).toMatchObject({
    gone: {
      en: expect.stringContaining('The way of revision 12 is not known'),
      zh: expect.stringContaining('修订号 12'),
    },
  });
});

test('a search without a result blames the memory of members only if steps are missing', async () => {
  const why = async (second: number): Promise<string | undefined> =>
    (await listingOf(remembering(stepsOf([...command(0, 1), ...command(second, 1)])), { find: 'pear' })).empty?.told.en;
  expect(await why(1)).toContain('Values are not searched.');
  expect(await why(1)).not.toContain('Members keep only');
  expect(await why(5)).toContain('Members keep only');
});

test('a recording of a store without revisions says that it lacks them', async () => {
  const drafts = write(0).map(([ms, member, kind, fields]): Draft => [ms, member, kind, { ...fields, log: STORE }]);
  expect((await listingOf(recorded(drafts))).coverage.told.en).toContain('neither the revisions nor the keys');
});

test('a slot and a revision are found in the words in which the page names them', async () => {
  const source = remembering(stepsOf([...command(0, 1), ...command(10, 1)]));
  for (const find of ['#10', 'slot 10', 'Slot #10', '槽位 10'])
    expect(await rowsOf(source, { find })).toEqual(['10 rev. 20 chosen']);
  for (const find of ['rev. 10', 'revision 10', '修订号 10'])
    expect(await rowsOf(source, { find })).toEqual(['0 rev. 10 chosen']);
});

test('a command that may turn out to change no key is no row, unless it stays unapplied', async () => {
  const source = remembering(stepsOf([...command(0, 1), ...command(1, 0).filter(([, member]) => member !== L1)]));
  const now = jest.spyOn(Date, 'now').mockReturnValue(11_100);
  try {
    expect(await rowsOf(source)).toEqual(['0 rev. 10 chosen']);
    now.mockReturnValue(20_000);
    expect(await rowsOf(source)).toEqual(['1 a command chosen', '0 rev. 10 chosen']);
  } finally {
    now.mockRestore();
  }
});

test('the votes that are known are not counted if they are those of a minority', async () => {
  const source = recorded([...write(0), ...write(1).filter(([, member]) => member !== A2)]);
  expect((await newest(source)).sentence.en).toMatch(/^It was chosen in slot 1 of log orders, applied by/);
});

test('of a command of a store, only the learner has met the client', async () => {
  const { steps } = await newest(remembering(stepsOf(command(0, 1))));
  expect(steps.slice(0, 2).map(({ told }) => told.en)).toEqual(['takes it from a client', 'takes it from a learner']);
});

test.each([150, 1_000])('in %d pixels, no step is drawn to the left of an earlier one', async (width) => {
  const xs = placeSteps((await newest(remembering(stepsOf(command(0, 1))))).steps, width);
  expect(xs).toEqual(xs.toSorted((a, b) => a - b));
});

test('the slowest come first, each with the step that took the time; a disk that nobody waited for is not it', async () => {
  const parts = [{ disk: 300 }, { network: 100 }, { queue: 500 }, { apply: 200 }, { way: 400 }];
  const source = remembering(stepsOf(parts.flatMap((part, slot) => command(slot, 1, part))));
  const { rows } = await listingOf(source, { slowest: true });
  expect(rows.map((row) => 'cause' in row && row.cause?.en)).toEqual([
    'the wait for a slot at proposer 1: 500 ms',
    'the way from learner 1 to the leader and back: 400 ms',
    'the disk of acceptor 2: 300 ms',
    'applying it at learner 1: 200 ms',
    'messages to and from the acceptors: 100 ms',
  ]);
});

test('without the steps of the leader, no step is blamed that was short', async () => {
  const steps = stepsOf(command(0, 1, { queue: 500 }).filter(([, member]) => member !== P1));
  const { row } = await newest(remembering(steps));
  expect(row).toMatchObject({ isPartial: true, tookMs: 504, cause: { en: 'a step that is no longer known' } });
});

test('after a change of leader a slot is one row, phase 1 is drawn for the write that waited for it, and nothing waits', async () => {
  const next = { log: STORE, ballot: '2.p1.00000000' };
  const source = remembering(
    stepsOf([
      [2, A1, 'voted', { log: STORE, first: 0, count: 5, ballot, ms: 1 }],
      [601, A1, 'promised', { ...next, ms: 1 }],
      [602, P1, 'quorum', { ...next, phase: 'prepare', protocol: 'multi', word: 'reached', ms: 3 }],
      [602, P1, 'leader', { ...next, word: 'taken' }],
      [602, P1, 'reproposed', { log: STORE, first: 0, count: 1 }],
      ...command(0, 1, { way: 610 }, next.ballot),
      ...command(1, 1, {}, next.ballot),
    ]),
  );
  expect(await rowsOf(source)).toEqual(['1 rev. 11 chosen', '0 rev. 10 chosen']);
  const waited = (await pageOf(source, names, { key: `0@${STORE}` })) as Proposal;
  expect(waited.sentence.en).toMatch(/^After proposer 1 became the leader, .* with 3 votes/);
  expect(waited.row.cause?.en).toBe('the wait for a leader’s promises: 611 ms');
  expect(laneOf(waited, A1)).toBe('vote 1, fsync 2, promise 600, fsync 601, vote 611.5, fsync 612');
  const later = await newest(source);
  expect(laneOf(later, A1)).toBe('vote 2.5, fsync 3');
  expect(later.caveats[0]?.en).toContain('Acceptor 1 promised ballot 2.p1.00000000');
});

test('a learner that catches up makes no rows', async () => {
  const slots = { first: 0, count: 9, ballot };
  const steps = stepsOf([
    [1, L1, 'learned', slots],
    [2, L1, 'applied', slots],
  ]);
  expect(await rowsOf(remembering(steps))).toEqual([]);
});

test('a forwarded proposal begins and ends at the proposer that was asked', async () => {
  const slots = { first: 0, count: 1, word: 'chosen' };
  const proposal = await newest(
    remembering(
      stepsOf([
        [38, P1, 'answered', { ...slots, peer: P2, ms: 36 }],
        [40, P2, 'answered', { ...slots, ms: 40 }],
      ]),
    ),
  );
  expect([laneOf(proposal, P2), laneOf(proposal, P1)]).toEqual(['propose 0, answered 40', 'forward 2, answered 38']);
  expect(proposal.sentence.en).toMatch(/^Passed by proposer 2 to proposer 1, .* after 40 ms\.$/);
});

test.each([
  ['none', 'refused'],
  ['unknown', 'unknown'],
  [undefined, 'unknown'],
] as const)('a refusal with the outcome %s is shown as %s', async (stated, outcome) => {
  const source = recorded([[5, P1, 'answered', { word: 'refused', outcome: stated }]]);
  expect((await listingOf(source)).rows).toMatchObject([{ outcome }]);
});

test('collisions, rejects and leaders are told, and repeats are counted', async () => {
  const rejected = { ballot, higher: '2.p2.00000000', phase: 'accept', word: 'space' };
  const source = recorded([
    [1, P1, 'leader', { ballot, word: 'taken' }],
    [2, A1, 'rejected', rejected],
    [3, A1, 'rejected', rejected],
    [4, P2, 'collision', { ballot, first: 0, count: 1 }],
    [5, P1, 'leader', { ballot, word: 'taken', log: 'synod.probe.1' }],
  ]);
  expect((await listingOf(source)).notices.map(({ told, times }) => [told.en, times])).toEqual([
    ['Proposer 2 sees a collision of fast proposals in log orders.', 1],
    ['Acceptor 1 rejects ballot 1.p1.9f86d081: the journal is full (log orders).', 2],
    ['Proposer 1 leads log orders now.', 1],
  ]);
});

test('the reasons of members, which are English, stand beside the sentences', async () => {
  const { notices, featured } = await listingOf(
    recorded([
      [1, P1, 'campaign', { ballot, why: 'nobody leads' }],
      [2, P1, 'campaign', { ballot, why: 'its leader is silent' }],
      [5, P1, 'answered', { word: 'refused', outcome: 'none', why: 'the queue is full' }],
    ]),
  );
  const told = { en: 'Proposer 1 campaigns for log orders:', zh: '提议者 1 竞选日志 orders 的领导者。' };
  expect(notices).toMatchObject(['its leader is silent', 'nobody leads'].map((quote) => ({ told, quote })));
  expect([featured?.sentence.zh, featured?.quote]).toEqual([
    '提议者 1 在日志 orders 中放弃了它，它没有生效。',
    'the queue is full',
  ]);
});

test('the console holds what a member remembers, on its own clock, and nothing from before a restart', () => {
  const wire = stepsOf([1, 2, 3, 4].map((ms): Draft => [ms, L1, 'applied', { first: ms, count: 1 }])).map((step) => ({
    event: writeTraceEvent(step),
    tookUs: 0,
    revision: 0,
    revisions: 0,
  }));
  // Its clock is a minute ahead.
  const base = {
    ...TraceServiceRecentResponse.decode(new Uint8Array()),
    id: 1,
    start: 7,
    timeUs: 10_000,
    wallUs: 61_010_000,
  };
  const witness = { role: 'learner', id: 1, isAnswering: false, sinceMs: 0 } as const;
  const none = { witness, start: 0, originMs: 0, steps: [], waiting: [] };
  const first = mergeSteps(none, { ...base, first: 1, steps: wire.slice(0, 3) }, 1_008, 1_010);
  expect(first.steps.map(({ wallMs }) => wallMs)).toEqual([1_001, 1_002, 1_003]);
  const second = mergeSteps(first, { ...base, first: 3, lasting: [1], steps: wire.slice(3) }, 1_008, 1_010);
  expect([second.steps.map(({ sequence }) => sequence), second.witness.sinceMs]).toEqual([[1, 3, 4], 1_003]);
  expect(mergeSteps(second, { ...base, start: 8, first: 1 }, 1_008, 1_010).steps).toEqual([]);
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
