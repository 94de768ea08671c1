/** Declares `synodctl cluster restore`. Its code is in `restore/run.ts`, which is loaded on demand because LMDB is slow to load. */
import { command, group } from '../declare.ts';
import { RESTORE_SYNTAX } from '../restore/flags.ts';

export const clusterCommands = group('cluster', 'Rebuild a cluster that has lost its acceptors.', [
  command({
    name: 'restore',
    summary: "Create a new cluster from a stopped learner's data directory, if the acceptors are lost.",
    examples: [
      'synodctl cluster restore data/learner-1 --dry-run',
      'synodctl cluster restore data/learner-1 --into data-new --cluster new',
      'synodctl cluster restore data/learner-1,data/learner-4 --dry-run   # one of each group',
    ],
    takes: RESTORE_SYNTAX,
    async run([directories], flags, output) {
      const { restoreCluster } = await import('../restore/run.ts');
      return restoreCluster(directories, flags, output);
    },
  }),
]);
