/** Parts of sentences, in both languages. */
import { cutTo, showLine, showName } from '../../../../shared/view/text.ts';
import type { Some, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';

export const NOTHING = text('');
export const ROLE_ORDER = ['proposer', 'acceptor', 'learner'] as const;
const ROLES_ZH = { proposer: '提议者', acceptor: '接受者', learner: '学习者' } as const;
const NAMES_MAX = 4;

export function byRoleAndId(a: Who, b: Who): number {
  return ROLE_ORDER.indexOf(a.role) - ROLE_ORDER.indexOf(b.role) || a.id - b.id;
}

export function isSame(a: Who | undefined, b: Who): boolean {
  return a?.role === b.role && a.id === b.id;
}

/** `acceptor 2`, or `acceptor 2, learner 1` */
export function nameOf(...members: readonly Who[]): Text {
  const named = members.slice(0, NAMES_MAX);
  const more = members.length - named.length;
  const en = named.map(({ role, id }) => `${role} ${id}`).join(', ');
  const zh = named.map(({ role, id }) => `${ROLES_ZH[role]} ${id}`).join('、');
  return more === 0 ? text(en, zh) : text(`${en} and ${more} more`, `${zh} 等 ${members.length} 个成员`);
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

/** `0.4 ms`, `250 ms`, `3.2 s` */
export function msText(ms: number): string {
  return ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}

export function firstOf<T>(all: readonly T[], max: number, total = all.length): Some<T> {
  return { shown: all.slice(0, max), total };
}
