/** Parts of sentences, in the two languages of the console. `synodctl` takes the English. */
import type { Who } from './member.ts';
import { cutTo, showLine, showName } from './text.ts';

export type Language = 'en' | 'zh';
export type Text = Readonly<Record<Language, string>>;

export const ROLE_ORDER = ['proposer', 'acceptor', 'learner'] as const;
export const ROLES_ZH = { proposer: '提议者', acceptor: '接受者', learner: '学习者', client: '客户端' } as const;

/** Without `zh`: what cannot be translated, such as a name or a member's own words. */
export function text(en: string, zh = en): Text {
  return { en, zh };
}

export function inBoth(words: (language: Language) => string): Text {
  return text(words('en'), words('zh'));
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

/** With a capital letter and a full stop, and without the spaces that names leave before Chinese punctuation. */
export function sentence(en: string, zh: string): Text {
  const end = en.endsWith('.') ? '' : '.';
  return text(`${en.charAt(0).toUpperCase()}${en.slice(1)}${end}`, `${zh}。`.replaceAll(/ +(?=[，。；：、）])/g, ''));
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
