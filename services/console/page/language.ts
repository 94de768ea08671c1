/** Texts in the language that the user has chosen. */
import { createTranslator } from '#shared/base/translation.ts';
import type { Values } from '#shared/base/translation.ts';
import type { Text } from '../api/protocol.ts';
import { preferred } from './preferences.ts';
import { CHINESE } from './zh.ts';

const translate = createTranslator(CHINESE);

export function isChinese(): boolean {
  return preferred('language') === 'zh';
}

/** Translates one of the page's own texts. */
export function t<English extends keyof typeof CHINESE>(
  english: English,
  ...values: Values<typeof CHINESE, English>
): string {
  return inUserLanguage(translate(english, ...values));
}

/** Picks the user's language from a text that the server sent in both. */
export function inUserLanguage(text: Text): string {
  return text[preferred('language')];
}
