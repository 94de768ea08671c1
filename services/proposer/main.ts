/** The proposer as a program: `synod proposer --help`. */
import { runRole } from '#shared/host/main.ts';
import { proposerProgram } from './grpc/program.ts';

runRole(proposerProgram);
