/** Describes, for operators, what differs between a configuration and its successor (R17). */
import { idsOf } from './configuration.ts';
import type { Configuration } from './configuration.ts';

export type Difference = 'leaves' | 'joins' | 'disk' | 'moves' | 'quorum';

/** The verb for each kind of difference, in the order in which a summary lists them. */
const VERBS = [
  ['disk', 'replace'],
  ['moves', 'move'],
  ['joins', 'add'],
  ['leaves', 'remove'],
  ['quorum', 'set the quorum system'],
] as const;

/** One item in the summary of a change. The phrases are a closed set, so that the console can translate them. */
export interface ChangeItem {
  readonly phrase:
    | (typeof VERBS)[number][1]
    | 'the first, from the settings'
    | 'change not known'
    | 'the same acceptors and quorum system';
  readonly acceptor?: number | undefined;
}

interface Step {
  readonly kind: Difference;
  readonly text: string;
  readonly acceptor?: number;
}

export function differencesOf(present: Configuration, successor: Configuration): Step[] {
  const ids = [...new Set([...idsOf(present), ...idsOf(successor)])].sort((a, b) => a - b);
  const steps = ids.flatMap((id): Step | [] => {
    const [old, next] = [present, successor].map(({ members }) => members.find(({ acceptor }) => acceptor === id));
    const says = (kind: Difference, what: string): Step => ({
      kind,
      acceptor: id,
      text: `acceptor ${id} ${what}`,
    });
    if (next === undefined) return says('leaves', `leaves, with disk ${old?.disk ?? ''}`);
    if (old === undefined) return says('joins', `joins at ${next.address}, with disk ${next.disk}`);
    // Omit an address that was only carried over. It may be out of date, because the settings of the roles take
    // precedence.
    const at = old.address === next.address && !next.isPinned ? '' : ` at ${next.address}`;
    if (old.disk !== next.disk)
      return says('disk', `goes on${at} with disk ${next.disk}; the votes on disk ${old.disk} never count again`);
    return old.address === next.address ? [] : says('moves', `moves from ${old.address} to ${next.address}`);
  });
  const text = `the quorum system ${present.quorum} becomes ${successor.quorum}`;
  return present.quorum === successor.quorum ? steps : [...steps, { kind: 'quorum', text }];
}

/**
 * Describes how a configuration differs from its predecessor, such as `replace 3, add 4`. The text is computed, because
 * the stored `change` field is unverified text from the caller and is shown only as a remark.
 */
export function changeText(history: readonly Configuration[], next: Configuration): string {
  return summarizeChange(history, next)
    .map(({ phrase, acceptor }) => (acceptor === undefined ? phrase : `${phrase} ${acceptor}`))
    .join(', ');
}

/** Returns the items that `changeText` joins. */
export function summarizeChange(history: readonly Configuration[], next: Configuration): ChangeItem[] {
  if (next.number === 1) return [{ phrase: 'the first, from the settings' }];
  const previous = history.find(({ id }) => id === next.previous);
  if (previous === undefined) return [{ phrase: 'change not known' }];
  const differences = differencesOf(previous, next);
  if (differences.length === 0) return [{ phrase: 'the same acceptors and quorum system' }];
  return VERBS.flatMap(([kind, phrase]) =>
    differences.filter((each) => each.kind === kind).map(({ acceptor }) => ({ phrase, acceptor })),
  );
}
