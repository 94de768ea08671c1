/** The learner as a program: `node dist/services/learner/main.js --help`. */
import { runRole } from '../../shared/host/main.ts';
import { learnerSettings } from './config.ts';
import { startLearner } from './grpc/start.ts';

runRole({
  role: 'learner',
  summary: 'Learns chosen values, applies them in order, and answers reads and subscriptions.',
  settings: learnerSettings,
  start: startLearner,
});
