/** Runs all members of one machine in one process: `synod node --help`. */
import { configure, runRoles } from '#shared/host/main.ts';
import { defaultMemoryBytes } from '#shared/process/heap.ts';
import { nodeSettings } from './config.ts';
import { loadMembers } from './members.ts';
import { withShares } from './shares.ts';

const SUMMARY =
  'Runs an acceptor, a proposer and a learner, or some of them, in one process. Each has the settings, certificate, ports and data that it has as a process of its own.';

runRoles(() => {
  const { config } = configure(nodeSettings, 'synod node', SUMMARY);
  return withShares(loadMembers(config, process.env), config.memory ?? defaultMemoryBytes());
});
