/** Without a minority, work continues. Without a majority, nothing is chosen, and nothing is lost. */
import { ClientError } from '../../client/index.ts';
import type { Ballot } from '../../client/index.ts';
import { isChosen, isEqual, named, nothingChosen, those, verdict } from './claims.ts';
import { DemoError } from './stage.ts';
import type { Stage } from './stage.ts';

const PATIENT = 'patient';
const HASTY = 'hasty';
/** How long the hasty client waits. */
const HASTY_MS = 1_500;

export async function partition(stage: Stage): Promise<void> {
  const { acceptors, quorum } = stage;
  const minority = acceptors.slice(quorum);
  const client = stage.client();
  stage.title('Partitions: a majority goes on; anything less waits');
  await stage.scene(
    `One value with all acceptors. Then ${named(minority)} cannot reach anybody, and another value is proposed. (A client also opens a session, which takes slot 0.)`,
    {
      sentence: `Values are chosen with all acceptors, and also without ${named(minority)}: a majority is enough.`,
      shows: ['accept', 'voted', 'chosen'],
      skipsSession: true,
    },
  );
  await client.propose(stage.log, 'with all');
  await stage.isolate(minority);
  const { slot, ballot } = await client.propose(stage.log, 'with a majority');
  await stage.applied(slot);
  stage.claim(
    `Slot ${String(slot)} is chosen all the same: a majority was there. The client noticed nothing.`,
    isChosen(stage.events, slot, ballot as Ballot, quorum, minority),
  );

  const another = acceptors[quorum - 1] ?? '';
  await stage.scene(
    `Now ${another} is cut off as well, and no majority is left. Two clients propose: one gives up after ${String(HASTY_MS / 1_000)} s, the other keeps trying under the same id.`,
    {
      sentence: `With ${another} cut off as well, no majority is left, and nothing is chosen.`,
      shows: ['accept', 'voted', 'leader'],
    },
  );
  await stage.isolate([another]);
  // What was chosen before must not be reported after it.
  await stage.settle();
  const before = stage.events.length;
  const patient = client.propose(stage.log, PATIENT);
  patient.catch(() => undefined);
  const error: unknown = await client.propose(stage.log, HASTY, { timeoutMs: HASTY_MS }).catch((why: unknown) => why);
  if (!(error instanceof ClientError)) throw new DemoError('a value was chosen without a majority');
  await stage.settle();
  stage.claim('Nothing is chosen. Paxos can only wait here.', nothingChosen(stage.events.slice(before), stage.quorum));
  stage.say(
    error.outcome === 'none'
      ? 'The hasty client is told that its value has no effect and never will: outcome none.'
      : 'The hasty client is told that its value may still be chosen: outcome unknown.',
  );

  await stage.scene('The acceptors are let back in.', {
    sentence: 'The acceptors are back, and the value that waited is chosen.',
    shows: ['prepare', 'promise', 'leader', 'accept', 'voted', 'chosen'],
  });
  await stage.heal();
  const done = await patient;
  await stage.applied(done.slot);
  const found = await stage.values();
  const sent = those(stage.events.slice(before), 'proposed').length;
  stage.claim(
    `The patient client has its answer: slot ${String(done.slot)}. However often its value was sent, it took effect once.`,
    verdict(
      found.filter((value) => value === PATIENT).length === 1,
      `proposers took the two values ${String(sent)} times; this one took effect once`,
    ),
  );
  stage.claim('Nothing was lost.', isEqual(found.slice(0, 2), ['with all', 'with a majority']));
  const isLate = found.includes(HASTY);
  stage.claim(
    isLate ? 'The hasty value was chosen after all, as "unknown" had warned.' : 'The hasty value is not in the log.',
    verdict(error.outcome === 'unknown' || !isLate, `outcome ${error.outcome}; in the log: ${isLate ? 'yes' : 'no'}`),
  );
}
