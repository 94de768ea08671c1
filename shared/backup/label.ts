/**
 * The label is the only mutable file of a backup. It records the cluster, the current writer, and the first retained
 * segment.
 */
import { buffer } from 'node:stream/consumers';
import { SynodError } from '#shared/base/errors.ts';
import { encodeJson } from '#shared/machine/json.ts';
import type { Target } from './target.ts';

export const LABEL = 'backup.json';

export interface Label {
  readonly cluster: string;
  /** A random id for each start of a follower, by which an older follower detects that another has taken over. */
  readonly writer: string;
  /** The number of the oldest retained segment. Retention has deleted the files with lower numbers. */
  readonly first: number;
}

export function writeLabel(target: Target, label: Label): Promise<void> {
  return target.put(LABEL, [encodeJson(label)]);
}

/** Reads the label. Throws DATA_LOSS if it is damaged, and passes on the errors of `Target.get`. */
export async function readLabel(target: Target): Promise<Label> {
  const bytes = await buffer(target.get(LABEL));
  const { cluster, writer, first } = parsed(bytes) ?? {};
  if (typeof cluster === 'string' && typeof writer === 'string' && typeof first === 'number')
    return { cluster, writer, first };
  throw new SynodError('DATA_LOSS', `${LABEL} in ${target.where} is damaged`);
}

function parsed(bytes: Buffer): Readonly<Record<string, unknown>> | null {
  try {
    return JSON.parse(bytes.toString()) as Record<string, unknown> | null;
  } catch {
    return null;
  }
}
