/** Members, logs and events in the sentences of the view "proposals". */
import type { Traced, TraceMember } from '../../../../shared/client/trace.ts';
import { DEFAULT_STORE, STORE_LOG_PREFIX, isStoreLog } from '../../../../shared/machine/stores.ts';
import { showName } from '../../../../shared/ops/text.ts';
import { deedOf } from '../../../../shared/ops/trace/words.ts';
import { ROLES_ZH, sentence, text } from '../../../../shared/ops/language.ts';
import { plainTextOf } from '../../api/characters.ts';
import type { Notice } from '../../api/proposals.ts';
import type { Health, Role, Text } from '../../api/protocol.ts';
import { PREVIEW_BYTES, keyText } from '../store/bytes.ts';

/** A client opens a session before its first proposal, and that takes a slot of its own. */
export const OPENS_SESSION = text('a client opens its session', '客户端打开会话');

/** No client reports steps. */
export function roleOf({ role }: TraceMember): Role {
  return role as Role;
}

export function sameMember(a: TraceMember, b: TraceMember): boolean {
  return a.role === b.role && a.id === b.id;
}

export function memberNameOf({ role, id }: TraceMember): Text {
  return id === 0 ? text(`the ${role}s`, `各${ROLES_ZH[role]}`) : text(`${role} ${id}`, `${ROLES_ZH[role]} ${id} `);
}

export function logNameOf(log: string): Text {
  if (!isStoreLog(log)) return text(showName(log));
  const number = log.slice(STORE_LOG_PREFIX.length);
  return number === String(DEFAULT_STORE.number)
    ? text('the store', '存储')
    : text(`store ${number}`, `存储 ${number}`);
}

/** `log orders`, `the store` */
export function placeOf(log: string): Text {
  const { en, zh } = logNameOf(log);
  return isStoreLog(log) ? text(en, zh) : text(`log ${en}`, `日志 ${zh} `);
}

/** `17` or `17–20` */
export function rangeText(first: number, last: number): string {
  return first === last ? String(first) : `${first}–${last}`;
}

export function valueText(value: Uint8Array): Text {
  const escaped = keyText(value.subarray(0, PREVIEW_BYTES));
  return text(`“${plainTextOf(escaped) ?? escaped}${value.length > PREVIEW_BYTES ? '…' : ''}”`);
}

/** A sentence that a quote follows. The Chinese page has a button in its place. */
export function beforeQuote(en: string, zh: string): Text {
  const whole = sentence(en, zh);
  return text(whole.en.replace(/\.$/, ':'), whole.zh);
}

type News = Pick<Notice, 'health' | 'told' | 'quote'>;

/** For an event that people want to hear of, whatever proposal it belongs to. */
export function noticeOf(event: Traced): News | undefined {
  const say = (health: Health, words: (log: Text) => Text, quote?: string): News => {
    const [who, { en, zh }] = [memberNameOf(event.member), words(placeOf(event.log))];
    return { health, told: (quote ? beforeQuote : sentence)(`${who.en} ${en}`, `${who.zh}${zh}`), quote };
  };
  const { why, word } = event;
  switch (event.kind) {
    case 'campaign':
      return say('unknown', (log) => text(`campaigns for ${log.en}`, `竞选${log.zh}的领导者`), why);
    case 'leader':
      if (word === 'taken') return say('good', (log) => text(`leads ${log.en} now`, `现在领导${log.zh}`));
      return say(
        word === 'lost' ? 'warn' : 'unknown',
        (log) => text(`no longer leads ${log.en}`, `不再领导${log.zh}`),
        why,
      );
    case 'rejected': {
      const { en, zh } = deedOf('reject', event);
      return say('warn', (log) => text(`${en} (${log.en})`, `${zh}（${log.zh}）`));
    }
    case 'collision':
      return say('warn', (log) =>
        text(`sees a collision of fast proposals in ${log.en}`, `发现${log.zh}中的快速提案发生冲突`),
      );
    case 'quorum':
      if (word === 'reached') return undefined;
      return say('warn', (log) => text(`gets no quorum for ${log.en}`, `在${log.zh}中未得到法定人数`), word);
    case 'pause':
      return say('warn', () => text(`stood still for ${why}`, `停顿了 ${why}`));
    default:
      return undefined;
  }
}
