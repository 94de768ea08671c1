/** The identity row, which records the replica's cluster, learner, disk id and format version. */
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { keys, KINDS } from './keys.ts';
import type { Rows, RowView } from './rows.ts';
import type { ReplicaIdentity } from './types.ts';

/**
 * The current format. Releases up to 0.3.0 wrote formats 1 and 2, and refuse a replica that this version has opened.
 */
export const FORMAT = 3;

/**
 * A placeholder for a corrupt identity row. Only a restore accepts it, because a restore assigns a new identity anyway.
 */
export const LOST_IDENTITY: ReplicaIdentity = { cluster: '', learner: '', disk: '' };

/** Returns the identity on disk, or else writes `wanted`. Throws FAILED_PRECONDITION if the replica belongs to another learner. */
export function openIdentity(rows: Rows, wanted: ReplicaIdentity): ReplicaIdentity {
  if (wanted === LOST_IDENTITY) return wanted;
  const { format, identity } = parseIdentity(rows) ?? { format: undefined, identity: wanted };
  if (identity === LOST_IDENTITY)
    throw new SynodError(
      'DATA_LOSS',
      "the identity of the learner's replica is damaged. Move the directory away, and the learner takes everything anew from another one. " +
        'If no other learner has the logs, use synodctl cluster restore, which can still read them',
    );
  if (format !== undefined && ![1, 2, FORMAT].includes(format as number))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the learner's replica has format ${JSON.stringify(format)}; this version of Synod reads formats 1 to ${FORMAT}`,
    );
  if (identity.cluster !== wanted.cluster || identity.learner !== wanted.learner)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the learner's replica belongs to learner ${identity.learner} of cluster ${identity.cluster}; ` +
        `this is learner ${wanted.learner} of cluster ${wanted.cluster}. Give it the directory of its own`,
    );
  if (format !== FORMAT) rows.put(keys.identity(), encodeJson({ format: FORMAT, ...identity }));
  return identity;
}

/** Returns undefined for a replica that was never initialized, and `LOST_IDENTITY` if the row is corrupt. */
export function readIdentity(rows: RowView): ReplicaIdentity | undefined {
  return parseIdentity(rows)?.identity;
}

function parseIdentity(rows: RowView): { format: unknown; identity: ReplicaIdentity } | undefined {
  const row = rows.get(keys.identity());
  const lost = { format: undefined, identity: LOST_IDENTITY };
  if (row === undefined) {
    // The identity is written first, so a replica that has other rows is damaged, not new.
    const [other] = rows.sizes(Uint8Array.of(KINDS.progress), Uint8Array.of(0xff));
    return other && lost;
  }
  try {
    const { format = null, cluster, learner, disk } = JSON.parse(decodeText(row)) as Record<string, unknown>;
    const isWhole = typeof cluster === 'string' && typeof learner === 'string' && typeof disk === 'string';
    return isWhole ? { format, identity: { cluster, learner, disk } } : lost;
  } catch {
    return lost;
  }
}
