/** Two proposers want different values, and the second has to take the value of the first. */
import type { Ballot, Decided } from '../../client/index.ts';
import { shortBallot } from '../trace/words.ts';
import {
  foundVote,
  isChosen,
  isEqual,
  isHigher,
  isPromised,
  named,
  promisers,
  sentOnly,
  those,
  verdict,
  votedAlone,
} from './claims.ts';
import type { Verdict } from './claims.ts';
import { TooLateError } from './stage.ts';
import type { Stage } from './stage.ts';

/** How long the promise that completes the first quorum is delayed: less than the second after which a proposer starts again. */
const HOLD_MS = 800;
/** After this time, the vote was never asked for. */
const VOTE_MS = 3_000;

const FIRST = 'node-1';
const SECOND = 'node-2';

export async function basic(stage: Stage): Promise<void> {
  const { acceptors, quorum } = stage;
  const [p1 = '', p2 = ''] = stage.proposers;
  // Without these, the others are exactly a quorum, so the delayed promise determines when phase 2 begins.
  const away = acceptors.slice(quorum - 1, -1);
  const [held = ''] = acceptors;
  stage.title({
    en: `A duel: ${p1} wants ${FIRST}, ${p2} wants ${SECOND}`,
    zh: `对决：${p1} 想要 ${FIRST}，${p2} 想要 ${SECOND}`,
  });
  await stage.scene(
    {
      en: `Phase 1 of ${p1}, which cannot reach ${named(away)}. The promise of ${held} is delayed, so that we can step in between the phases.`,
      zh: `${p1} 的第一阶段；它联系不上 ${away.join('、')}。${held} 的承诺被延迟，好让我们在两个阶段之间插手。`,
    },
    {
      sentence: `${p1} gets a majority of promises, but its value ${FIRST} reaches only one acceptor.`,
      shows: ['prepare', 'promise', 'accept', 'voted'],
    },
  );
  await stage.cut([p1], away);
  await stage.hold(HOLD_MS, [held], [p1]);
  const answer = stage.client(p1).decide(stage.log, FIRST);
  // It may fail while another step is awaited.
  answer.catch(() => undefined);
  const first = await halfDone(stage, p1);
  await overtaken(stage, p2, first);

  await stage.scene(
    {
      en: `${p1} is let back in. Its client is still waiting, so it tries again, at a higher ballot.`,
      zh: `${p1} 重新连上。它的客户端还在等，所以它用更高的编号再试一次。`,
    },
    {
      sentence: `${p1} is back and tries higher ballots, which can only choose ${FIRST} again.`,
      shows: ['prepare', 'reject', 'promise', 'accept', 'voted', 'chosen'],
      until: 'chosen',
    },
  );
  await stage.heal();
  const decided = await answer;
  await stage.settle();
  stage.claim(
    {
      en: `Client 1 hears that ${FIRST} was chosen: its own value.`,
      zh: `客户端 1 得知 ${FIRST} 被选定：正是它自己的值。`,
    },
    isAnswer(decided, FIRST, true),
  );
  stage.claim(
    { en: 'That is what every reader finds in slot 0 from now on.', zh: '从今以后，每个读者在槽位 0 读到的都是它。' },
    isEqual(await stage.values(), [FIRST]),
  );
}

/** The first proposer gets its promises, and one vote. Returns the ballot of that vote. */
async function halfDone(stage: Stage, p1: string): Promise<Ballot> {
  const { acceptors, quorum } = stage;
  const last = acceptors.at(-1) ?? '';
  const isOwn = ({ proposer }: Ballot): boolean => `p${proposer}` === p1;
  await stage.until('a quorum promises the first ballot', (events) =>
    those(events, 'promised').some(({ ballot }) => isOwn(ballot) && promisers(events, ballot).size >= quorum),
  );
  await stage.cut([p1], acceptors.slice(0, -1), 'one');
  const vote = await stage.maybe(
    (events) => those(events, 'voted', { by: last }).find(({ ballot }) => isOwn(ballot)),
    VOTE_MS,
  );
  await stage.cut([p1], [last]);
  await stage.settle();
  if (vote === undefined || !votedAlone(stage.events, 0, vote.ballot, last).holds)
    throw new TooLateError(`${p1} was not cut off between its two phases`);
  const { ballot } = vote;
  stage.claim(
    {
      en: `A majority promised ballot ${shortBallot(ballot)}. Nobody reported a vote, so ${p1} was free to send its own value.`,
      zh: `多数派承诺了编号 ${shortBallot(ballot)}。没有谁报告投过票，所以 ${p1} 可以发送自己的值。`,
    },
    isPromised(stage.events, ballot, quorum),
  );
  stage.claim(
    {
      en: `Its Accept(${shortBallot(ballot)}, ${FIRST}) reached only ${last}. Then ${p1} was cut off from all acceptors.`,
      zh: `它的 Accept(${shortBallot(ballot)}, ${FIRST}) 只到达了 ${last}。随后 ${p1} 与所有接受者的联系都被切断。`,
    },
    votedAlone(stage.events, 0, ballot, last),
  );
  stage.say({
    en: 'One vote is no majority: nothing is chosen. But who could know that?',
    zh: '一票不是多数派：什么都没有被选定。可是谁能知道这一点呢？',
  });
  return ballot;
}

/** The second proposer finds the vote. */
async function overtaken(stage: Stage, p2: string, first: Ballot): Promise<void> {
  const { acceptors, quorum } = stage;
  const away = acceptors.slice(0, acceptors.length - quorum);
  await stage.scene(
    {
      en: `Now ${p2} wants ${SECOND} in the same slot. It reaches every acceptor except ${named(away)}: just a majority.`,
      zh: `现在 ${p2} 想在同一个槽位放入 ${SECOND}。除了 ${away.join('、')}，它能联系上所有接受者：刚好是多数派。`,
    },
    {
      sentence: `${p2} wants ${SECOND}, but a promise reports the vote for ${FIRST}, so it must propose ${FIRST}.`,
      shows: ['prepare', 'promise', 'accept', 'voted', 'chosen'],
    },
  );
  await stage.cut([p2], away);
  const decided = await stage.client(p2).decide(stage.log, SECOND);
  const { ballot } = await stage.until('the second proposer sees it chosen', (events) => those(events, 'chosen')[0]);
  await stage.applied(0);
  stage.claim(
    {
      en: `The ballot of ${p2} is higher, so its promises shut the first one out.`,
      zh: `${p2} 的编号更高，所以它得到的承诺把第一个提议者挡在了门外。`,
    },
    isHigher(ballot, first),
  );
  stage.claim(
    {
      en: `One promise reported a vote for ${FIRST}. It may have been the decisive one: ${p2} cannot ask ${named(away)}.`,
      zh: `有一个承诺报告了投给 ${FIRST} 的票。那可能是决定性的一票：${p2} 问不到 ${away.join('、')}。`,
    },
    foundVote(stage.events, p2, ballot, { slot: 0, earlier: first, value: FIRST }),
  );
  stage.claim(
    {
      en: `So it gives up ${SECOND} and proposes ${FIRST}: the value of the highest ballot that was reported.`,
      zh: `于是它放弃 ${SECOND}，改提 ${FIRST}：报告中编号最高的那个值。`,
    },
    sentOnly(stage.events, p2, 0, FIRST),
  );
  stage.claim(
    { en: `A majority voted for it: ${FIRST} is chosen.`, zh: `多数派投了票：${FIRST} 被选定。` },
    isChosen(stage.events, 0, ballot, quorum),
  );
  stage.claim(
    {
      en: `Client 2 hears that ${FIRST} was chosen, which was not its own value.`,
      zh: `客户端 2 得知 ${FIRST} 被选定，那不是它自己的值。`,
    },
    isAnswer(decided, FIRST, false),
  );
}

function isAnswer({ value, own }: Decided, wanted: string, isOwn: boolean): Verdict {
  const text = Buffer.from(value).toString();
  return verdict(text === wanted && own === isOwn, `the answer: ${text}, own: ${own}`);
}
