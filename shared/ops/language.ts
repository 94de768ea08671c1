/** Building blocks for sentences in English and Chinese. The console shows both languages, and `synodctl` only English. */
import { createTranslator } from '#shared/base/translation.ts';
import type { Language, Text } from '#shared/base/translation.ts';
import type { Who } from './member.ts';
import { cutTo, showLine, showName } from './text.ts';
import { CHINESE, SPACES_BEFORE_PUNCTUATION } from './zh.ts';

export type { Language, Text };

export const ROLE_ORDER = ['proposer', 'acceptor', 'learner'] as const;

/** Looks up a text in the catalogue of shared/ops. The console's server and page have their own catalogues. */
export const text = createTranslator(CHINESE);

/** Wraps a string that is the same in both languages, such as a name or a member's error message. */
export function verbatim(words: string): Text {
  return { en: words, zh: words };
}

export function inBoth(words: (language: Language) => string): Text {
  return { en: words('en'), zh: words('zh') };
}

export function joinTexts(parts: readonly Text[], separator = verbatim('')): Text {
  return inBoth((language) => parts.map((part) => part[language]).join(separator[language]));
}

/** Joins items with commas: `1, 2, 3`. */
export function listText(items: readonly (string | number)[]): Text {
  return joinTexts(items.map(String).map(verbatim), text(', |between list items'));
}

/** Joins whole sentences, and skips the empty ones. */
export function paragraph(...sentences: readonly Text[]): Text {
  return joinTexts(
    sentences.filter(({ en }) => en !== ''),
    text(' |between sentences'),
  );
}

export function roleName(role: Who['role'] | 'client'): Text {
  return text(role);
}

/** Names members, grouped by role: `acceptor 2`, or `acceptors 1, 2 and learner 1`. */
export function nameOf(...members: readonly Who[]): Text {
  const groups = ROLE_ORDER.flatMap((role) => {
    const ids = members.flatMap((member) => (member.role === role ? member.id : [])).sort((a, b) => a - b);
    if (ids.length === 0) return [];
    return text(ids.length > 1 ? '{role}s {ids}' : '{role} {ids}', { role: roleName(role), ids: listText(ids) });
  });
  return joinTexts(groups, text(' and '));
}

export function capitalize({ en, zh }: Text): Text {
  return { en: en.charAt(0).toUpperCase() + en.slice(1), zh };
}

/** Turns a clause into a sentence, with a capital letter and a full stop. */
export function sentence(clause: Text): Text {
  const { en, zh } = joinTexts([{ ...clause, en: clause.en.replace(/\.$/, '') }, text('.|full stop')]);
  return capitalize({ en, zh: zh.replaceAll(SPACES_BEFORE_PUNCTUATION, '') });
}

/** Makes a member's message safe to show on one line, and cuts it to 300 characters. */
export function quoted(message: string): string {
  return cutTo(showLine(message), 300);
}

export function logName(log: string): string {
  return cutTo(showName(log), 60);
}

/** `85 µs`, `1.4 ms`, `250 ms`, `3.2 s` */
export function msText(ms: number): string {
  if (ms < 1) return `${Math.round(ms * 1_000)} µs`;
  return ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}
