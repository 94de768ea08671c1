/** Members that are silent or not ready, counted and in words. */
import type { RoleName } from './endpoints.ts';
import type { Member, Said } from './member.ts';

/**
 * Members of a role that do not do their work, where any was asked, and whether none is left of those that `serves` holds for. Proposers
 * that are not ready are left to `unableTexts` in deciding.ts.
 */
export function awayOf(
  role: RoleName,
  members: readonly Member[],
  serves: (said: Said) => boolean,
): { readonly text: string; readonly all: boolean } {
  const asked = members.filter(({ place }) => place.role === role);
  const silent = asked.filter(({ said, absent }) => typeof said === 'string' && absent !== 'not asked').length;
  const waiting = role === 'learner' ? asked.filter(({ said }) => !isReady(said)).length : 0;
  const texts = [countText(silent, asked.length, role, 'silent'), countText(waiting, asked.length, role, 'not ready')];
  const isAway = ({ said, absent }: Member): boolean =>
    typeof said === 'string' ? absent !== 'not asked' : !serves(said);
  return { text: texts.filter((text) => text !== '').join(' and '), all: asked.length > 0 && asked.every(isAway) };
}

export function isReady(said: Said | string): boolean {
  return typeof said === 'string' || said.status.process === undefined || said.status.process.notReady.length === 0;
}

/** `2 of 3 acceptors are silent`; empty where none is. */
export function countText(count: number, all: number, role: RoleName, state: 'silent' | 'not ready' | 'full'): string {
  if (count === 0) return '';
  return `${count} of ${all} ${role}s ${count === 1 ? 'is' : 'are'} ${state}`;
}
