/** The acceptor as a program: `synod acceptor --help`. */
import { runRole } from '#shared/host/main.ts';
import { acceptorProgram } from './grpc/program.ts';

runRole(acceptorProgram);
