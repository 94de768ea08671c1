/** The logs that a learner has stopped because their digests differ (R11). Only a restore needs the file: it has nobody to compare with. */
import type { ListKind } from './kept-list.ts';

export type Disputed = readonly [log: string, slot: number];

export const DISPUTED: ListKind<Disputed> = {
  file: 'disputed.json',
  what: 'the list of logs whose digests differ',
  isRow: (row): row is Disputed => Array.isArray(row) && typeof row[0] === 'string' && Number.isSafeInteger(row[1]),
};
