/** The flags of `synodctl cluster restore`. Every start loads this file, so it must not import LMDB. */
import { UsageError } from '#shared/base/usage.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { syntax, JSON_FLAG } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { parseNumber, wholeNumber, repeated } from '../parse.ts';
import { readName } from '#shared/ops/text.ts';

const ID_MAX = 65_535;

/** The flags that describe the cluster that a restore creates, apart from its id and its learner. */
export const NEW_CLUSTER_FLAGS = syntax()
  .option('--into <dir>', 'write the new cluster into this directory: acceptor-N, learner-N and init.json')
  .option(
    '--acceptors <n>',
    'the number of acceptors of the new cluster, or their ids: 3, or 1,2,5 (default 3)',
    parseAcceptorIds,
  )
  .option('--quorum <system>', 'the quorum system of the new cluster (default majority; see synodctl quorum)');

export const parseLearnerId = wholeNumber('--learner', 1, ID_MAX);

export const RESTORE_SYNTAX = syntax(JSON_FLAG, NEW_CLUSTER_FLAGS)
  .argument('<dir>')
  .option('--cluster <id>', 'the id of the new cluster, which must never have been used; "new" generates one')
  .option('--learner <n>', 'the number of the restored learner (default: its old number)', parseLearnerId)
  .option(
    '--without <log...>',
    "leave out these damaged logs; the name '#0' skips the scan that finds logs, so some may be missed",
    repeated(readName),
  )
  .option('--relist-stores', 'rebuild a damaged list of stores; the stores keep their keys')
  .option('--dry-run', 'only show what the learner holds, and which logs are damaged')
  .option('--yes', 'do not ask for confirmation');

export type RestoreFlags = FlagsOf<typeof RESTORE_SYNTAX>;

/** Parses a count such as `3`, or a list such as `1,2,5`, to sorted ids. */
function parseAcceptorIds(given: string): readonly number[] {
  const ids = given.includes(',')
    ? given.split(',').map((part) => parseNumber(part.trim(), '--acceptors', 1, ID_MAX))
    : Array.from({ length: parseNumber(given, '--acceptors', ACCEPTORS_MIN, ACCEPTORS_MAX) }, (_, i) => i + 1);
  if (new Set(ids).size !== ids.length) throw new UsageError(`--acceptors names an id twice: ${given}`);
  if (ids.length < ACCEPTORS_MIN || ids.length > ACCEPTORS_MAX)
    throw new UsageError(
      `--acceptors names ${ids.length}; a cluster has ${String(ACCEPTORS_MIN)} to ${String(ACCEPTORS_MAX)}`,
    );
  return [...ids].sort((a, b) => a - b);
}
