/** Parts of sentences, in both languages. */
import { cutTo, showLine, showName } from '../../../../shared/ops/text.ts';
import type { Some, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';

export const NOTHING = text('');
export const NO_ANSWER = text('no answer yet', '尚未应答');
const ROLE_ORDER = ['proposer', 'acceptor', 'learner'] as const;
export const ROLES_ZH = { proposer: '提议者', acceptor: '接受者', learner: '学习者' } as const;

export function byRoleAndId(a: Who, b: Who): number {
  return ROLE_ORDER.indexOf(a.role) - ROLE_ORDER.indexOf(b.role) || a.id - b.id;
}

export function isSame(a: Who | undefined, b: Who): boolean {
  return a?.role === b.role && a.id === b.id;
}

/** `acceptor 2`, or `acceptors 1, 2 and learner 1` */
export function nameOf(...members: readonly Who[]): Text {
  const groups = ROLE_ORDER.flatMap((role) => {
    const ids = members.flatMap((member) => (member.role === role ? member.id : [])).sort((a, b) => a - b);
    if (ids.length === 0) return [];
    return text(`${role}${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`, `${ROLES_ZH[role]} ${ids.join('、')}`);
  });
  return text(groups.map(({ en }) => en).join(' and '), groups.map(({ zh }) => zh).join(' 和'));
}

/** A sentence that begins with a member. */
export function about(member: Who, en: string, zh: string): Text {
  const name = nameOf(member);
  return text(`${name.en} ${en}`, `${name.zh} ${zh}`);
}

/** What a member said, harmless and of a bounded length. */
export function quoted(said: string): string {
  return cutTo(showLine(said), 300);
}

export function logName(log: string): string {
  return cutTo(showName(log), 60);
}

/** `85 µs`, `1.4 ms`, `250 ms`, `3.2 s` */
export function msText(ms: number): string {
  if (ms < 1) return `${Math.round(ms * 1_000)} µs`;
  return ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}

export function firstOf<T>(all: readonly T[], max: number, total = all.length): Some<T> {
  return { shown: all.slice(0, max), total };
}
