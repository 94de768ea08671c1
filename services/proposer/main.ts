/** The proposer as a program: `node dist/services/proposer/main.js --help`. */
import { runRole } from '../../shared/host/main.ts';
import { proposerSettings } from './config.ts';
import { startProposer } from './grpc/start.ts';

runRole({
  role: 'proposer',
  summary: 'Takes proposals for any log, leads logs, and forwards proposals to the leader of their log.',
  settings: proposerSettings,
  start: startProposer,
});
