/** The members of a node, each with the configuration that it would have as a process in its own directory. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import { decodeFile } from '../../shared/base/text.ts';
import type { ConfiguredRole, RoleProgram } from '../../shared/host/main.ts';
import { adviceOnEtcdSetting } from '../../shared/process/config/etcd-settings.ts';
import { ConfigError, envOf, loadConfig } from '../../shared/process/config/load.ts';
import type { LoadOptions } from '../../shared/process/config/load.ts';
import { acceptorProgram } from '../acceptor/grpc/program.ts';
import { learnerProgram } from '../learner/grpc/program.ts';
import { proposerProgram } from '../proposer/grpc/program.ts';
import { nodeSettings } from './config.ts';
import type { MemberFolder, NodeConfig } from './config.ts';

type Variables = LoadOptions['env'];

/** In the order of a stop: the proposer hands its logs over, and the learner answers, while the acceptor still votes. */
const PROGRAMS: readonly RoleProgram[] = [proposerProgram, learnerProgram, acceptorProgram];

/** These mean something else to a member. */
const OF_THE_NODE = ['config', ...Object.keys(nodeSettings.shape)].map(envOf);

/** `env` has settings for all members, where their files have none. Throws INVALID_ARGUMENT with the faults of all. */
export function membersOf({ members, data }: NodeConfig, env: Variables): ConfiguredRole[] {
  const shared = Object.fromEntries(Object.entries(env).filter(([name]) => !OF_THE_NODE.includes(name)));
  const faults: string[] = [];
  const configured = PROGRAMS.flatMap((program) => {
    const folder = members.find(({ role }) => role === program.role);
    if (folder === undefined) return [];
    try {
      const hasData = data !== undefined && 'data' in program.settings.shape;
      return configuredIn(folder, program, { ...shared, ...(hasData && { SYNOD_DATA: resolve(data, folder.name) }) });
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      faults.push(
        ...(error instanceof ConfigError ? error.faults : [error.message]).map((why) => `${folder.name}: ${why}`),
      );
      return [];
    }
  });
  if (faults.length > 0) throw new SynodError('INVALID_ARGUMENT', `Cannot start:\n  ${faults.join('\n  ')}`);
  return configured;
}

function configuredIn({ name, path }: MemberFolder, program: RoleProgram, presets: Variables): ConfiguredRole {
  const own = {
    ...variablesIn(join(path, 'member.env')),
    ...(existsSync(`${path}.env`) && variablesIn(`${path}.env`)),
  };
  const options = { name, summary: program.summary, argv: [], env: { ...presets, ...own }, folder: path };
  // Without arguments, nobody asks for help.
  const loaded = loadConfig(program.settings, options) as Omit<ConfiguredRole, 'program'>;
  const unused = Object.keys(own)
    .filter((variable) => !variable.startsWith('SYNOD_') && adviceOnEtcdSetting(variable) === undefined)
    .map((variable) => `the variable ${variable} in the files of ${name} is not used: set it for the whole process`);
  return { ...loaded, warnings: [...loaded.warnings, ...unused], program: named(program, name) };
}

function variablesIn(file: string): Variables {
  try {
    return parseEnv(decodeFile(readFileSync(file)));
  } catch (error) {
    throw new SynodError('INVALID_ARGUMENT', `${file} cannot be read: ${messageOf(error)}`);
  }
}

/** The last words of the process say which member has ended it. */
function named(program: RoleProgram, name: string): RoleProgram {
  return {
    ...program,
    start: (config, ports) =>
      program
        .start(config, {
          ...ports,
          onFatal: (reason, error) => ports.onFatal(`${name}: ${reason}`, error),
          onRefused: (reason) => ports.onRefused(`${name}: ${reason}`),
        })
        .catch((error: unknown) => {
          if (!(error instanceof SynodError)) throw error;
          throw new SynodError(error.code, `${name}: ${error.message}`, error.outcome, error);
        }),
  };
}
