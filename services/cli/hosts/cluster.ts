/**
 * Opens a cluster for the `host` commands: its running members, and the cluster directory with their settings and keys.
 */
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';
import { textIn } from '#shared/ops/cert/read.ts';
import type { Acceptors } from '#shared/ops/configuration/acceptors.ts';
import { acceptorsOf } from '#shared/ops/configuration/operator.ts';
import { ClusterDirectory } from '#shared/ops/directory/directory.ts';
import { OPERATOR } from '#shared/ops/directory/site.ts';
import { contextOf } from '../context.ts';
import type { CommonOptions, Context } from '../context.ts';
import type { Io } from '../io.ts';

export type ClusterOptions = CommonOptions & { readonly dir?: string };

export interface Cluster {
  /** Undefined without `--dir`, as on Kubernetes. */
  readonly directory: ClusterDirectory | undefined;
  readonly context: Context;
  readonly acceptors: Acceptors;
}

/**
 * With `--dir`, the endpoints and credentials come from the cluster directory instead of the environment. Shell
 * variables left over from another cluster therefore cannot send the change to that cluster.
 */
export async function openCluster(options: ClusterOptions, io: Io): Promise<Cluster> {
  const directory = options.dir === undefined ? undefined : new ClusterDirectory(options.dir);
  const context = await contextOf(
    options,
    directory === undefined ? io : { ...io, env: readOperatorSettings(directory) },
  );
  return { directory, context, acceptors: acceptorsOf(context, io.signal) };
}

function readOperatorSettings(directory: ClusterDirectory): Io['env'] {
  const own = directory.where(OPERATOR);
  const text = directory.record === undefined ? undefined : textIn(join(own, 'member.env'));
  if (text === undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${directory.dir} is no cluster directory: give --dir the one that synodctl init has made`,
    );
  const files = ['SYNOD_TLS_CA', 'SYNOD_TLS_CERT', 'SYNOD_TLS_KEY'];
  return Object.fromEntries(
    Object.entries(parseEnv(text)).map(([name, value = '']) => [name, files.includes(name) ? join(own, value) : value]),
  );
}
