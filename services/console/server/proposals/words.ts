/** What events say to a person, in both languages. */
import type { Traced, TraceMember } from '../../../../shared/client/trace.ts';
import { DEFAULT_STORE, STORE_LOG_PREFIX, isStoreLog } from '../../../../shared/machine/stores.ts';
import { formatBallot } from '../../../../shared/paxos/ballot.ts';
import { showName } from '../../../../shared/ops/text.ts';
import { ROLES_ZH, sentence, text } from '../../../../shared/ops/language.ts';
import type { Health, Text } from '../../api/protocol.ts';
import type { StepKind } from './story.ts';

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

export function msText(ms: number): string {
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(1)} s`;
  return `${ms.toFixed(ms < 9.95 ? 1 : 0)} ms`;
}

const REASONS: Readonly<Record<string, Text>> = {
  led: text('it has just heard from the leader', '它刚刚听到过领导者'),
  floor: text('the slot is below its floor', '该槽位低于它的下限'),
  space: text('its journal is full', '它的磁盘日志已满'),
  logs: text('it has too many logs', '它的日志太多'),
  round: text('the round is above the limit', '轮次超过上限'),
  busy: text('too much is waiting', '等待的请求太多'),
  conflict: text('it has voted for another value', '它已为另一个值投票'),
  ahead: text('the slot is too far ahead', '该槽位太靠后'),
  ended: text('the log has ended', '该日志已结束'),
  'not-open': text('it is not open for fast voting', '它未开放快速投票'),
};

function reasonOf({ word, higher }: Traced): Text {
  if (word === 'ballot' && higher !== undefined)
    return text(`it has promised ${formatBallot(higher)}`, `它已承诺 ${formatBallot(higher)}`);
  return Object.hasOwn(REASONS, word) ? (REASONS[word] as Text) : text(word);
}

export const STEP_NAMES: Readonly<Record<StepKind, Text>> = {
  propose: text('propose', '提议'),
  forward: text('forward', '转发'),
  ask: text('ask', '询问'),
  willing: text('willing', '愿意'),
  prepare: text('prepare', '准备'),
  promise: text('promise', '承诺'),
  leads: text('leads', '领导'),
  accept: text('accept', '接受'),
  fsync: text('fsync', '落盘'),
  vote: text('vote', '投票'),
  chosen: text('chosen', '选定'),
  learned: text('learned', '获知'),
  applied: text('applied', '应用'),
  answered: text('answered', '答复'),
  reject: text('reject', '拒绝'),
  collision: text('collision', '冲突'),
  recover: text('recover', '恢复'),
  'no-op': text('no-op', '空操作'),
  again: text('again', '重提'),
};

/** What a member does in a step; of a message, its sender. */
function deedOf(kind: StepKind, event: Traced): Text {
  const at = event.ballot === undefined ? '' : formatBallot(event.ballot);
  switch (kind) {
    case 'propose':
      return text('takes it from a client', '从客户端收到提案');
    case 'forward':
      return text('passes it to the leader', '把它转发给领导者');
    case 'ask':
      return text(`asks whether ballot ${at} would be promised`, `询问编号 ${at} 能否得到承诺`);
    case 'willing':
      return text(`would promise ballot ${at}`, `愿意承诺编号 ${at}`);
    case 'prepare':
      return text(`asks for promises for ballot ${at}`, `为编号 ${at} 请求承诺`);
    case 'promise':
      return text(`promises not to vote below ballot ${at}`, `承诺不再为低于 ${at} 的编号投票`);
    case 'leads':
      return text(`has a quorum of promises, and leads with ballot ${at}`, `得到法定人数的承诺，以编号 ${at} 领导`);
    case 'accept':
      return text(`asks for votes at ballot ${at}`, `以编号 ${at} 请求投票`);
    case 'fsync':
      return text('has it on its disk', '已把它写入磁盘');
    case 'vote':
      return text(`votes for it at ballot ${at}`, `以编号 ${at} 为它投票`);
    case 'chosen':
      return text('has a quorum of votes: it is chosen', '得到法定人数的投票：值已选定');
    case 'learned':
      return text('knows that it is chosen', '获知它已选定');
    case 'applied':
      return text('applies it', '应用它');
    case 'answered':
      return event.word === 'refused'
        ? text(`answers: ${event.why}`, `答复：${event.why}`)
        : text('answers that it is chosen', '答复：已选定');
    case 'reject':
      return text(`rejects ballot ${at}: ${reasonOf(event).en}`, `拒绝编号 ${at}：${reasonOf(event).zh}`);
    case 'collision':
      return text('sees that no value can get a fast quorum', '发现没有哪个值能得到快速法定人数');
    case 'recover':
      return text(`recovers the slot at ballot ${at}`, `以编号 ${at} 恢复该槽位`);
    case 'no-op':
      return text('fills the slot with a no-op', '用空操作填补该槽位');
    case 'again':
      return text('proposes again what phase 1 found', '重新提议第一阶段发现的值');
  }
}

export function toldOf(kind: StepKind, event: Traced): Text {
  const { en, zh } = deedOf(kind, event);
  if (event.kind !== 'received') return text(en, zh);
  const from = memberNameOf(event.peer);
  return text(`hears that ${from.en} ${en}`, `得知${from.zh}${zh}`);
}

/** For an event that people want to hear of, whatever proposal it belongs to. */
export function noticeOf(event: Traced): { health: Health; told: Text } | undefined {
  const say = (health: Health, words: (log: Text) => Text): { health: Health; told: Text } => {
    const [who, { en, zh }] = [memberNameOf(event.member), words(placeOf(event.log))];
    return { health, told: sentence(`${who.en} ${en}`, `${who.zh}${zh}`) };
  };
  const { why, word } = event;
  switch (event.kind) {
    case 'campaign':
      return say('unknown', (log) => text(`campaigns for ${log.en}: ${why}`, `竞选${log.zh}的领导者：${why}`));
    case 'leader':
      if (word === 'taken') return say('good', (log) => text(`leads ${log.en} now`, `现在领导${log.zh}`));
      return say(word === 'lost' ? 'warn' : 'unknown', (log) =>
        text(`no longer leads ${log.en}: ${why}`, `不再领导${log.zh}：${why}`),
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
      return say('warn', (log) =>
        text(`gets no quorum for ${log.en}: ${word}`, `在${log.zh}中未得到法定人数：${word}`),
      );
    case 'pause':
      return say('warn', () => text(`stood still for ${why}`, `停顿了 ${why}`));
    default:
      return undefined;
  }
}
