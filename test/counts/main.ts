/**
 * Prints the counts of one cluster as JSON. The arguments are the number of acceptors, the number of learners, and
 * optionally `planted`, which injects the slowdowns of `planted.ts`.
 */
import { registerHooks } from 'node:module';
import { replaceNetwork } from './network.ts';
import { load } from './planted.ts';
import { becomeVirtual, drive } from './time.ts';
import { countWork } from './work.ts';

const [acceptors, learners, planted] = process.argv.slice(2);
if (planted === 'planted') registerHooks({ load });
const takeWork = await countWork();
becomeVirtual();
replaceNetwork();
// Effectively disable the proposers' probes. They run at random times, and would distort whichever scene they fell
// into.
Object.assign((await import('#shared/paxos/proposer/context.ts')).PROPOSER_DEFAULTS, { probeMs: 3_600_000 });
const { countAll } = await import('./scenes.ts');
const counted = await drive(countAll({ acceptors: Number(acceptors), learners: Number(learners) }, takeWork));
process.stdout.write(`${JSON.stringify(counted)}\n`);
