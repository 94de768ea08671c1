/** The learner as a program: `synod learner --help`. */
import { runRole } from '#shared/host/main.ts';
import { learnerProgram } from './grpc/program.ts';

runRole(learnerProgram);
