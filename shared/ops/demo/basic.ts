/**
 * The demo of single-decree Paxos: two proposers want different values, and the second must adopt the first one's
 * value.
 */
import type { Ballot, Decided } from '#shared/client/index.ts';
import { shortBallot } from '../trace/words.ts';
import {
  foundVote,
  isChosen,
  isEqual,
  isHigher,
  isPromised,
  listNames,
  promisers,
  sentOnly,
  findEvents,
  verdict,
  votedAlone,
} from './claims.ts';
import type { Verdict } from './claims.ts';
import { TooLateError } from './stage.ts';
import type { Stage } from './stage.ts';
import { listText, text } from '../language.ts';

/**
 * The delay of the promise that completes the first quorum. It is under one second, after which the proposer would
 * start over.
 */
const HOLD_MS = 800;
/** If the vote has not appeared after this time, the Accept was never sent. */
const VOTE_MS = 3_000;

const FIRST = 'node-1';
const SECOND = 'node-2';

export async function basic(stage: Stage): Promise<void> {
  const { acceptors, quorum } = stage;
  const [p1 = '', p2 = ''] = stage.proposers;
  // Cutting these off leaves exactly a quorum, so the delayed promise determines when phase 2 begins.
  const away = acceptors.slice(quorum - 1, -1);
  const [held = ''] = acceptors;
  stage.title(text('A duel: {p1} wants {first}, {p2} wants {second}', { p1, first: FIRST, p2, second: SECOND }));
  await stage.scene(
    text(
      'Phase 1 of {p1}, which cannot reach {away}. The promise of {held} is delayed, so that we can step in between the phases.',
      { p1, away: listNames(away), held, awayList: listText(away) },
    ),
    {
      sentence: `${p1} gets a majority of promises, but its value ${FIRST} reaches only one acceptor.`,
      shows: ['prepare', 'promise', 'accept', 'voted'],
    },
  );
  await stage.cut([p1], away);
  await stage.delay(HOLD_MS, [held], [p1]);
  const answer = stage.client(p1).decide(stage.log, FIRST);
  // Avoid an unhandled rejection if the call fails while another step is awaited.
  answer.catch(() => undefined);
  const first = await halfDone(stage, p1);
  await overtaken(stage, p2, first);

  await stage.scene(
    text('{p1} is let back in. Its client is still waiting, so it tries again, at a higher ballot.', { p1 }),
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
    text('Client 1 hears that {first} was chosen: its own value.', { first: FIRST }),
    isAnswer(decided, FIRST, true),
  );
  stage.claim(text('That is what every reader finds in slot 0 from now on.'), isEqual(await stage.values(), [FIRST]));
}

/** Lets the first proposer get its promises but only one vote. Returns the ballot of that vote. */
async function halfDone(stage: Stage, p1: string): Promise<Ballot> {
  const { acceptors, quorum } = stage;
  const last = acceptors.at(-1) ?? '';
  const isOwn = ({ proposer }: Ballot): boolean => `p${proposer}` === p1;
  await stage.until('a quorum promises the first ballot', (events) =>
    findEvents(events, 'promised').some(({ ballot }) => isOwn(ballot) && promisers(events, ballot).size >= quorum),
  );
  await stage.cut([p1], acceptors.slice(0, -1), 'one');
  const vote = await stage.maybe(
    (events) => findEvents(events, 'voted', { by: last }).find(({ ballot }) => isOwn(ballot)),
    VOTE_MS,
  );
  await stage.cut([p1], [last]);
  await stage.settle();
  if (vote === undefined || !votedAlone(stage.events, 0, vote.ballot, last).holds)
    throw new TooLateError(`${p1} was not cut off between its two phases`);
  const { ballot } = vote;
  stage.claim(
    text('A majority promised ballot {ballot}. Nobody reported a vote, so {p1} was free to send its own value.', {
      ballot: shortBallot(ballot),
      p1,
    }),
    isPromised(stage.events, ballot, quorum),
  );
  stage.claim(
    text('Its Accept({ballot}, {first}) reached only {last}. Then {p1} was cut off from all acceptors.', {
      ballot: shortBallot(ballot),
      first: FIRST,
      last,
      p1,
    }),
    votedAlone(stage.events, 0, ballot, last),
  );
  stage.say(text('One vote is no majority: nothing is chosen. But who could know that?'));
  return ballot;
}

/** Lets the second proposer find that vote in phase 1 and complete the decision. */
async function overtaken(stage: Stage, p2: string, first: Ballot): Promise<void> {
  const { acceptors, quorum } = stage;
  const away = acceptors.slice(0, acceptors.length - quorum);
  await stage.scene(
    text('Now {p2} wants {second} in the same slot. It reaches every acceptor except {away}: just a majority.', {
      p2,
      second: SECOND,
      away: listNames(away),
      awayList: listText(away),
    }),
    {
      sentence: `${p2} wants ${SECOND}, but a promise reports the vote for ${FIRST}, so it must propose ${FIRST}.`,
      shows: ['prepare', 'promise', 'accept', 'voted', 'chosen'],
    },
  );
  await stage.cut([p2], away);
  const decided = await stage.client(p2).decide(stage.log, SECOND);
  const { ballot } = await stage.until(
    'the second proposer sees it chosen',
    (events) => findEvents(events, 'chosen')[0],
  );
  await stage.applied(0);
  stage.claim(
    text('The ballot of {p2} is higher, so its promises shut the first one out.', { p2 }),
    isHigher(ballot, first),
  );
  stage.claim(
    text('One promise reported a vote for {first}. It may have been the decisive one: {p2} cannot ask {away}.', {
      first: FIRST,
      p2,
      away: listNames(away),
      awayList: listText(away),
    }),
    foundVote(stage.events, p2, ballot, { slot: 0, earlier: first, value: FIRST }),
  );
  stage.claim(
    text('So it gives up {second} and proposes {first}: the value of the highest ballot that was reported.', {
      second: SECOND,
      first: FIRST,
    }),
    sentOnly(stage.events, p2, 0, FIRST),
  );
  stage.claim(
    text('A majority voted for it: {first} is chosen.', { first: FIRST }),
    isChosen(stage.events, 0, ballot, quorum),
  );
  stage.claim(
    text('Client 2 hears that {first} was chosen, which was not its own value.', { first: FIRST }),
    isAnswer(decided, FIRST, false),
  );
}

function isAnswer({ value, own }: Decided, wanted: string, isOwn: boolean): Verdict {
  const text = Buffer.from(value).toString();
  return verdict(text === wanted && own === isOwn, `the answer: ${text}, own: ${own}`);
}
