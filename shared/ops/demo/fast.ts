/**
 * The demo of Fast Paxos: a value chosen in two message delays, a collision, both kinds of recovery, and the fallback
 * without a fast quorum.
 */
import type { Decided, SynodClient } from '#shared/client/index.ts';
import type { Traced } from '#shared/client/trace.ts';
import { BALLOT_ZERO } from '#shared/paxos/ballot.ts';
import { bitCount, majority } from '#shared/paxos/quorum/quorum.ts';
import { shortBallot } from '../trace/words.ts';
import { isChosen, isEqual, membersOf, listNames, findEvents, verdict, voters } from './claims.ts';
import type { Verdict } from './claims.ts';
import {
  countedSince,
  inDelays,
  isChosenFast,
  isCollision,
  isCounted,
  pickedByPromises,
  pickedByVotes,
  sawCollision,
  tooFew,
  wayFrom,
  wentToLeader,
} from './fast-claims.ts';
import type { Place, Sizes } from './fast-claims.ts';
import { TooLateError } from './stage.ts';
import type { Stage } from './stage.ts';
import type { Text } from '../language.ts';
import { listText, text } from '../language.ts';

const ONE = 'one';
const RED = 'red';
const BLUE = 'blue';
/** The delay that makes two Accepts cross. It is below the 200 ms after which a proposer gives up on a fast quorum. */
const HOLD_MS = 120;
/** A delay long enough to make a proposer give up on a fast quorum. */
const SLOW_MS = 350;
const SEEN_MS = 3_000;
/** How long to wait for the leader to open the log for fast voting, which takes a second or more. */
const OPEN_MS = 20_000;
/** Slot 0 at ballot zero, where every decree begins. */
const START: Place = { slot: 0, ballot: BALLOT_ZERO };

export async function fast(stage: Stage): Promise<void> {
  const system = majority(stage.acceptors.map((name) => Number(name.slice(1))));
  const sizes = { acceptors: system.size, fast: Math.min(...system.minimal('fast').map(bitCount)) };
  const before = await counters(stage);
  stage.title(text('Fast Paxos: straight to the acceptors, without a leader'));
  await twoDelays(stage, sizes);
  await stage.newLog();
  const recovered = await collided(stage, sizes);
  await stage.newLog();
  await coordinated(stage, sizes);
  await stage.newLog();
  await withoutQuorum(stage, sizes);
  await stage.settle();
  stage.claim(
    text("The proposers' metrics confirm it."),
    // These are lower bounds, because the path of the other proposals depends on what each proposer learned in time.
    isCounted(countedSince(before, await counters(stage)), {
      ...{ 'way.fast': 1, 'way.coordinated': 0, 'way.recovered': recovered, 'way.fallback': 2 },
      ...{ collisions: 1, recoveries: 1 },
    }),
  );
}

/**
 * Polls the members' metrics. Throws if a running proposer does not respond, because the difference between two polls
 * would then be wrong.
 */
async function counters(stage: Stage): ReturnType<Stage['members']> {
  const members = await stage.members();
  if (
    members.some(({ place, response }) => place.role === 'proposer' && place.listening && typeof response === 'string')
  )
    throw new TooLateError('a proposer did not report its metrics in time');
  return members;
}

async function twoDelays(stage: Stage, { acceptors, fast: quorum }: Sizes): Promise<void> {
  const [p1 = ''] = stage.proposers;
  await stage.scene(
    text(
      'A new decree is open at ballot zero: any proposer may send a value, and each acceptor votes for the first one that arrives. {quorum} of {acceptors} acceptors are a fast quorum. {p1} sends "{one}".',
      { quorum, acceptors, p1, one: ONE },
    ),
    {
      sentence: `Without a leader or phase 1, ${quorum} of ${acceptors} votes choose a value in two message delays.`,
      shows: ['accept', 'voted', 'accepted', 'chosen'],
    },
  );
  const decided = await stage.client(p1).decide(stage.log, ONE, { protocol: 'fast' });
  if (decided.path !== 'fast') throw new TooLateError('no fast quorum answered in time, though all were there');
  await stage.applied(0);
  await stage.settle();
  stage.claim(
    text('A fast quorum voted for it. Nobody led, and nobody was asked for a promise.'),
    isChosenFast(stage.events, START, ONE, quorum),
  );
  const [learned] = findEvents(stage.events, 'learned');
  const [chosen] = findEvents(stage.events, 'chosen', { by: p1 });
  stage.claim(
    text('The learner knew after two message delays: proposer, acceptor, learner.'),
    cameAfter(stage, learned, START, 2),
  );
  stage.claim(
    text('So did the proposer, which counts the same votes. Through a leader elsewhere, it would be four.'),
    cameAfter(stage, chosen, START, 2),
  );
  stage.claim(text('The client hears that its value took the fast path.'), wentBy(decided, 'fast', ONE));
}

/**
 * Plays the collision with classic recovery, and returns how many clients got the path `recovered`. That can be 0: a
 * proposer whose timer fires before the rejection arrives counts a fallback, and one that gets the chosen value from a
 * learner counts no path.
 */
async function collided(stage: Stage, sizes: Sizes): Promise<number> {
  const [p1 = '', p2 = ''] = stage.proposers;
  const order = await cross(stage, p1, p2);
  await stage.scene(
    text(
      'Another decree. {p1} wants {red}, {p2} wants {blue}, at the same time. {order} So no value may get the {fast} votes that it takes.',
      { p1, red: RED, p2, blue: BLUE, order, fast: sizes.fast },
    ),
    {
      sentence: 'In another decree, two values split the votes, so a classic ballot has to decide.',
      shows: ['accept', 'voted', 'reject', 'collision', 'prepare', 'promise', 'chosen'],
      until: 'chosen',
    },
  );
  const decide = (by: string, value: string) => stage.client(by).decide(stage.log, value, { protocol: 'fast' });
  const answers = Promise.all([decide(p1, RED), decide(p2, BLUE)]);
  answers.catch(() => undefined);
  await crossed(stage, START, sizes);
  const seen = await stage.maybe((events) => sawCollision(events, START).holds, SEEN_MS);
  await stage.heal();
  if (seen === undefined) throw new TooLateError('nobody saw the collision before it was over');
  stage.claim(
    text('They collide: the votes are split, and no value can get a fast quorum any more.'),
    isCollision(stage.events, START, [RED, BLUE], sizes),
  );
  stage.claim(
    text('A proposer notices that by itself: a refusal names the value that was first.'),
    sawCollision(stage.events, START),
  );
  await stage.applied(0);
  const decided = await answers;
  await stage.settle();
  const ballot = findEvents(stage.events, 'learned')[0]?.ballot ?? BALLOT_ZERO;
  const winner = `p${ballot.proposer}`;
  stage.claim(
    text(
      '{winner} recovers with both phases of ballot {ballot}. It must take a value that may have been chosen, judging by the votes that the promises report.',
      { winner, ballot: shortBallot(ballot) },
    ),
    pickedByPromises(stage.events, winner, ballot, START, sizes),
  );
  stage.claim(text('A majority votes for it: chosen.'), isChosen(stage.events, 0, ballot, stage.quorum));
  const [first, second] = decided.map(({ value }) => Buffer.from(value).toString());
  const own = decided.filter((each) => each.own).length;
  stage.claim(
    text('Both clients hear the same value, and one of them that it was its own.'),
    verdict(first === second && own === 1, `${String(first)} and ${String(second)}; own: ${own} of 2`),
  );
  return decided.filter(({ path }) => path === 'recovered').length;
}

async function coordinated(stage: Stage, sizes: Sizes): Promise<void> {
  const clients = new Map(stage.proposers.map((name) => [name, stage.client(name)]));
  const propose: Propose = (by, value, protocol) =>
    (clients.get(by) as SynodClient).propose(stage.log, value, { protocol });
  const { leader, other, place } = await openedLog(stage, propose);
  const order = await cross(stage, leader, other);
  await stage.nextScene(
    text(
      'Again {red} and {blue} at the same time. {order} The next slot at {ballot} will collide. (A proposer that has not heard of that ballot first tries slot 0, and is rejected.)',
      { red: RED, blue: BLUE, order, ballot: shortBallot(place.ballot) },
    ),
  );
  const answers = Promise.all([propose(leader, RED, 'fast'), propose(other, BLUE, 'fast')]);
  answers.catch(() => undefined);
  await crossed(stage, place, sizes);
  const { slot } = place;
  const recovering = await stage.maybe((events) => findEvents(events, 'recovering', { slot })[0], SEEN_MS);
  await stage.heal();
  // An event without a cause means that a timer, not the collision, started the recovery.
  if (recovering === undefined || recovering.cause === 0)
    throw new TooLateError(`${leader} did not see the collision in time`);
  const slots = (await answers).map((each) => each.slot);
  await stage.applied(Math.max(...slots));
  await stage.settle();
  stage.claim(text('They collide in slot {slot}.', { slot }), isCollision(stage.events, place, [RED, BLUE], sizes));
  stage.claim(
    text(
      '{leader} opened the ballot, so it received every vote. It treats them as promises for the next ballot and asks for votes at once, without a Prepare.',
      { leader },
    ),
    pickedByVotes(stage.events, leader, place, RED, sizes),
  );
  stage.claim(
    text('Four message delays, collision included. Only the opener may do this, and only for this slot.'),
    cameAfter(stage, findEvents(stage.events, 'learned', { slot })[0], place, 4),
  );
  const found = (await stage.values()).filter((value) => value === RED || value === BLUE);
  stage.claim(
    text('One value got slot {slot}, the other one a later slot. Each took effect once.', { slot }),
    verdict(
      isEqual(found.sort(), [BLUE, RED]).holds && Math.min(...slots) === slot && slots[0] !== slots[1],
      `${RED} has slot ${String(slots[0])}, ${BLUE} has slot ${String(slots[1])}`,
    ),
  );
}

type Propose = (by: string, value: string, protocol: 'multi' | 'fast') => ReturnType<SynodClient['propose']>;

/** Sets up a log with a leader, and waits until the leader opens it for fast voting. */
async function openedLog(stage: Stage, propose: Propose) {
  const [p1 = '', p2 = ''] = stage.proposers;
  await stage.scene(
    text(
      'Now a log with a leader: two values through Multi-Paxos, then a FAST one at a proposer that does not lead. (Clients open sessions, which take slots as well.)',
    ),
  );
  await propose(p1, 'first', 'multi');
  const leader = `p${String((await propose(p2, 'second', 'multi')).leader)}`;
  const other = leader === p1 ? p2 : p1;
  const third = await propose(other, 'third', 'fast');
  await stage.settle();
  stage.claim(
    text('The log is led, so the FAST value goes to the leader like any other: path {path}, and two more messages.', {
      path: third.path ?? 'unknown',
    }),
    wentToLeader(stage.events, other, leader),
  );
  await stage.nextScene(
    text(
      'Because of the FAST value, {leader} soon steps down and opens the log: phase 1 at a fast ballot of its own, and then Any.',
      { leader },
    ),
  );
  const { first, ballot } = await stage.until(
    'the leader opens the log for fast voting',
    (events) => findEvents(events, 'opened', { by: leader })[0],
    OPEN_MS,
  );
  const open = () => [...membersOf(findEvents(stage.events, 'opened', { ballot }))].filter((name) => name !== leader);
  await stage.until('all acceptors are open', () => open().length === stage.acceptors.length);
  await stage.settle();
  stage.claim(
    text('At {ballot}, from slot {first} on, acceptors again vote for the first value that arrives.', {
      ballot: shortBallot(ballot),
      first,
    }),
    verdict(open().length === stage.acceptors.length, `open: ${listNames(open())}`),
  );
  return { leader, other, place: { slot: first, ballot } };
}

async function withoutQuorum(stage: Stage, sizes: Sizes): Promise<void> {
  const [p1 = ''] = stage.proposers;
  const away = stage.acceptors.slice(stage.quorum);
  const [slow = ''] = stage.acceptors;
  // With four acceptors, a fast quorum is no larger than a majority. It is only missed if one more acceptor is slow.
  const isLarger = sizes.fast > stage.quorum;
  await stage.scene(
    isLarger
      ? text('{away} cannot reach anybody. A majority is left, but no fast quorum in time: that takes {fast}.', {
          away: listNames(away),
          fast: sizes.fast,
          awayList: listText(away),
        })
      : text(
          '{away} cannot reach anybody. Messages from {p1} to {slow} are {slowMs} ms late. A majority is left, but no fast quorum in time: that takes {fast}.',
          { away: listNames(away), p1, slow, slowMs: String(SLOW_MS), fast: sizes.fast, awayList: listText(away) },
        ),
  );
  await stage.isolate(away);
  if (!isLarger) await stage.delay(SLOW_MS, [p1], [slow]);
  const decided = await stage.client(p1).decide(stage.log, ONE, { protocol: 'fast' });
  await stage.applied(0);
  // A late vote may also complete a fast quorum at ballot zero. Only learners see that.
  const { ballot } = await stage.until(
    'the proposer sees it chosen',
    (events) => findEvents(events, 'chosen', { by: p1 })[0],
  );
  await stage.settle();
  const [prepare] = findEvents(stage.events, 'sent', { message: 'prepare' });
  stage.claim(
    text('Too few votes came in time. That is all a proposer can know.'),
    tooFew(prepare === undefined ? [] : stage.events.slice(0, stage.events.indexOf(prepare)), START, sizes.fast),
  );
  stage.claim(
    text('So it falls back to the classic way, at ballot {ballot}: a majority promised, and voted.', {
      ballot: shortBallot(ballot),
    }),
    isChosen(stage.events, 0, ballot, stage.quorum, away),
  );
  stage.claim(text('The client gets its answer, later, and hears why.'), wentBy(decided, 'classic', ONE));
  await stage.heal();
}

// ── what the scenes share ──────────────────────────────────────────────────────────────────────────────────────────────

/**
 * Delays messages so that each proposer's value arrives first at a different half of the acceptors. Returns a sentence
 * that describes this.
 */
async function cross(stage: Stage, one: string, two: string): Promise<Text> {
  const half = Math.ceil(stage.acceptors.length / 2);
  const [near, far] = [stage.acceptors.slice(0, half), stage.acceptors.slice(half)];
  await stage.delay(HOLD_MS, [one], far);
  await stage.delay(HOLD_MS, [two], near);
  return text('{one} is first at {near}, {two} at {far}: their other messages are {holdMs} ms late.', {
    one,
    near: listNames(near),
    two,
    far: listNames(far),
    holdMs: String(HOLD_MS),
    nearList: listText(near),
    farList: listText(far),
  });
}

/** Waits for all votes at the fast ballot. Throws a TooLateError if the two values did not cross. */
async function crossed(stage: Stage, place: Place, sizes: Sizes): Promise<void> {
  await stage.maybe((events) => voters(events, place.slot, place.ballot).size === sizes.acceptors, SEEN_MS);
  if (!isCollision(stage.events, place, [RED, BLUE], sizes).holds)
    throw new TooLateError('the two values did not cross on their way');
}

/**
 * Checks that the event came `delays` message delays after the Accept. Throws a TooLateError if a message had to be
 * resent.
 */
function cameAfter(stage: Stage, end: Traced | undefined, place: Place, delays: number): Verdict {
  const way = end && wayFrom(place, stage.events, end, stage.sendingOf.bind(stage));
  if (way === undefined) throw new TooLateError('a message had to be sent again');
  return inDelays(way, end as Traced, delays);
}

function wentBy({ value, path }: Decided, wanted: Decided['path'], text: string): Verdict {
  const got = Buffer.from(value).toString();
  return verdict(path === wanted && got === text, `the answer: ${got}, path ${path ?? 'unknown'}`);
}
