/** The acceptor as a program: `node dist/services/acceptor/main.js --help`. */
import { runRole } from '../../shared/host/main.ts';
import { acceptorProgram } from './grpc/program.ts';

runRole(acceptorProgram);
