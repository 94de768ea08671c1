/** Fast Paxos: a value in two message delays, two values that collide, both recoveries, and what happens without a fast quorum. */
import type { Decided, SynodClient } from '../../client/index.ts';
import type { Traced } from '../../client/trace.ts';
import { BALLOT_ZERO } from '../../paxos/ballot.ts';
import { bitCount, majority } from '../../paxos/quorum/quorum.ts';
import { shortBallot } from '../trace/words.ts';
import { isChosen, isEqual, membersOf, named, those, verdict, voters } from './claims.ts';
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
import type { Words } from './teller.ts';

const ONE = 'one';
const RED = 'red';
const BLUE = 'blue';
/** Two Accepts cross within this time, which is less than the 200 ms after which a proposer gives up on a fast quorum. */
const HOLD_MS = 120;
/** Longer than that. */
const SLOW_MS = 350;
const SEEN_MS = 3_000;
/** A leader opens a log for fast voting after a second or more. */
const OPEN_MS = 20_000;
/** Slot 0 at ballot zero, where every decree begins. */
const START: Place = { slot: 0, ballot: BALLOT_ZERO };

export async function fast(stage: Stage): Promise<void> {
  const system = majority(stage.acceptors.map((name) => Number(name.slice(1))));
  const sizes = { acceptors: system.size, fast: Math.min(...system.minimal('fast').map(bitCount)) };
  const before = await counters(stage);
  stage.title({
    en: 'Fast Paxos: straight to the acceptors, without a leader',
    zh: 'Fast Paxos：不经领导者，直接找接受者',
  });
  await twoDelays(stage, sizes);
  await stage.newLog();
  const recovered = await collided(stage, sizes);
  await stage.newLog();
  await coordinated(stage, sizes);
  await stage.newLog();
  await withoutQuorum(stage, sizes);
  await stage.settle();
  stage.claim(
    { en: "The proposers' metrics confirm it.", zh: '提议者的指标证实了这些。' },
    // Which way the others went can depend on what a proposer learned in time.
    isCounted(countedSince(before, await counters(stage)), {
      ...{ 'way.fast': 1, 'way.coordinated': 0, 'way.recovered': recovered, 'way.fallback': 2 },
      ...{ collisions: 1, recoveries: 1 },
    }),
  );
}

/** The members with their metrics. A proposer that is missing from one of two looks would make their difference wrong. */
async function counters(stage: Stage): ReturnType<Stage['members']> {
  const members = await stage.members();
  if (members.some(({ place, said }) => place.role === 'proposer' && place.listening && typeof said === 'string'))
    throw new TooLateError('a proposer did not report its metrics in time');
  return members;
}

async function twoDelays(stage: Stage, { acceptors, fast: quorum }: Sizes): Promise<void> {
  const [p1 = ''] = stage.proposers;
  await stage.scene(
    {
      en: `A new decree is open at ballot zero: any proposer may send a value, and each acceptor votes for the first one that arrives. ${quorum} of ${acceptors} acceptors are a fast quorum. ${p1} sends "${ONE}".`,
      zh: `新法令在零号编号上开放：任何提议者都可以发送值，每个接受者投票给最先到达的那个。${acceptors} 个接受者中的 ${quorum} 个构成快速法定人数。${p1} 发送“${ONE}”。`,
    },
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
    {
      en: 'A fast quorum voted for it. Nobody led, and nobody was asked for a promise.',
      zh: '快速法定人数投了票。没有领导者，也没有谁被要求承诺。',
    },
    isChosenFast(stage.events, START, ONE, quorum),
  );
  const [learned] = those(stage.events, 'learned');
  const [chosen] = those(stage.events, 'chosen', { by: p1 });
  stage.claim(
    {
      en: 'The learner knew after two message delays: proposer, acceptor, learner.',
      zh: '学习者在两次消息延迟后就知道了：提议者、接受者、学习者。',
    },
    cameAfter(stage, learned, START, 2),
  );
  stage.claim(
    {
      en: 'So did the proposer, which counts the same votes. Through a leader elsewhere, it would be four.',
      zh: '提议者也一样，它数的是同样的票。如果经过别处的领导者，就要四次。',
    },
    cameAfter(stage, chosen, START, 2),
  );
  stage.claim(
    { en: 'The client hears that its value took the fast path.', zh: '客户端得知它的值走了快速路径。' },
    wentBy(decided, 'fast', ONE),
  );
}

/**
 * Returns how many clients heard of the path `recovered`. That can be none: a proposer whose timer comes before the refusal counts a
 * fallback, and one that gets the chosen value from a learner counts no path.
 */
async function collided(stage: Stage, sizes: Sizes): Promise<number> {
  const [p1 = '', p2 = ''] = stage.proposers;
  const order = await cross(stage, p1, p2);
  await stage.scene(
    {
      en: `Another decree. ${p1} wants ${RED}, ${p2} wants ${BLUE}, at the same time. ${order.en} So no value may get the ${sizes.fast} votes that it takes.`,
      zh: `另一个法令。${p1} 想要 ${RED}，${p2} 同时想要 ${BLUE}。${order.zh}所以可能没有哪个值能得到所需的 ${sizes.fast} 票。`,
    },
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
    {
      en: 'They collide: the votes are split, and no value can get a fast quorum any more.',
      zh: '它们冲突了：票被分散，任何值都不可能再得到快速法定人数。',
    },
    isCollision(stage.events, START, [RED, BLUE], sizes),
  );
  stage.claim(
    {
      en: 'A proposer notices that by itself: a refusal names the value that was first.',
      zh: '提议者自己就能发现：拒绝消息里写着先到的那个值。',
    },
    sawCollision(stage.events, START),
  );
  await stage.applied(0);
  const decided = await answers;
  await stage.settle();
  const ballot = those(stage.events, 'learned')[0]?.ballot ?? BALLOT_ZERO;
  const winner = `p${ballot.proposer}`;
  stage.claim(
    {
      en: `${winner} recovers with both phases of ballot ${shortBallot(ballot)}. It must take a value that may have been chosen, judging by the votes that the promises report.`,
      zh: `${winner} 用编号 ${shortBallot(ballot)} 走完两个阶段来恢复。它必须根据承诺报告的投票，采用可能已被选定的值。`,
    },
    pickedByPromises(stage.events, winner, ballot, START, sizes),
  );
  stage.claim(
    { en: 'A majority votes for it: chosen.', zh: '多数派投了票：被选定。' },
    isChosen(stage.events, 0, ballot, stage.quorum),
  );
  const [first, second] = decided.map(({ value }) => Buffer.from(value).toString());
  const own = decided.filter((each) => each.own).length;
  stage.claim(
    {
      en: 'Both clients hear the same value, and one of them that it was its own.',
      zh: '两个客户端得知同一个值，其中一个得知那是它自己的。',
    },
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
  await stage.nextScene({
    en: `Again ${RED} and ${BLUE} at the same time. ${order.en} The next slot at ${shortBallot(place.ballot)} will collide. (A proposer that has not heard of that ballot first tries slot 0, and is rejected.)`,
    zh: `再一次同时提议 ${RED} 和 ${BLUE}。${order.zh}编号 ${shortBallot(place.ballot)} 上的下一个槽位将发生冲突。（还不知道这个编号的提议者会先试槽位 0，并被拒绝。）`,
  });
  const answers = Promise.all([propose(leader, RED, 'fast'), propose(other, BLUE, 'fast')]);
  answers.catch(() => undefined);
  await crossed(stage, place, sizes);
  const { slot } = place;
  const recovering = await stage.maybe((events) => those(events, 'recovering', { slot })[0], SEEN_MS);
  await stage.heal();
  // Without a cause, it was a timer that started the recovery.
  if (recovering === undefined || recovering.cause === 0)
    throw new TooLateError(`${leader} did not see the collision in time`);
  const slots = (await answers).map((each) => each.slot);
  await stage.applied(Math.max(...slots));
  await stage.settle();
  stage.claim(
    { en: `They collide in slot ${slot}.`, zh: `它们在槽位 ${slot} 冲突。` },
    isCollision(stage.events, place, [RED, BLUE], sizes),
  );
  stage.claim(
    {
      en: `${leader} opened the ballot, so it received every vote. It treats them as promises for the next ballot and asks for votes at once, without a Prepare.`,
      zh: `这个编号是 ${leader} 开启的，所以它收到了每一票。它把这些票当作下一个编号的承诺，不发 Prepare 就直接请求投票。`,
    },
    pickedByVotes(stage.events, leader, place, RED, sizes),
  );
  stage.claim(
    {
      en: 'Four message delays, collision included. Only the opener may do this, and only for this slot.',
      zh: '连同冲突在内，共四次消息延迟。只有开启者可以这样做，而且只限这个槽位。',
    },
    cameAfter(stage, those(stage.events, 'learned', { slot })[0], place, 4),
  );
  const found = (await stage.values()).filter((value) => value === RED || value === BLUE);
  stage.claim(
    {
      en: `One value got slot ${slot}, the other one a later slot. Each took effect once.`,
      zh: `一个值得到槽位 ${slot}，另一个得到后面的槽位。各生效一次。`,
    },
    verdict(
      isEqual(found.sort(), [BLUE, RED]).holds && Math.min(...slots) === slot && slots[0] !== slots[1],
      `${RED} has slot ${String(slots[0])}, ${BLUE} has slot ${String(slots[1])}`,
    ),
  );
}

type Propose = (by: string, value: string, protocol: 'multi' | 'fast') => ReturnType<SynodClient['propose']>;

/** A log with a leader, which opens it for fast voting. */
async function openedLog(stage: Stage, propose: Propose) {
  const [p1 = '', p2 = ''] = stage.proposers;
  await stage.scene({
    en: 'Now a log with a leader: two values through Multi-Paxos, then a FAST one at a proposer that does not lead. (Clients open sessions, which take slots as well.)',
    zh: '现在是有领导者的日志：两个值走 Multi-Paxos，然后把一个 FAST 值交给不是领导者的提议者。（客户端会打开会话，会话也占用槽位。）',
  });
  await propose(p1, 'first', 'multi');
  const leader = `p${String((await propose(p2, 'second', 'multi')).leader)}`;
  const other = leader === p1 ? p2 : p1;
  const third = await propose(other, 'third', 'fast');
  await stage.settle();
  stage.claim(
    {
      en: `The log is led, so the FAST value goes to the leader like any other: path ${third.path ?? 'unknown'}, and two more messages.`,
      zh: `日志有领导者，所以 FAST 值和别的值一样转给领导者：路径为 ${third.path ?? 'unknown'}，多了两条消息。`,
    },
    wentToLeader(stage.events, other, leader),
  );
  await stage.nextScene({
    en: `Because of the FAST value, ${leader} soon steps down and opens the log: phase 1 at a fast ballot of its own, and then Any.`,
    zh: `因为有 FAST 值，${leader} 很快放弃领导权并开放日志：在自己的快速编号上走完第一阶段，然后发送 Any。`,
  });
  const { first, ballot } = await stage.until(
    'the leader opens the log for fast voting',
    (events) => those(events, 'opened', { by: leader })[0],
    OPEN_MS,
  );
  const open = () => [...membersOf(those(stage.events, 'opened', { ballot }))].filter((name) => name !== leader);
  await stage.until('all acceptors are open', () => open().length === stage.acceptors.length);
  await stage.settle();
  stage.claim(
    {
      en: `At ${shortBallot(ballot)}, from slot ${first} on, acceptors again vote for the first value that arrives.`,
      zh: `在编号 ${shortBallot(ballot)} 上，从槽位 ${first} 起，接受者又投票给最先到达的值。`,
    },
    verdict(open().length === stage.acceptors.length, `open: ${named(open())}`),
  );
  return { leader, other, place: { slot: first, ballot } };
}

async function withoutQuorum(stage: Stage, sizes: Sizes): Promise<void> {
  const [p1 = ''] = stage.proposers;
  const away = stage.acceptors.slice(stage.quorum);
  const [slow = ''] = stage.acceptors;
  // With four acceptors, a fast quorum is no larger than a majority. It is only missed if one more acceptor is slow.
  const isLarger = sizes.fast > stage.quorum;
  await stage.scene({
    en: `${named(away)} cannot reach anybody. ${isLarger ? '' : `Messages from ${p1} to ${slow} are ${String(SLOW_MS)} ms late. `}A majority is left, but no fast quorum in time: that takes ${sizes.fast}.`,
    zh: `${away.join('、')} 联系不上任何人。${isLarger ? '' : `${p1} 发给 ${slow} 的消息晚到 ${String(SLOW_MS)} 毫秒。`}多数派还在，但来不及凑齐快速法定人数：那需要 ${sizes.fast} 个。`,
  });
  await stage.isolate(away);
  if (!isLarger) await stage.hold(SLOW_MS, [p1], [slow]);
  const decided = await stage.client(p1).decide(stage.log, ONE, { protocol: 'fast' });
  await stage.applied(0);
  // A late vote may also complete a fast quorum at ballot zero. Only learners see that.
  const { ballot } = await stage.until(
    'the proposer sees it chosen',
    (events) => those(events, 'chosen', { by: p1 })[0],
  );
  await stage.settle();
  const [prepare] = those(stage.events, 'sent', { message: 'prepare' });
  stage.claim(
    {
      en: 'Too few votes came in time. That is all a proposer can know.',
      zh: '及时到达的票太少。提议者只能知道这么多。',
    },
    tooFew(prepare === undefined ? [] : stage.events.slice(0, stage.events.indexOf(prepare)), START, sizes.fast),
  );
  stage.claim(
    {
      en: `So it falls back to the classic way, at ballot ${shortBallot(ballot)}: a majority promised, and voted.`,
      zh: `于是它退回经典方式，编号为 ${shortBallot(ballot)}：多数派作出承诺并投了票。`,
    },
    isChosen(stage.events, 0, ballot, stage.quorum, away),
  );
  stage.claim(
    { en: 'The client gets its answer, later, and hears why.', zh: '客户端晚一些得到回答，也得知了原因。' },
    wentBy(decided, 'classic', ONE),
  );
  await stage.heal();
}

// ── what the scenes share ──────────────────────────────────────────────────────────────────────────────────────────────

/** Lets the values of two proposers arrive first at different halves of the acceptors. Returns a sentence about it. */
async function cross(stage: Stage, one: string, two: string): Promise<Words> {
  const half = Math.ceil(stage.acceptors.length / 2);
  const [near, far] = [stage.acceptors.slice(0, half), stage.acceptors.slice(half)];
  await stage.hold(HOLD_MS, [one], far);
  await stage.hold(HOLD_MS, [two], near);
  return {
    en: `${one} is first at ${named(near)}, ${two} at ${named(far)}: their other messages are ${String(HOLD_MS)} ms late.`,
    zh: `${one} 先到 ${near.join('、')}，${two} 先到 ${far.join('、')}：它们的其他消息晚到 ${String(HOLD_MS)} 毫秒。`,
  };
}

/** Waits for all votes at the fast ballot. Throws a TooLateError if the two values did not cross. */
async function crossed(stage: Stage, place: Place, sizes: Sizes): Promise<void> {
  await stage.maybe((events) => voters(events, place.slot, place.ballot).size === sizes.acceptors, SEEN_MS);
  if (!isCollision(stage.events, place, [RED, BLUE], sizes).holds)
    throw new TooLateError('the two values did not cross on their way');
}

/** The event came after this number of message delays from the Accept. Throws a TooLateError if a message was sent again. */
function cameAfter(stage: Stage, end: Traced | undefined, place: Place, delays: number): Verdict {
  const way = end && wayFrom(place, stage.events, end, stage.sendingOf.bind(stage));
  if (way === undefined) throw new TooLateError('a message had to be sent again');
  return inDelays(way, end as Traced, delays);
}

function wentBy({ value, path }: Decided, wanted: Decided['path'], text: string): Verdict {
  const got = Buffer.from(value).toString();
  return verdict(path === wanted && got === text, `the answer: ${got}, path ${path ?? 'unknown'}`);
}
