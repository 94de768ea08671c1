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
  stage.title({
    en: 'Partitions: a majority goes on; anything less waits',
    zh: '分区：多数派继续工作，不够多数派就等待',
  });
  await stage.scene(
    {
      en: `One value with all acceptors. Then ${named(minority)} cannot reach anybody, and another value is proposed. (A client also opens a session, which takes slot 0.)`,
      zh: `先在所有接受者都在时提议一个值。然后让 ${minority.join('、')} 联系不上任何人，再提议一个值。（客户端还会打开一个会话，占用槽位 0。）`,
    },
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
    {
      en: `Slot ${slot} is chosen all the same: a majority was there. The client noticed nothing.`,
      zh: `槽位 ${slot} 照样被选定：多数派还在。客户端毫无察觉。`,
    },
    isChosen(stage.events, slot, ballot as Ballot, quorum, minority),
  );

  const another = acceptors[quorum - 1] ?? '';
  await stage.scene(
    {
      en: `Now ${another} is cut off as well, and no majority is left. Two clients propose: one gives up after ${HASTY_MS / 1_000} s, the other keeps trying under the same id.`,
      zh: `现在 ${another} 也被切断，多数派不复存在。两个客户端提议：一个在 ${HASTY_MS / 1_000} 秒后放弃，另一个用同一个 id 不断重试。`,
    },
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
  stage.claim(
    { en: 'Nothing is chosen. Paxos can only wait here.', zh: '什么都没有被选定。这时 Paxos 只能等待。' },
    nothingChosen(stage.events.slice(before), stage.quorum),
  );
  stage.say(
    error.outcome === 'none'
      ? {
          en: 'The hasty client is told that its value has no effect and never will: outcome none.',
          zh: '心急的客户端被告知，它的值没有生效，也永远不会生效：结果为 none。',
        }
      : {
          en: 'The hasty client is told that its value may still be chosen: outcome unknown.',
          zh: '心急的客户端被告知，它的值仍可能被选定：结果为 unknown。',
        },
  );

  await stage.scene(
    { en: 'The acceptors are let back in.', zh: '接受者重新连上。' },
    {
      sentence: 'The acceptors are back, and the value that waited is chosen.',
      shows: ['prepare', 'promise', 'leader', 'accept', 'voted', 'chosen'],
    },
  );
  await stage.heal();
  const done = await patient;
  await stage.applied(done.slot);
  const found = await stage.values();
  const sent = those(stage.events.slice(before), 'proposed').length;
  stage.claim(
    {
      en: `The patient client has its answer: slot ${done.slot}. However often its value was sent, it took effect once.`,
      zh: `耐心的客户端得到了回答：槽位 ${done.slot}。不管它的值发送了多少次，都只生效一次。`,
    },
    verdict(
      found.filter((value) => value === PATIENT).length === 1,
      `proposers took the two values ${sent} times; this one took effect once`,
    ),
  );
  stage.claim(
    { en: 'Nothing was lost.', zh: '什么都没有丢。' },
    isEqual(found.slice(0, 2), ['with all', 'with a majority']),
  );
  const isLate = found.includes(HASTY);
  stage.claim(
    isLate
      ? {
          en: 'The hasty value was chosen after all, as "unknown" had warned.',
          zh: '心急的那个值最终还是被选定了，正如“unknown”所提醒的。',
        }
      : { en: 'The hasty value is not in the log.', zh: '心急的那个值不在日志里。' },
    verdict(error.outcome === 'unknown' || !isLate, `outcome ${error.outcome}; in the log: ${isLate ? 'yes' : 'no'}`),
  );
}
