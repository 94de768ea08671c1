/**
 * Goal: what a demonstration says is borne out by events, or found to be contradicted by them.
 * Method: each claim is given events that bear it out, and as its control the same ones with one thing changed.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { demo } from '../../../services/cli/commands/demo.ts';
import { DEMOS } from '#shared/ops/demo/demos.ts';
import * as claims from '#shared/ops/demo/claims.ts';
import * as fast from '#shared/ops/demo/fast-claims.ts';
import { Picture } from '#shared/ops/demo/picture.ts';
import type { Band } from '#shared/ops/demo/picture.ts';
import { contradiction, InconclusiveError, requireAllEvents, Stage } from '#shared/ops/demo/stage.ts';
import type { Narrator } from '#shared/ops/demo/narrator.ts';
import { TerminalNarrator } from '../../../services/cli/demo/narrator.ts';
import { parseEndpoints } from '#shared/ops/endpoints.ts';
import { errorLine, exitCodeOf } from '../../../services/cli/exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Member } from '#shared/ops/gather.ts';
import type { Ballot } from '#shared/client/index.ts';
import type { Traced } from '#shared/client/trace.ts';
import { CLASSIC, FAST } from '#shared/paxos/ballot.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { serve } from '#shared/rpc/serve.ts';
import type { RunningServer } from '#shared/rpc/serve.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import { silentLog } from '../../support/silent-log.ts';

const ballot = (round: number, proposer: number): Ballot =>
  ({
    round,
    proposer,
    incarnation: '00112233aabbccdd',
    kind: 0,
  }) as unknown as Ballot;
const B1 = ballot(1, 1);
const B2 = ballot(2, 2);
const bytes = (text: string): Uint8Array => Buffer.from(text);

function event(who: string, kind: string, fields: object = {}): Traced {
  const role = { p: 'proposer', a: 'acceptor', l: 'learner' }[who.slice(0, 1)];
  return {
    member: { role, id: Number(who.slice(1)) },
    kind,
    count: 1,
    first: 0,
    votes: [],
    word: '',
    ...fields,
  } as unknown as Traced;
}
const from = (role: string, id: number): object => ({ peer: { role, id } });
const voted = (who: string, at: Ballot, first = 0): Traced => event(who, 'voted', { ballot: at, first });
const promised = (who: string, at: Ballot): Traced => event(who, 'promised', { ballot: at });
const accept = (who: string, at: Ballot, value: string, first = 0): Traced =>
  event(who, 'sent', { message: 'accept', ballot: at, value: bytes(value), first });
const promise = (value: string, at = B1): Traced =>
  event('p2', 'received', {
    message: 'promise',
    ballot: B2,
    ...from('acceptor', 3),
    votes: [{ first: 0, count: 1, ballot: at, value: bytes(value) }],
  });
const votes = (acceptor: number, first = 0): Traced =>
  event('l1', 'received', { message: 'votes', ballot: B1, first, ...from('acceptor', acceptor) });
const learned = (who: string, first = 0): Traced => event(who, 'learned', { ballot: B1, first });
const applied = (who: string, first: number, count = 1): Traced => event(who, 'applied', { first, count });

// A slot at a fast ballot, five acceptors of which four choose there.
const F: Ballot = { ...ballot(3, 2), kind: FAST };
const C: Ballot = { ...ballot(3, 2), kind: CLASSIC };
const PLACE = { slot: 7, ballot: F };
const FIVE = { acceptors: 5, fast: 4 };
const fastVote = (who: string, value: string, at: Ballot = F): Traced =>
  event(who, 'voted', { ballot: at, first: 7, value: bytes(value) });
const split = (red: readonly string[], blue: readonly string[]): Traced[] => [
  ...red.map((who) => fastVote(who, 'red')),
  ...blue.map((who) => fastVote(who, 'blue')),
];
const reported = (acceptor: number, value: string, at: Ballot = F): Traced =>
  event('p1', 'received', {
    message: 'promise',
    ballot: B2,
    ...from('acceptor', acceptor),
    votes: [{ first: 7, count: 1, ballot: at, value: bytes(value) }],
  });
const heard = (message: 'accepted' | 'reject', acceptor: number, value?: string): Traced =>
  event('p2', 'received', {
    message,
    ballot: F,
    first: 7,
    ...from('acceptor', acceptor),
    ...(value === undefined ? {} : { value: bytes(value) }),
  });
const recovering = event('p2', 'recovering', { ballot: C, first: 7 });
/** By promises, at a higher ballot: three reports, then what is sent. */
const picks = (...reports: readonly Traced[]) =>
  fast.pickedByPromises([...reports, accept('p1', B2, 'blue', 7)], 'p1', B2, PLACE, FIVE);
/** By votes, as who opened the ballot: what was heard, then what is sent. */
const counts = (sent: string, ...votes: readonly Traced[]) =>
  fast.pickedByVotes([...votes, recovering, accept('p2', C, sent, 7)], 'p2', PLACE, 'red', FIVE);
/** A way of two messages: accept, votes. */
const WAY = ((): { events: Traced[]; end: Traced; sendingOf: fast.SendingOf } => {
  const sent = event('p1', 'sent', { message: 'accept', ballot: F, first: 7, sequence: 4, cause: 3 });
  const got = event('a2', 'received', { message: 'accept', ballot: F, first: 7, sequence: 9, cause: 0 });
  const told = event('a2', 'sent', { message: 'votes', ballot: F, first: 7, sequence: 11, cause: 9 });
  const came = event('l1', 'received', { message: 'votes', ballot: F, first: 7, sequence: 5, cause: 0 });
  const end = event('l1', 'learned', { ballot: F, first: 7, sequence: 6, cause: 5 });
  const sendings = new Map([
    [got, sent],
    [came, told],
  ]);
  return { events: [sent, got, told, came, end], end, sendingOf: (each) => sendings.get(each) };
})();
const way = (events: readonly Traced[], wanted: number, place = PLACE) =>
  fast.inDelays(fast.wayFrom(place, events, WAY.end, WAY.sendingOf) ?? [], WAY.end, wanted);

/** A claim, events that bear it out, and events that contradict it. */
const CLAIMS: Readonly<Record<string, readonly [claims.Verdict, ...claims.Verdict[]]>> = {
  'a majority promised': [
    claims.isPromised([promised('a1', B1), promised('a3', B1)], B1, 2),
    claims.isPromised([promised('a1', B1), promised('a1', B1)], B1, 2),
    claims.isPromised([promised('a1', B1), promised('a3', B2)], B1, 2),
  ],
  'one acceptor alone voted': [
    claims.votedAlone([voted('a3', B1)], 0, B1, 'a3'),
    claims.votedAlone([voted('a3', B1), voted('a1', B1)], 0, B1, 'a3'),
    claims.votedAlone([voted('a3', B2)], 0, B1, 'a3'),
    claims.votedAlone([], 0, B1, 'a3'),
  ],
  'a majority voted, and nobody who was away': [
    claims.isChosen([voted('a1', B1), voted('a2', B1)], 0, B1, 2, ['a3']),
    claims.isChosen([voted('a1', B1), voted('a2', B1), voted('a3', B1)], 0, B1, 2, ['a3']),
    claims.isChosen([voted('a1', B1), voted('a2', B2)], 0, B1, 2),
    claims.isChosen([voted('a1', B1), voted('a2', B1, 1)], 0, B1, 2),
  ],
  'phase 1 found the vote of the first one': [
    claims.foundVote([promise('node-1')], 'p2', B2, { slot: 0, earlier: B1, value: 'node-1' }),
    claims.foundVote([promise('node-2')], 'p2', B2, { slot: 0, earlier: B1, value: 'node-1' }),
    claims.foundVote([promise('node-1', B2)], 'p2', B2, { slot: 0, earlier: B1, value: 'node-1' }),
    claims.foundVote([promise('node-1')], 'p1', B2, { slot: 0, earlier: B1, value: 'node-1' }),
    claims.foundVote([accept('p2', B2, 'node-1'), promise('node-1')], 'p2', B2, {
      slot: 0,
      earlier: B1,
      value: 'node-1',
    }),
    claims.foundVote([], 'p2', B2, { slot: 0, earlier: B1, value: 'node-1' }),
  ],
  'the second one proposed the value of the first': [
    claims.sentOnly([accept('p1', B1, 'node-1'), accept('p2', B2, 'node-1')], 'p2', 0, 'node-1'),
    claims.sentOnly([accept('p2', B2, 'node-1'), accept('p2', B2, 'node-2')], 'p2', 0, 'node-1'),
    claims.sentOnly([accept('p1', B1, 'node-1')], 'p2', 0, 'node-1'),
  ],
  'a ballot is higher': [claims.isHigher(B2, B1), claims.isHigher(B1, B2), claims.isHigher(B1, B1)],
  'nobody asked for a promise': [
    claims.withoutPrepare([event('p1', 'chosen', { ballot: B1 }), accept('p1', B1, 'x')]),
    claims.withoutPrepare([event('p2', 'sent', { message: 'prepare', ballot: B2 })]),
  ],
  'a half-done slot was finished with its value': [
    claims.sentOnly([accept('p2', B2, 'half', 6)], 'p2', 6, 'half', B2),
    claims.sentOnly([accept('p2', B2, 'other', 6)], 'p2', 6, 'half', B2),
    claims.sentOnly([accept('p2', B2, 'half', 7)], 'p2', 6, 'half', B2),
    claims.sentOnly([accept('p1', B1, 'half', 6)], 'p2', 6, 'half', B2),
  ],
  'nothing was chosen': [
    claims.nothingChosen([voted('a3', B1), voted('a2', B2)], 2),
    claims.nothingChosen([voted('a3', B1), voted('a2', B1)], 2),
    claims.nothingChosen([learned('l1')], 2),
    claims.nothingChosen([event('p1', 'chosen', { ballot: B1 })], 2),
  ],
  'a learner counted before it learned': [
    claims.counted([votes(1), votes(3), learned('l1')], 'l1', 0, 2),
    claims.counted([votes(1), votes(1), learned('l1')], 'l1', 0, 2),
    claims.counted([votes(1), learned('l1'), votes(3)], 'l1', 0, 2),
    claims.counted([votes(1), votes(3, 1), learned('l1')], 'l1', 0, 2),
    claims.counted([votes(1), votes(3)], 'l1', 0, 2),
  ],
  'a learner stood still': [
    claims.stoodStill([learned('l1'), applied('l1', 0)], 'l2'),
    claims.stoodStill([learned('l2')], 'l2'),
    claims.stoodStill([applied('l2', 0)], 'l2'),
  ],
  'slots were applied in order': [
    claims.appliedInOrder([applied('l2', 0), applied('l1', 0), applied('l2', 1, 3)], 'l2', 4),
    claims.appliedInOrder([applied('l2', 0), applied('l2', 2, 2)], 'l2', 4),
    claims.appliedInOrder([applied('l2', 0), applied('l2', 0)], 'l2', 1),
    claims.appliedInOrder([applied('l2', 0)], 'l2', 4),
  ],
  'two values collide': [
    fast.isCollision(split(['a1', 'a2', 'a3'], ['a4', 'a5']), PLACE, ['red', 'blue'], FIVE),
    fast.isCollision(split(['a1', 'a2', 'a3'], ['a4']), PLACE, ['red', 'blue'], FIVE),
    fast.isCollision(split(['a1', 'a2', 'a3', 'a4'], ['a5']), PLACE, ['red', 'blue'], FIVE),
    fast.isCollision(split(['a1', 'a2', 'a3'], []), PLACE, ['red', 'blue'], FIVE),
    fast.isCollision(split(['a1', 'a2', 'a3'], ['a4', 'a5']), { ...PLACE, slot: 8 }, ['red', 'blue'], FIVE),
  ],
  'a proposer saw the collision': [
    fast.sawCollision([event('p1', 'collision', { ballot: F, first: 7 })], PLACE),
    fast.sawCollision([event('p1', 'collision', { ballot: F, first: 8 })], PLACE),
    fast.sawCollision(split(['a1', 'a2', 'a3'], ['a4', 'a5']), PLACE),
  ],
  'a fast quorum chose, and nobody prepared': [
    fast.isChosenFast(split(['a1', 'a2', 'a3', 'a4'], []), PLACE, 'red', 4),
    fast.isChosenFast(split(['a1', 'a2', 'a3'], ['a4']), PLACE, 'red', 4),
    fast.isChosenFast(split(['a1', 'a2', 'a3', 'a3'], []), PLACE, 'red', 4),
    fast.isChosenFast(
      [event('p1', 'sent', { message: 'prepare', ballot: B1 }), ...split(['a1', 'a2', 'a3', 'a4'], [])],
      ...([PLACE, 'red', 4] as const),
    ),
  ],
  'too few voted': [
    fast.tooFew(split(['a1', 'a2', 'a3'], []), PLACE, 4),
    fast.tooFew(split(['a1', 'a2', 'a3'], ['a4']), PLACE, 4),
  ],
  'it took two message delays': [
    way(WAY.events, 2),
    way(WAY.events, 3),
    way(WAY.events, 2, { ...PLACE, slot: 8 }),
    way(
      WAY.events.filter(({ kind }) => kind !== 'received'),
      2,
    ),
  ],
  'a value was picked by promises (R8)': [
    picks(reported(3, 'red'), reported(4, 'blue'), reported(5, 'blue')),
    picks(reported(3, 'red'), reported(2, 'red'), reported(5, 'blue')),
    picks(reported(3, 'red'), reported(2, 'green'), reported(5, 'black')),
    picks(reported(3, 'red', B1), reported(4, 'blue', B1), reported(5, 'blue', B1)),
    fast.pickedByPromises([reported(4, 'blue')], 'p1', B2, PLACE, FIVE),
  ],
  'a value was picked by a vote at a classic ballot that came after the fast one (R8)': [
    picks(reported(3, 'red'), reported(2, 'red'), reported(5, 'blue', C)),
    picks(reported(3, 'blue'), reported(2, 'blue'), reported(5, 'red', C)),
  ],
  'a value was picked by votes (R8), without a Prepare': [
    counts('red', heard('accepted', 1), heard('accepted', 2), heard('reject', 3, 'red'), heard('accepted', 4, 'blue')),
    counts('blue', heard('accepted', 1), heard('accepted', 2), heard('reject', 3, 'red'), heard('accepted', 4, 'blue')),
    counts('green', heard('accepted', 1), heard('accepted', 2), heard('accepted', 4, 'blue')),
    fast.pickedByVotes(
      [
        heard('accepted', 1),
        recovering,
        event('p2', 'sent', { message: 'prepare', ballot: C }),
        accept('p2', C, 'red', 7),
      ],
      ...(['p2', PLACE, 'red', FIVE] as const),
    ),
    fast.pickedByVotes([heard('accepted', 1), accept('p2', C, 'red', 7)], 'p2', PLACE, 'red', FIVE),
  ],
  'a value went to the leader, and its answer came back': [
    fast.wentToLeader(
      [
        event('p1', 'sent', { message: 'forward', ...from('proposer', 2) }),
        event('p1', 'received', { message: 'forwarded', ...from('proposer', 2) }),
      ],
      ...(['p1', 'p2'] as const),
    ),
    fast.wentToLeader([event('p1', 'sent', { message: 'forward', ...from('proposer', 2) })], 'p1', 'p2'),
    fast.wentToLeader([event('p1', 'received', { message: 'forwarded', ...from('proposer', 2) })], 'p1', 'p2'),
  ],
  'two lists are the same': [
    claims.isEqual(['a', 'b'], ['a', 'b']),
    claims.isEqual(['b', 'a'], ['a', 'b']),
    claims.isEqual(['a'], ['a', 'b']),
  ],
};

describe('a claim', () => {
  test.each(Object.entries(CLAIMS))(
    '"%s" holds where the events bear it out, and not where one of them is changed',
    (_, [good, ...bad]) => {
      expect(good).toMatchObject({ holds: true });
      expect(bad.length).toBeGreaterThan(0);
      for (const each of bad) {
        expect(each).toMatchObject({ holds: false });
        expect(each.because).not.toBe('');
      }
    },
  );

  test('is neither confirmed nor refuted where events are missing', () => {
    const check = (dropped: number, lost?: string) => () => {
      requireAllEvents(dropped, lost);
    };
    expect(check(0)).not.toThrow();
    expect(check(3)).toThrow(InconclusiveError);
    expect(check(3)).toThrow('3 events were lost on the way');
    expect(check(0, 'a1 was not followed')).toThrow('a1 was not followed');
  });

  test('that is contradicted ends the demonstration with exit code 1, and is named with what was seen instead', () => {
    const error = contradiction('it snows', claims.verdict(false, 'it rained'));
    expect(exitCodeOf(error)).toBe(1);
    expect(errorLine(error, false)).toContain('the events contradict what is told: "it snows"; instead: it rained');
  });
});

test('the counts of FAST proposals are those of all proposers since the beginning', () => {
  const member = (address: string, fastCounts: readonly number[], collisions: number): Member =>
    ({
      place: { role: 'proposer', id: 1, address, listening: true },
      id: 1,
      response: {
        role: 'proposer',
        logs: [],
        status: {
          activity: {
            tallies: [{ name: 'collisions', count: collisions }],
            times: [{ name: 'way.fast', boundsUs: [1_000, 2_000], counts: fastCounts }],
          },
        },
      },
    }) as unknown as Member;
  const before = [member('a', [5, 0, 0], 2), member('b', [0, 0, 0], 0)];
  const counts = fast.countedSince(before, [member('a', [6, 0, 0], 3), member('b', [1, 0, 1], 0)]);
  expect(fast.isCounted(counts, { 'way.fast': 3, collisions: 1 })).toEqual({
    holds: true,
    because: 'fast 3, collisions 1',
  });
  expect(fast.isCounted(counts, { 'way.fast': 4 })).toMatchObject({ holds: false });
  expect(fast.isCounted(counts, { 'way.coordinated': 1 })).toEqual({ holds: false, because: 'coordinated 0' });
});

describe('a scene', () => {
  afterEach(() => {
    jest.useRealTimers();
  });

  /** The events that have come when a scene begins. Member 1 says that it has done this; the event of it comes 5 seconds late. */
  async function eventsBefore(response: object, early: Traced, late: Traced): Promise<Traced[]> {
    jest.useFakeTimers();
    let before: Traced[] = [];
    const narrator = ({ events }: Stage) => ({ scene: () => (before = [...events]) }) as unknown as Narrator;
    const reach = { endpoints: parseEndpoints('proposer=127.0.0.1:1', '--endpoints'), timeoutMs: 5_000 };
    const { signal } = new AbortController();
    const stage = new Stage(reach, { demo: 'multi', narrator, signal, drawn: [], omitted: [], kill: undefined });
    jest.spyOn(stage, 'members').mockResolvedValue([{ id: 1, response } as Member]);
    stage.events.push(early);
    setTimeout(() => stage.events.push(late), 5_000);
    await Promise.all([stage.scene({ en: 'No majority votes.', zh: '中文' }), jest.runAllTimersAsync()]);
    return before;
  }

  test.each([
    ['chosen', 'proposer', (slot: number) => ({ leading: Leading.LEADING_LEADS, watermark: slot + 1 })],
    ['voted', 'acceptor', (slot: number) => ({ highest: slot })],
    ['applied', 'learner', (slot: number) => ({ applied: slot + 1 })],
  ])('does not begin before a late "%s" of the scene before has come', async (kind, role, upTo) => {
    const at = (first: number): Traced => event(`${role.slice(0, 1)}1`, kind, { first });
    expect(await eventsBefore({ role, logs: [upTo(5)] }, at(4), at(5))).toEqual([at(4), at(5)]);
    // Control: it does not wait for what the member has not done yet.
    expect(await eventsBefore({ role, logs: [upTo(4)] }, at(4), at(5))).toEqual([at(4)]);
  });
});

describe('the text', () => {
  const told = async (json: boolean, isFast: boolean, abortAfter = Infinity) => {
    const lines: string[] = [];
    const waits: number[] = [];
    const abort = new AbortController();
    const io = { out: (line: string) => lines.push(line), err: () => undefined, signal: abort.signal };
    const wait = async (ms: number): Promise<void> => {
      if (ms > 0 && waits.push(ms) === abortAfter) abort.abort();
    };
    const options = { demo: 'basic', json, fast: isFast, lanes: ['p1', 'a1'], wait };
    const narrator = new TerminalNarrator(io as never, options);
    const words = (en: string) => ({ en, zh: '中文' });
    narrator.title(words('A title'));
    narrator.scene(words('A scene with many words. '.repeat(9).trim()));
    narrator.say(words('what happens '.repeat(12).trim()));
    narrator.claim(words('a claim '.repeat(20).trim()), claims.verdict(true, 'evidence '.repeat(20).trim()));
    narrator.claim(words('another'), claims.verdict(false, 'not so'));
    narrator.end(2, 1_234, 'demo-basic-1', true);
    await narrator.printed();
    return { lines, waits };
  };

  test('has at most 80 columns, and marks what holds and what does not', async () => {
    const { lines } = await told(false, true);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(lines.filter((line) => line.startsWith(' ✓'))).toHaveLength(1);
    expect(lines.filter((line) => /^ ✗ {3}another$/.test(line))).toHaveLength(1);
  });

  test('gives each sentence the time to read its words, and with --fast is the same without pauses', async () => {
    const { lines, waits } = await told(false, false);
    expect(waits).toEqual([45, 24, 40, 1].map((words) => words * 220));
    expect(await told(false, true)).toEqual({ lines, waits: [] });
  });

  test('ends where its reader interrupts it', async () => {
    const { lines } = await told(false, false, 1);
    expect(lines.join()).toContain('A scene');
    expect(lines.join()).not.toContain('what happens');
  });

  test('as JSON is one object a line, with the claims and whether they hold', async () => {
    const { lines, waits } = await told(true, false);
    const objects = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(objects.filter(({ claim }) => claim !== undefined).map(({ holds }) => holds)).toEqual([true, false]);
    expect(objects.at(-1)).toMatchObject({ demo: 'basic', done: true, claims: 2 });
    expect(waits).toEqual([]);
  });
});

describe('the picture', () => {
  const THREE = ['a1', 'a2', 'a3'];

  function begun(band: Partial<Band> = {}): Picture {
    const picture = new Picture(['p1', 'p2', ...THREE]);
    picture.scene({ sentence: 'It happens.', shows: ['accept', 'accepted', 'chosen'], ...band });
    return picture;
  }

  const memberOf = (name: string) => ({
    role: name.startsWith('p') ? 'proposer' : 'acceptor',
    id: Number(name.slice(1)),
  });

  function happens(picture: Picture, wallMs: number, by: string, fields: object): void {
    const ballot = { round: 0 };
    picture.event({
      member: memberOf(by),
      wallMs,
      ballot,
      first: 1,
      count: 1,
      word: '',
      ...fields,
    } as unknown as Traced);
  }

  function sends(picture: Picture, wallMs: number, from: string, to: string, fields: object = {}): void {
    const message = from.startsWith('p') ? 'accept' : 'accepted';
    happens(picture, wallMs, from, { kind: 'sent', message, peer: memberOf(to), ...fields });
    happens(picture, wallMs, to, { kind: 'received', message, peer: memberOf(from), ...fields });
  }

  /** Each step as `senders > receivers [shaded lanes]`. */
  function drawn(picture: Picture): string[] {
    const steps = picture.scenes().flatMap((scene) => scene.steps);
    return steps.map(({ from, to, shaded }) => `${from.join()} > ${to.join()} [${shaded.join()}]`);
  }

  test('a message to several members is one row, and so are their equal answers, but not a different one', () => {
    const picture = begun();
    for (const acceptor of THREE) {
      sends(picture, 1, 'p1', acceptor);
      sends(picture, 1, acceptor, 'p1', { first: acceptor === 'a2' ? 2 : 1 });
    }
    expect(drawn(picture)).toEqual(['p1 > a1,a2,a3 []', 'a1,a3 > p1 []', 'a2 > p1 []']);
  });

  test('in a collision, it shows who was first at which acceptor', () => {
    const picture = begun();
    for (const [from = '', to = ''] of ['p1 a1', 'p2 a3', 'p1 a2', 'p1 a3', 'p2 a1', 'p2 a2'].map((s) => s.split(' ')))
      sends(picture, 1, from, to, { value: Buffer.from(from) });
    expect(drawn(picture)).toEqual(['p1 > a1,a2 []', 'p2 > a3 []', 'p1 > a3 []', 'p2 > a1,a2 []']);
  });

  test('a lane is shaded from the cut until it is healed', () => {
    const picture = begun();
    picture.cut(['p1'], ['a3'], ['one'], 10);
    picture.cut(['p2'], THREE, ['two'], 20);
    picture.heal(['one'], 30);
    for (const ms of [5, 15, 25, 35]) sends(picture, ms, 'p1', 'a1');
    expect(drawn(picture)).toEqual(['p1 > a1 []', 'p1 > a1 [a3]', 'p1 > a1 [p2,a3]', 'p1 > a1 [p2]']);
  });

  test('an acceptor that another proposer at work still reaches is not shaded', () => {
    const picture = begun();
    picture.cut(['p1'], ['a3'], ['one'], 0);
    sends(picture, 1, 'p1', 'a1');
    sends(picture, 2, 'p2', 'a2', { first: 2 });
    expect(drawn(picture)).toEqual(['p1 > a1 []', 'p2 > a2 []']);
  });

  test('it leaves out the session, other kinds of events, what follows the end, and scenes without a band', () => {
    const picture = begun({ skipsSession: true, until: 'chosen' });
    sends(picture, 1, 'p1', 'a1', { first: 0 });
    sends(picture, 2, 'p1', 'a2');
    happens(picture, 3, 'a2', { kind: 'voted' });
    happens(picture, 4, 'p1', { kind: 'chosen' });
    sends(picture, 5, 'p1', 'a3');
    picture.scene(undefined);
    sends(picture, 6, 'p2', 'a3');
    expect(drawn(picture)).toEqual(['p1 > a2 []', 'p1 >  []']);
  });

  test.each(readdirSync('docs/learn/pictures'))('%s has bands, 15 to 20 rows, and the width of a page', (name) => {
    const svg = readFileSync(join('docs/learn/pictures', name), 'utf8');
    expect(svg).toMatch(/^<svg [^>]*width="830"[^]*class="band"/);
    const rows = svg.split('<g ').length - 1;
    expect(rows).toBeGreaterThanOrEqual(15);
    expect(rows).toBeLessThanOrEqual(20);
  });
});

describe('where it cannot be played', () => {
  let server: RunningServer;
  beforeAll(async () => {
    const self = {
      cluster: 'c',
      configuration: 'ab'.repeat(8),
      role: 'acceptor' as const,
      id: 1,
      incarnation: undefined,
    };
    const off = new Faults({ on: false, self, log: silentLog });
    server = await serve({
      address: '127.0.0.1:0',
      services: [off.service],
      facing: 'roles',
      log: silentLog,
    });
  });
  afterAll(() => server.close(0));

  const context = () => ({
    io: { err: () => undefined, out: () => undefined, signal: new AbortController().signal } as never,
    json: false,
    print: () => undefined,
    timeoutMs: 120_000,
    endpoints: parseEndpoints(
      ['acceptor', 'proposer', 'learner'].map((role) => `${role}=${server.address}`).join(','),
      '--endpoints',
    ),
  });

  test('a cluster without faults is told how it is started with them', async () => {
    for (const name of Object.keys(DEMOS)) {
      const error: unknown = await demo(name, {}, context()).catch((caught: unknown) => caught);
      expect(exitCodeOf(error)).toBe(1);
      expect(errorLine(error, false)).toContain('start it with npm start -- --faults');
      expect(errorLine(error, false)).toContain(`npm run demo -- ${name}`);
    }
  });

  test('a demonstration that there is not is answered with those that there are', async () => {
    await expect(demo('raft', {}, context())).rejects.toThrow(UsageError);
    await expect(demo('raft', {}, context())).rejects.toThrow('basic, multi, partition, learner, fast');
  });
});
