/** What a process needs to run the proposer, alone or in `synod node`. */
import type { RoleProgram } from '#shared/host/main.ts';
import { proposerSettings } from '../config.ts';
import { startProposer } from './start.ts';

export const proposerProgram: RoleProgram<typeof proposerSettings> = {
  role: 'proposer',
  summary: 'Takes proposals for any log, leads logs, and forwards proposals to the leader of their log.',
  settings: proposerSettings,
  start: startProposer,
};
