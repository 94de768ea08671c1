/** What a process needs to run the learner, alone or in `synod node`. */
import type { RoleProgram } from '#shared/host/main.ts';
import { learnerSettings } from '../config.ts';
import { startLearner } from './start.ts';

export const learnerProgram: RoleProgram<typeof learnerSettings> = {
  role: 'learner',
  summary: 'Learns chosen values, applies them in order, and answers reads and subscriptions.',
  settings: learnerSettings,
  start: startLearner,
};
