/** What differs between a configuration and its successor (R17), for people. */
import { idsOf } from './configuration.ts';
import type { Configuration } from './configuration.ts';

export type Difference = 'leaves' | 'joins' | 'disk' | 'moves' | 'quorum';

/** In the order in which a change names them. */
const STEPS: Readonly<Record<Difference, string>> = {
  disk: 'replace',
  moves: 'move',
  joins: 'add',
  leaves: 'remove',
  quorum: 'set the quorum system',
};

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
    // An address that is only carried over may be out of date: the settings of the roles come first.
    const at = old.address === next.address && !next.isPinned ? '' : ` at ${next.address}`;
    if (old.disk !== next.disk)
      return says('disk', `goes on${at} with disk ${next.disk}; the votes on disk ${old.disk} never count again`);
    return old.address === next.address ? [] : says('moves', `moves from ${old.address} to ${next.address}`);
  });
  const text = `the quorum system ${present.quorum} becomes ${successor.quorum}`;
  return present.quorum === successor.quorum ? steps : [...steps, { kind: 'quorum', text }];
}

/**
 * What differs from the configuration before: `replace 3, add 4`. Nobody checks the words in `change`, which the caller of Change chose,
 * so they are shown only as a remark.
 */
export function changeText(history: readonly Configuration[], next: Configuration): string {
  if (next.number === 1) return 'the first, from the settings';
  const previous = history.find(({ id }) => id === next.previous);
  if (previous === undefined) return 'change not known';
  const differences = differencesOf(previous, next);
  const steps = Object.entries(STEPS).flatMap(([kind, step]) =>
    differences
      .filter((each) => each.kind === kind)
      .map(({ acceptor }) => (acceptor === undefined ? step : `${step} ${acceptor}`)),
  );
  return steps.join(', ') || 'the same acceptors and quorum system';
}
