/** A log with a leader: phase 1 once, and what happens to a half-done slot when the leader is gone. */
import type { Ballot, SynodClient } from '../../client/index.ts';
import { shortBallot } from '../trace/words.ts';
import {
  foundVote,
  isChosen,
  isEqual,
  isHigher,
  isPromised,
  named,
  sentOnly,
  those,
  valueText,
  verdict,
  votedAlone,
  withoutPrepare,
} from './claims.ts';
import type { Events } from './claims.ts';
import { TooLateError } from './stage.ts';
import type { Stage } from './stage.ts';

const MORE = ['two', 'three', 'four'];
const HALF = 'half-done';
/** After this time, the vote was never asked for. */
const VOTE_MS = 10_000;

export async function multi(stage: Stage): Promise<void> {
  const client = stage.client();
  stage.title({ en: 'A log: one leader, one phase 1, many values', zh: '日志：一个领导者，一次第一阶段，许多值' });
  await stage.scene(
    {
      en: 'The first value of a new log. Nobody leads it, so a proposer runs phase 1, for all slots at once, and becomes the leader. (A client also opens a session, which takes slot 0.)',
      zh: '新日志的第一个值。它还没有领导者，所以一个提议者为所有槽位一次走完第一阶段，成为领导者。（客户端还会打开一个会话，占用槽位 0。）',
    },
    {
      sentence: 'A proposer runs phase 1 once, for all slots, and becomes the leader.',
      shows: ['prepare', 'promise', 'accept', 'voted', 'chosen'],
      skipsSession: true,
    },
  );
  await client.propose(stage.log, 'one');
  const { ballot } = await stage.until('a proposer leads', (events) =>
    those(events, 'leader').findLast(({ word }) => word === 'taken'),
  );
  const leader = `p${ballot.proposer}`;
  stage.claim(
    {
      en: `${leader} leads with ballot ${shortBallot(ballot)}: a majority promised it.`,
      zh: `${leader} 以编号 ${shortBallot(ballot)} 领导：多数派承诺了这个编号。`,
    },
    isPromised(stage.events, ballot, stage.quorum),
  );

  await stage.scene(
    {
      en: 'Three more values. The promises hold for all later slots, so each value only takes phase 2.',
      zh: '再来三个值。承诺对以后的所有槽位都有效，所以每个值只需要第二阶段。',
    },
    {
      sentence: 'From then on, each value takes only phase 2.',
      shows: ['accept', 'chosen'],
    },
  );
  const before = stage.events.length;
  let slot = 0;
  for (const value of MORE) ({ slot } = await client.propose(stage.log, value));
  await stage.applied(slot);
  stage.claim(
    { en: 'Phase 1 was not repeated.', zh: '第一阶段没有重复。' },
    withoutPrepare(stage.events.slice(before)),
  );
  await takenOver(stage, client, leader, ballot);
}

async function takenOver(stage: Stage, client: SynodClient, leader: string, ballot: Ballot): Promise<void> {
  const { acceptors, quorum } = stage;
  const [a1 = ''] = acceptors;
  const others = stage.proposers.filter((each) => each !== leader);
  await stage.scene(
    {
      en: `${leader} is cut off from all acceptors except ${a1}, and a client gives it one more value, "${HALF}". (${named(others)} cannot reach any acceptor for now, so that nobody continues before we have looked.)`,
      zh: `${leader} 只能联系上 ${a1} 这一个接受者，这时客户端又交给它一个值“${HALF}”。（${others.join('、')} 暂时联系不上任何接受者，免得我们还没看清就有人接手。）`,
    },
    {
      sentence: `The next value reaches only ${a1}, and then the leader is lost.`,
      shows: ['accept', 'voted'],
    },
  );
  await stage.cut([leader], acceptors.slice(1));
  const apart = await stage.cut(others, acceptors);
  const answer = client.propose(stage.log, HALF);
  answer.catch(() => undefined);
  const slot = await stage.maybe((events) => halfDone(events, a1, leader), VOTE_MS);
  if (slot === undefined) throw new TooLateError('the leader stepped down before it had sent the value');
  const how = await stage.remove(leader);
  await stage.settle();
  stage.claim(
    {
      en: `Slot ${slot} is half done: ${a1} voted, no majority did, and the leader ${how.en}.`,
      zh: `槽位 ${slot} 只完成了一半：${a1} 投了票，但不够多数派，而领导者${how.zh}。`,
    },
    votedAlone(stage.events, slot, ballot, a1),
  );

  const away = acceptors.slice(quorum);
  await stage.scene(
    {
      en: `The client has no answer, so it retries at ${named(others)}, under the same id. There, phase 1 has to run again. (${named(away)} cannot be reached, so ${a1} is part of every majority.)`,
      zh: `客户端没有得到回答，于是用同一个 id 向 ${others.join('、')} 重试。那里必须重新走第一阶段。（${away.join('、')} 联系不上，所以每个多数派都包含 ${a1}。）`,
    },
    {
      sentence: 'The new leader finds that vote in phase 1, and finishes the slot with the same value.',
      shows: ['prepare', 'promise', 'accept', 'voted', 'chosen'],
      until: 'chosen',
    },
  );
  await stage.cut(others, away);
  await stage.heal(apart);
  const done = await answer;
  await stage.applied(slot);
  const [learned] = those(stage.events, 'learned', { slot });
  const second = learned?.ballot ?? ballot;
  const next = `p${second.proposer}`;
  stage.claim(
    { en: `${next} ran phase 1 with a higher ballot.`, zh: `${next} 用更高的编号走完了第一阶段。` },
    isHigher(second, ballot),
  );
  stage.claim(
    {
      en: `A promise reported the vote in slot ${slot}, so "${HALF}" may have been chosen there.`,
      zh: `有一个承诺报告了槽位 ${slot} 的那一票，所以“${HALF}”可能已经在那里被选定。`,
    },
    foundVote(stage.events, next, second, { slot, earlier: ballot, value: HALF }),
  );
  stage.claim(
    {
      en: 'So it first finishes what the old leader began: the same value in the same slot.',
      zh: '所以它先完成旧领导者开了头的事：同一个槽位，同一个值。',
    },
    sentOnly(stage.events, next, slot, HALF, second),
  );
  stage.claim(
    { en: 'A majority voted for it: now it is chosen.', zh: '多数派投了票：现在它被选定了。' },
    isChosen(stage.events, slot, second, quorum),
  );
  stage.claim(
    {
      en: 'The client hears of the slot in which its first attempt was half done.',
      zh: '客户端得知的槽位，正是它第一次尝试时完成了一半的那个。',
    },
    verdict(done.slot === slot, `the answer: slot ${done.slot}`),
  );
  await stage.heal();
  stage.claim(
    {
      en: 'The log has every value once, in the order in which they came.',
      zh: '每个值在日志里恰好出现一次，顺序与到来的顺序相同。',
    },
    isEqual(await stage.values(), ['one', ...MORE, HALF]),
  );
}

/** The slot in which the leader sent the last value, once this acceptor voted there. */
function halfDone(events: Events, by: string, leader: string): number | undefined {
  const sent = those(events, 'sent', { by: leader, message: 'accept' });
  const slot = sent.find(({ value }) => valueText(value) === HALF)?.first;
  return slot !== undefined && those(events, 'voted', { by, slot }).length > 0 ? slot : undefined;
}
