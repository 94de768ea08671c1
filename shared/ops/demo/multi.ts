/** The demo of Multi-Paxos: a leader runs phase 1 once, and after its loss a new leader finishes its half-done slot. */
import type { Ballot, SynodClient } from '#shared/client/index.ts';
import { shortBallot } from '../trace/words.ts';
import {
  foundVote,
  isChosen,
  isEqual,
  isHigher,
  isPromised,
  listNames,
  sentOnly,
  findEvents,
  valueText,
  verdict,
  votedAlone,
  withoutPrepare,
} from './claims.ts';
import type { Events } from './claims.ts';
import { TooLateError } from './stage.ts';
import type { Stage } from './stage.ts';
import { listText, text } from '../language.ts';

const MORE = ['two', 'three', 'four'];
const HALF = 'half-done';
/** If the vote has not appeared after this time, the Accept was never sent. */
const VOTE_MS = 10_000;

export async function multi(stage: Stage): Promise<void> {
  const client = stage.client();
  stage.title(text('A log: one leader, one phase 1, many values'));
  await stage.scene(
    text(
      'The first value of a new log. Nobody leads it, so a proposer runs phase 1, for all slots at once, and becomes the leader. (A client also opens a session, which takes slot 0.)',
    ),
    {
      sentence: 'A proposer runs phase 1 once, for all slots, and becomes the leader.',
      shows: ['prepare', 'promise', 'accept', 'voted', 'chosen'],
      skipsSession: true,
    },
  );
  await client.propose(stage.log, 'one');
  const { ballot } = await stage.until('a proposer leads', (events) =>
    findEvents(events, 'leader').findLast(({ word }) => word === 'taken'),
  );
  const leader = `p${ballot.proposer}`;
  stage.claim(
    text('{leader} leads with ballot {ballot}: a majority promised it.', { leader, ballot: shortBallot(ballot) }),
    isPromised(stage.events, ballot, stage.quorum),
  );

  await stage.scene(
    text('Three more values. The promises hold for all later slots, so each value only takes phase 2.'),
    {
      sentence: 'From then on, each value takes only phase 2.',
      shows: ['accept', 'chosen'],
    },
  );
  const before = stage.events.length;
  let slot = 0;
  for (const value of MORE) ({ slot } = await client.propose(stage.log, value));
  await stage.applied(slot);
  stage.claim(text('Phase 1 was not repeated.'), withoutPrepare(stage.events.slice(before)));
  await takenOver(stage, client, leader, ballot);
}

async function takenOver(stage: Stage, client: SynodClient, leader: string, ballot: Ballot): Promise<void> {
  const { acceptors, quorum } = stage;
  const [a1 = ''] = acceptors;
  const others = stage.proposers.filter((each) => each !== leader);
  await stage.scene(
    text(
      '{leader} is cut off from all acceptors except {a1}, and a client gives it one more value, "{half}". ({others} cannot reach any acceptor for now, so that nobody continues before we have looked.)',
      { leader, a1, half: HALF, others: listNames(others), othersList: listText(others) },
    ),
    {
      sentence: `The next value reaches only ${a1}, and then the leader is lost.`,
      shows: ['accept', 'voted'],
    },
  );
  await stage.cut([leader], acceptors.slice(1));
  const cutIds = await stage.cut(others, acceptors);
  const answer = client.propose(stage.log, HALF);
  answer.catch(() => undefined);
  const slot = await stage.maybe((events) => halfDone(events, a1, leader), VOTE_MS);
  if (slot === undefined) throw new TooLateError('the leader stepped down before it had sent the value');
  const how = await stage.remove(leader);
  await stage.settle();
  stage.claim(
    text('Slot {slot} is half done: {a1} voted, no majority did, and the leader {how}.', { slot, a1, how }),
    votedAlone(stage.events, slot, ballot, a1),
  );

  const away = acceptors.slice(quorum);
  await stage.scene(
    text(
      'The client has no answer, so it retries at {others}, under the same id. There, phase 1 has to run again. ({away} cannot be reached, so {a1} is part of every majority.)',
      { others: listNames(others), away: listNames(away), a1, othersList: listText(others), awayList: listText(away) },
    ),
    {
      sentence: 'The new leader finds that vote in phase 1, and finishes the slot with the same value.',
      shows: ['prepare', 'promise', 'accept', 'voted', 'chosen'],
      until: 'chosen',
    },
  );
  await stage.cut(others, away);
  await stage.heal(cutIds);
  const done = await answer;
  await stage.applied(slot);
  const [learned] = findEvents(stage.events, 'learned', { slot });
  const second = learned?.ballot ?? ballot;
  const next = `p${second.proposer}`;
  stage.claim(text('{next} ran phase 1 with a higher ballot.', { next }), isHigher(second, ballot));
  stage.claim(
    text('A promise reported the vote in slot {slot}, so "{half}" may have been chosen there.', { slot, half: HALF }),
    foundVote(stage.events, next, second, { slot, earlier: ballot, value: HALF }),
  );
  stage.claim(
    text('So it first finishes what the old leader began: the same value in the same slot.'),
    sentOnly(stage.events, next, slot, HALF, second),
  );
  stage.claim(text('A majority voted for it: now it is chosen.'), isChosen(stage.events, slot, second, quorum));
  stage.claim(
    text('The client hears of the slot in which its first attempt was half done.'),
    verdict(done.slot === slot, `the answer: slot ${done.slot}`),
  );
  await stage.heal();
  stage.claim(
    text('The log has every value once, in the order in which they came.'),
    isEqual(await stage.values(), ['one', ...MORE, HALF]),
  );
}

/** Returns the slot in which the leader sent the value `HALF`, once the acceptor `by` has voted there. */
function halfDone(events: Events, by: string, leader: string): number | undefined {
  const sent = findEvents(events, 'sent', { by: leader, message: 'accept' });
  const slot = sent.find(({ value }) => valueText(value) === HALF)?.first;
  return slot !== undefined && findEvents(events, 'voted', { by, slot }).length > 0 ? slot : undefined;
}
