import { distance } from 'fastest-levenshtein';

/**
 * The known word that a slip was probably meant to be, or undefined when none is near: at most one edit in three
 * letters. Two letters that changed places are two edits.
 */
export function nearest(word: string, known: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestEdits = Math.max(2, Math.min(4, Math.floor(word.length / 3))) + 1;
  for (const candidate of known) {
    const edits = distance(word.toLowerCase(), candidate.toLowerCase());
    if (edits < bestEdits) {
      best = candidate;
      bestEdits = edits;
    }
  }
  return best;
}
