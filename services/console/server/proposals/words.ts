/** Describes members, logs and events for the sentences of the Proposals view. */
import type { Traced, TraceMember } from '#shared/client/trace.ts';
import { DEFAULT_STORE, STORE_LOG_PREFIX, isStoreLog } from '#shared/machine/stores.ts';
import { showName } from '#shared/ops/text.ts';
import { describeStep } from '#shared/ops/trace/words.ts';
import { roleName, sentence, verbatim } from '#shared/ops/language.ts';
import { unescapeKey } from '../../api/characters.ts';
import type { Notice } from '../../api/proposals.ts';
import type { Health, Role, Text } from '../../api/protocol.ts';
import { PREVIEW_BYTES, keyText } from '../store/bytes.ts';
import { text } from '../language.ts';

/** A client opens a session before its first proposal, and that takes a slot of its own. */
export const OPENS_SESSION = text('a client opens its session');

/** Narrows a member's role. The cast is safe because clients never report steps. */
export function roleOf({ role }: TraceMember): Role {
  return role as Role;
}

export function sameMember(a: TraceMember, b: TraceMember): boolean {
  return a.role === b.role && a.id === b.id;
}

export function memberNameOf(member: TraceMember): Text {
  const role = roleName(member.role);
  return member.id === 0 ? text('the {role}s', { role }) : text('{role} {id}', { role, id: member.id });
}

export function logNameOf(log: string): Text {
  if (!isStoreLog(log)) return verbatim(showName(log));
  const number = log.slice(STORE_LOG_PREFIX.length);
  return number === String(DEFAULT_STORE.number) ? text('the store') : text('store {number}', { number });
}

/** Names a log within a sentence: `log orders`, or `the store`. */
export function placeOf(log: string): Text {
  const name = logNameOf(log);
  return isStoreLog(log) ? name : text('log {name}', { name });
}

/** `17` or `17–20` */
export function rangeText(first: number, last: number): string {
  return first === last ? String(first) : `${first}–${last}`;
}

export function valueText(value: Uint8Array): Text {
  const escaped = keyText(value.subarray(0, PREVIEW_BYTES));
  return verbatim(`“${unescapeKey(escaped) ?? escaped}${value.length > PREVIEW_BYTES ? '…' : ''}”`);
}

/**
 * Makes a sentence that introduces a member's message. In English it ends with a colon. In Chinese it keeps its full
 * stop, because the page shows a button instead of the message.
 */
export function beforeQuote(clause: Text): Text {
  const whole = sentence(clause);
  return { ...whole, en: whole.en.replace(/\.$/, ':') };
}

type News = Pick<Notice, 'health' | 'told' | 'quote'>;

/** Describes a noteworthy event, such as a leader change or a rejection. Returns undefined for routine events. */
export function noticeOf(event: Traced): News | undefined {
  const say = (health: Health, words: (log: Text) => Text, quote?: string): News => {
    const [who, action] = [memberNameOf(event.member), words(placeOf(event.log))];
    return { health, told: (quote ? beforeQuote : sentence)(text('{who} {action}', { who, action })), quote };
  };
  const { why, word } = event;
  switch (event.kind) {
    case 'campaign':
      return say('unknown', (log) => text('campaigns for {log}', { log }), why);
    case 'leader':
      if (word === 'taken') return say('good', (log) => text('leads {log} now', { log }));
      return say(word === 'lost' ? 'warn' : 'unknown', (log) => text('no longer leads {log}', { log }), why);
    case 'rejected': {
      const rejection = describeStep('reject', event);
      return say('warn', (log) => text('{rejection} ({log})', { rejection, log }));
    }
    case 'collision':
      return say('warn', (log) => text('sees a collision of fast proposals in {log}', { log }));
    case 'quorum':
      if (word === 'reached') return undefined;
      return say('warn', (log) => text('gets no quorum for {log}', { log }), word);
    case 'pause':
      return say('warn', () => text('stood still for {why}', { why }));
    default:
      return undefined;
  }
}
