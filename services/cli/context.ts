/**
 * The context of a command that calls a cluster: the members' addresses, the credentials, the time limit and the
 * output.
 */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import type { SecretOptions } from '#shared/ops/credential.ts';
import type { RoleName } from '#shared/ops/endpoints.ts';
import { locateCluster } from '#shared/ops/locate.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { EXIT } from './exit.ts';
import type { Io } from './io.ts';
import type { ClusterFlags } from './flags.ts';
import type { Output } from './output.ts';
import { createOutput } from './output.ts';

/** The flags that say how to reach a cluster. */
export type CommonOptions = Omit<ClusterFlags, 'json'> & SecretOptions & { readonly json?: boolean };

export interface Context extends Reach, Output {}

export async function contextOf(options: CommonOptions, io: Io): Promise<Context> {
  const { endpoints, tls } = await locateCluster(options, io, timeoutOf(options));
  return {
    ...createOutput(options, io),
    timeoutMs: timeoutOf(options),
    endpoints,
    tls,
  };
}

/** Returns the time limit of the command in milliseconds. */
export function timeoutOf({ timeout }: Pick<CommonOptions, 'timeout'>): number {
  return timeout ?? DEFAULT_TIMING.callMs;
}

/** Calls `run` with a client that is connected to the given roles, and closes the client afterwards. */
export async function withClient<T>(
  context: Context,
  roles: readonly RoleName[],
  run: (client: SynodClient) => Promise<T>,
): Promise<T> {
  const { endpoints, timeoutMs, tls } = context;
  const client = connect({
    tls,
    proposers: roles.includes('proposer') ? endpoints.reachable('proposer') : [],
    learners: roles.includes('learner') ? endpoints.reachable('learner') : [],
    timeoutMs,
    timeoutName: '--timeout',
    failFast: true,
  });
  try {
    return await run(client);
  } finally {
    client.close();
  }
}

export const OK = EXIT.ok;
