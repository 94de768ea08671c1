/** The demo of learning: each learner counts votes on its own, and one falls behind and catches up. */
import { memberShort } from '#shared/client/trace.ts';
import { slotsText } from '../trace/words.ts';
import { appliedInOrder, counted, isEqual, listNames, stoodStill, findEvents, verdict } from './claims.ts';
import type { Events, Verdict } from './claims.ts';
import type { Stage } from './stage.ts';
import { text } from '../language.ts';

const MISSED = ['two', 'three', 'four'];

export async function learner(stage: Stage): Promise<void> {
  const [on = '', late = ''] = stage.learners;
  const client = stage.client();
  stage.title(text('Learning: nobody announces a decision; every learner counts votes'));
  await stage.scene(
    text(
      'One value for a new log. Acceptors tell the learners about each vote. (A client also opens a session, which takes slot 0.)',
    ),
    {
      sentence: 'Acceptors report their votes, and each learner counts a majority by itself.',
      shows: ['voted', 'votes', 'learned', 'applied'],
      skipsSession: true,
    },
  );
  const { slot } = await client.propose(stage.log, 'one');
  await stage.applied(slot);
  for (const each of [on, late])
    stage.claim(text('{each} itself counted a majority.', { each }), counted(stage.events, each, slot, stage.quorum));

  await stage.scene(
    text('{late} is cut off from the acceptors and the other learners, and three more values are proposed.', { late }),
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
    text('{on} has them: a learner that is away delays nobody.', { on }),
    isEqual(await stage.values(on), ['one', ...MISSED]),
  );
  stage.claim(text('{late} knows none of them.', { late }), stoodStill(since, late));
  stage.claim(
    text('It still answers readers with what it has: old, but in order.'),
    isEqual(await stage.values(late), ['one']),
  );

  await stage.scene(
    text('{late} is let back in. It hears about a slot, notices the gap before it, and asks for what it missed.', {
      late,
    }),
    {
      sentence: 'The learner is back, gets the votes that it missed, and applies the slots in order.',
      shows: ['gap', 'votes', 'learned', 'applied'],
    },
  );
  const healed = stage.events.length;
  await stage.heal();
  await stage.applied(end, [late]);
  stage.claim(text('It has everything up to slot {end}.', { end }), caughtUp(stage.events.slice(healed), late));
  stage.claim(
    text('Values may be learned in any order, but are applied slot by slot.'),
    appliedInOrder(stage.events, late, end + 1),
  );
  stage.claim(text('Both learners hold the same.'), isEqual(await stage.values(late), await stage.values(on)));
}

/** Checks that the lagging learner received votes, and reports what it asked for and who sent them. */
function caughtUp(events: Events, by: string): Verdict {
  const from = findEvents(events, 'received', { by, message: 'votes' }).map(({ peer }) => memberShort(peer));
  const [gap] = findEvents(events, 'gap', { by });
  const asked =
    gap === undefined
      ? 'it was told without asking'
      : `it missed ${slotsText(gap.first, gap.count)} and asked ${gap.word}`;
  return verdict(from.length > 0, `${asked}; votes came from ${listNames(new Set(from))}`);
}
