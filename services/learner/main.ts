/** The learner as a program: `node dist/services/learner/main.js --help`. */
import { runRole } from '../../shared/host/main.ts';
import { learnerProgram } from './grpc/program.ts';

runRole(learnerProgram);
