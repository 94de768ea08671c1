/** English and Chinese stand side by side in the source, so neither can be forgotten. */
import type { Text } from '../api/protocol.ts';
import { preferred } from './preferences.ts';

export function isChinese(): boolean {
  return preferred('language') === 'zh';
}

export function t(en: string, zh: string): string {
  return isChinese() ? zh : en;
}

/** Words of the server. */
export function said({ en, zh }: Text): string {
  return t(en, zh);
}
