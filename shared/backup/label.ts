/** The one file of a backup that changes: whose backup it is, and where it begins. */
import { buffer } from 'node:stream/consumers';
import { SynodError } from '../base/errors.ts';
import { encodeJson } from '../machine/json.ts';
import type { Target } from './target.ts';

export const LABEL = 'backup.json';

export interface Label {
  readonly cluster: string;
  /** Drawn at each start of a follower, so that an earlier one notices that it is no longer alone. */
  readonly writer: string;
  /** Retention has given up the files with lower numbers. */
  readonly first: number;
}

export function writeLabel(target: Target, label: Label): Promise<void> {
  return target.put(LABEL, [encodeJson(label)]);
}

/** Throws DATA_LOSS if it is damaged; otherwise as `Target.get`. */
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
