/** The proposer as a program: `node dist/services/proposer/main.js --help`. */
import { runRole } from '../../shared/host/main.ts';
import { proposerProgram } from './grpc/program.ts';

runRole(proposerProgram);
