/** What differs between a configuration and its successor (R17), for people. */
import { idsOf } from './configuration.ts';
import type { Configuration } from './configuration.ts';

export type Difference = 'leaves' | 'joins' | 'disk' | 'moves' | 'quorum';

type Words = Readonly<Record<'en' | 'zh', string>>;

/** In the order in which a change names them. */
const STEPS: Readonly<Record<Difference, Words>> = {
  disk: { en: 'replace', zh: '替换接受者' },
  moves: { en: 'move', zh: '迁移接受者' },
  joins: { en: 'add', zh: '添加接受者' },
  leaves: { en: 'remove', zh: '移除接受者' },
  quorum: { en: 'set the quorum system', zh: '设置法定人数系统' },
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
  return changeWords(history, next).en;
}

/** The same in both languages of the console. */
export function changeWords(history: readonly Configuration[], next: Configuration): Words {
  if (next.number === 1) return { en: 'the first, from the settings', zh: '第一个配置，来自设置' };
  const previous = history.find(({ id }) => id === next.previous);
  if (previous === undefined) return { en: 'change not known', zh: '变更内容未知' };
  const differences = differencesOf(previous, next);
  if (differences.length === 0) return { en: 'the same acceptors and quorum system', zh: '接受者和法定人数系统不变' };
  const stepsIn = (language: keyof Words): string[] =>
    Object.entries(STEPS).flatMap(([kind, { [language]: step }]) =>
      differences
        .filter((each) => each.kind === kind)
        .map(({ acceptor }) => (acceptor === undefined ? step : `${step} ${acceptor}`)),
    );
  return { en: stepsIn('en').join(', '), zh: stepsIn('zh').join('，') };
}
