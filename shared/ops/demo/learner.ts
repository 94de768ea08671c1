/** Each learner counts votes by itself. One falls behind, and catches up. */
import { memberShort } from '../../client/trace.ts';
import { slotsText } from '../trace/words.ts';
import { appliedInOrder, counted, isEqual, named, stoodStill, those, verdict } from './claims.ts';
import type { Events, Verdict } from './claims.ts';
import type { Stage } from './stage.ts';

const MISSED = ['two', 'three', 'four'];

export async function learner(stage: Stage): Promise<void> {
  const [on = '', late = ''] = stage.learners;
  const client = stage.client();
  stage.title({
    en: 'Learning: nobody announces a decision; every learner counts votes',
    zh: '获知：没有人宣布决定，每个学习者自己计票',
  });
  await stage.scene(
    {
      en: 'One value for a new log. Acceptors tell the learners about each vote. (A client also opens a session, which takes slot 0.)',
      zh: '给新日志一个值。接受者把每一票都告诉学习者。（客户端还会打开一个会话，占用槽位 0。）',
    },
    {
      sentence: 'Acceptors report their votes, and each learner counts a majority by itself.',
      shows: ['voted', 'votes', 'learned', 'applied'],
      skipsSession: true,
    },
  );
  const { slot } = await client.propose(stage.log, 'one');
  await stage.applied(slot);
  for (const each of [on, late])
    stage.claim(
      { en: `${each} itself counted a majority.`, zh: `${each} 自己数出了多数派。` },
      counted(stage.events, each, slot, stage.quorum),
    );

  await stage.scene(
    {
      en: `${late} is cut off from the acceptors and the other learners, and three more values are proposed.`,
      zh: `切断 ${late} 与接受者及其他学习者的联系，然后再提议三个值。`,
    },
    {
      sentence: 'One learner is cut off, and the other learns three more values without it.',
      shows: ['votes', 'learned'],
    },
  );
  await stage.cut([late], [...stage.acceptors, ...stage.learners.filter((each) => each !== late)]);
  const before = stage.events.length;
  let end = slot;
  for (const value of MISSED) end = (await client.propose(stage.log, value)).slot;
  await stage.applied(end, [on]);
  await stage.settle();
  const since = stage.events.slice(before);
  stage.claim(
    {
      en: `${on} has them: a learner that is away delays nobody.`,
      zh: `${on} 得到了它们：缺席的学习者不会耽误任何人。`,
    },
    isEqual(await stage.values(on), ['one', ...MISSED]),
  );
  stage.claim({ en: `${late} knows none of them.`, zh: `${late} 一个也不知道。` }, stoodStill(since, late));
  stage.claim(
    {
      en: 'It still answers readers with what it has: old, but in order.',
      zh: '它仍然用已有的内容回答读者：是旧的，但顺序没错。',
    },
    isEqual(await stage.values(late), ['one']),
  );

  await stage.scene(
    {
      en: `${late} is let back in. It hears about a slot, notices the gap before it, and asks for what it missed.`,
      zh: `${late} 重新连上。它听说了某个槽位，发现前面有空缺，于是索要错过的内容。`,
    },
    {
      sentence: 'The learner is back, gets the votes that it missed, and applies the slots in order.',
      shows: ['gap', 'votes', 'learned', 'applied'],
    },
  );
  const healed = stage.events.length;
  await stage.heal();
  await stage.applied(end, [late]);
  stage.claim(
    { en: `It has everything up to slot ${end}.`, zh: `直到槽位 ${end} 的内容它都有了。` },
    caughtUp(stage.events.slice(healed), late),
  );
  stage.claim(
    {
      en: 'Values may be learned in any order, but are applied slot by slot.',
      zh: '值可以按任意顺序获知，但总是一个槽位接一个槽位地应用。',
    },
    appliedInOrder(stage.events, late, end + 1),
  );
  stage.claim(
    { en: 'Both learners hold the same.', zh: '两个学习者的内容相同。' },
    isEqual(await stage.values(late), await stage.values(on)),
  );
}

/** What the late learner asked for, and from whom it got votes. */
function caughtUp(events: Events, by: string): Verdict {
  const from = those(events, 'received', { by, message: 'votes' }).map(({ peer }) => memberShort(peer));
  const [gap] = those(events, 'gap', { by });
  const asked =
    gap === undefined
      ? 'it was told without asking'
      : `it missed ${slotsText(gap.first, gap.count)} and asked ${gap.word}`;
  return verdict(from.length > 0, `${asked}; votes came from ${named(new Set(from))}`);
}
