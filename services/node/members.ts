/** Loads the settings of each member of a node, exactly as if it ran as its own process in its directory. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import type { ConfiguredRole, RoleProgram } from '#shared/host/main.ts';
import { adviceOnEtcdSetting } from '#shared/process/config/etcd-settings.ts';
import { ConfigError, envOf, loadConfig } from '#shared/process/config/load.ts';
import type { LoadOptions } from '#shared/process/config/load.ts';
import { acceptorProgram } from '../acceptor/grpc/program.ts';
import { learnerProgram } from '../learner/grpc/program.ts';
import { proposerProgram } from '../proposer/grpc/program.ts';
import { nodeSettings } from './config.ts';
import type { MemberDirectory, NodeConfig } from './config.ts';

type Variables = LoadOptions['env'];

/**
 * The roles in shutdown order. The acceptor is last, because the proposer needs its votes to hand over its logs, and
 * the learner to finish its requests.
 */
const PROGRAMS: readonly RoleProgram[] = [proposerProgram, learnerProgram, acceptorProgram];

/**
 * The environment variables of the node's own settings. They are not passed on, because a member would read them as its
 * own.
 */
const OF_THE_NODE = ['config', ...Object.keys(nodeSettings.shape)].map(envOf);

/**
 * Loads the settings of all members. `env` supplies defaults, which each member's files override. Throws one
 * INVALID_ARGUMENT that lists the errors of all members.
 */
export function loadMembers({ members, data }: NodeConfig, env: Variables): ConfiguredRole[] {
  const shared = Object.fromEntries(Object.entries(env).filter(([name]) => !OF_THE_NODE.includes(name)));
  const faults: string[] = [];
  const configured = PROGRAMS.flatMap((program) => {
    const directory = members.find(({ role }) => role === program.role);
    if (directory === undefined) return [];
    try {
      const hasData = data !== undefined && 'data' in program.settings.shape;
      return configuredIn(directory, program, {
        ...shared,
        ...(hasData && { SYNOD_DATA: resolve(data, directory.name) }),
      });
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      faults.push(
        ...(error instanceof ConfigError ? error.faults : [error.message]).map((why) => `${directory.name}: ${why}`),
      );
      return [];
    }
  });
  if (faults.length > 0) throw new SynodError('INVALID_ARGUMENT', `Cannot start:\n  ${faults.join('\n  ')}`);
  return configured;
}

function configuredIn({ name, path }: MemberDirectory, program: RoleProgram, presets: Variables): ConfiguredRole {
  const own = {
    ...variablesIn(join(path, 'member.env')),
    ...(existsSync(`${path}.env`) && variablesIn(`${path}.env`)),
  };
  const options: LoadOptions = {
    name,
    summary: program.summary,
    argv: [],
    env: { ...presets, ...own },
    directory: path,
  };
  // The cast is safe: with an empty `argv`, `loadConfig` never returns help text.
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

/** Prefixes a role's fatal errors with the member's name, to show which member ended the process. */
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
