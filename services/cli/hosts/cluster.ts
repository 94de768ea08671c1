/** A cluster as the commands for hosts see it: the members that run, and the directory that has their settings and keys. */
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { SynodError } from '../../../shared/base/errors.ts';
import { textIn } from '../../../shared/ops/cert/read.ts';
import type { Acceptors } from '../../../shared/ops/configuration/acceptors.ts';
import { acceptorsOf } from '../../../shared/ops/configuration/operator.ts';
import { ClusterDirectory } from '../../../shared/ops/directory/directory.ts';
import { OPERATOR } from '../../../shared/ops/directory/site.ts';
import { contextOf } from '../context.ts';
import type { CommonOptions, Context } from '../context.ts';
import type { Io } from '../io.ts';

export interface ClusterOptions extends CommonOptions {
  readonly dir?: string;
}

export interface Cluster {
  /** Undefined without `--dir`, as on Kubernetes. */
  readonly directory: ClusterDirectory | undefined;
  readonly context: Context;
  readonly acceptors: Acceptors;
}

/** A directory also says where its cluster is, so variables that the shell has from another cluster cannot send the change there. */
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
