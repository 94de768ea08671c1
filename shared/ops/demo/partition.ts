/**
 * The demo of partitions: the cluster keeps working without a minority. Without a majority, nothing is chosen and
 * nothing is lost.
 */
import { ClientError } from '#shared/client/index.ts';
import type { Ballot } from '#shared/client/index.ts';
import { isChosen, isEqual, listNames, nothingChosen, findEvents, verdict } from './claims.ts';
import { DemoError } from './stage.ts';
import type { Stage } from './stage.ts';
import { listText, text } from '../language.ts';

const PATIENT = 'patient';
const HASTY = 'hasty';
/** The timeout of the client that gives up. */
const HASTY_MS = 1_500;

export async function partition(stage: Stage): Promise<void> {
  const { acceptors, quorum } = stage;
  const minority = acceptors.slice(quorum);
  const client = stage.client();
  stage.title(text('Partitions: a majority goes on; anything less waits'));
  await stage.scene(
    text(
      'One value with all acceptors. Then {minority} cannot reach anybody, and another value is proposed. (A client also opens a session, which takes slot 0.)',
      { minority: listNames(minority), minorityList: listText(minority) },
    ),
    {
      sentence: `Values are chosen with all acceptors, and also without ${listNames(minority)}: a majority is enough.`,
      shows: ['accept', 'voted', 'chosen'],
      skipsSession: true,
    },
  );
  await client.propose(stage.log, 'with all');
  await stage.isolate(minority);
  const { slot, ballot } = await client.propose(stage.log, 'with a majority');
  await stage.applied(slot);
  stage.claim(
    text('Slot {slot} is chosen all the same: a majority was there. The client noticed nothing.', { slot }),
    isChosen(stage.events, slot, ballot as Ballot, quorum, minority),
  );

  const another = acceptors[quorum - 1] ?? '';
  await stage.scene(
    text(
      'Now {another} is cut off as well, and no majority is left. Two clients propose: one gives up after {seconds} s, the other keeps trying under the same id.',
      { another, seconds: HASTY_MS / 1_000 },
    ),
    {
      sentence: `With ${another} cut off as well, no majority is left, and nothing is chosen.`,
      shows: ['accept', 'voted', 'leader'],
    },
  );
  await stage.isolate([another]);
  // Wait for pending trace events, so that an earlier decision is not mistaken for one made after the cut.
  await stage.settle();
  const before = stage.events.length;
  const patient = client.propose(stage.log, PATIENT);
  patient.catch(() => undefined);
  const error: unknown = await client.propose(stage.log, HASTY, { timeoutMs: HASTY_MS }).catch((why: unknown) => why);
  if (!(error instanceof ClientError)) throw new DemoError('a value was chosen without a majority');
  await stage.settle();
  stage.claim(
    text('Nothing is chosen. Paxos can only wait here.'),
    nothingChosen(stage.events.slice(before), stage.quorum),
  );
  stage.say(
    error.outcome === 'none'
      ? text('The hasty client is told that its value has no effect and never will: outcome none.')
      : text('The hasty client is told that its value may still be chosen: outcome unknown.'),
  );

  await stage.scene(text('The acceptors are let back in.'), {
    sentence: 'The acceptors are back, and the value that waited is chosen.',
    shows: ['prepare', 'promise', 'leader', 'accept', 'voted', 'chosen'],
  });
  await stage.heal();
  const done = await patient;
  await stage.applied(done.slot);
  const found = await stage.values();
  const sent = findEvents(stage.events.slice(before), 'proposed').length;
  stage.claim(
    text('The patient client has its answer: slot {slot}. However often its value was sent, it took effect once.', {
      slot: done.slot,
    }),
    verdict(
      found.filter((value) => value === PATIENT).length === 1,
      `proposers took the two values ${sent} times; this one took effect once`,
    ),
  );
  stage.claim(text('Nothing was lost.'), isEqual(found.slice(0, 2), ['with all', 'with a majority']));
  const isLate = found.includes(HASTY);
  stage.claim(
    isLate
      ? text('The hasty value was chosen after all, as "unknown" had warned.')
      : text('The hasty value is not in the log.'),
    verdict(error.outcome === 'unknown' || !isLate, `outcome ${error.outcome}; in the log: ${isLate ? 'yes' : 'no'}`),
  );
}
