/** Names and sentences for faults. A fault's id says what it is, so the members' lists are all that the console needs to know. */
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { DELAY_MS, LINK_HURTS, MEMBER_HURTS } from '../../api/play.ts';
import type { FaultLine, Hurt } from '../../api/play.ts';
import type { Role, Text } from '../../api/protocol.ts';
import { nameOf, text } from '../../../../shared/ops/language.ts';

/** `console.isolate.acceptor-2`, `console.cut.proposer-1.acceptor-2` */
export function idOf(hurt: Hurt): string {
  return ['console', hurt.kind, keyOf(hurt.member), ...('to' in hurt ? [keyOf(hurt.to)] : [])].join('.');
}

/** Null for the id of a fault that no console made. */
export function hurtOf(id: string): Hurt | null {
  const [prefix, named, ...keys] = id.split('.');
  const [member, to] = keys.map(whoOf);
  if (prefix !== 'console' || member === undefined) return null;
  const ofMember = MEMBER_HURTS.find((kind) => kind === named);
  if (ofMember !== undefined) return keys.length === 1 ? { kind: ofMember, member } : null;
  const ofLink = LINK_HURTS.find((kind) => kind === named);
  return ofLink === undefined || to === undefined || keys.length > 2 ? null : { kind: ofLink, member, to };
}

function whoOf(key: string): Who | undefined {
  const [, role, id] = /^(proposer|acceptor|learner)-([1-9]\d{0,8})$/.exec(key) ?? [];
  return role === undefined ? undefined : { role: role as Role, id: Number(id) };
}

export function lineOfHurt(hurt: Hurt, secondsLeft: number | null): FaultLine {
  const there = 'to' in hurt ? [{ from: hurt.member, to: hurt.to }] : [];
  const back = hurt.kind === 'cut' ? [{ from: hurt.to, to: hurt.member }] : [];
  return { id: idOf(hurt), hurt, text: hurtText(hurt), cuts: [...there, ...back], secondsLeft };
}

export function healedText(hurt: Hurt): Text {
  const { en, zh } = nameOf(hurt.member);
  const to = nameOf('to' in hurt ? hurt.to : hurt.member);
  return {
    isolate: text(`${en} is no longer cut off`, `${zh} 不再被切断`),
    delay: text(`messages of ${en} are no longer delayed`, `${zh} 的消息不再延迟`),
    pause: text(`${en} runs again`, `${zh} 恢复运行`),
    kill: text(`${en} is started again`, `${zh} 已重新启动`),
    cut: text(`the link between ${en} and ${to.en} is no longer cut`, `${zh} 与${to.zh} 之间的链路不再被切断`),
    'one-way': text(`messages from ${en} to ${to.en} are no longer dropped`, `${zh} 发给${to.zh} 的消息不再被丢弃`),
  }[hurt.kind];
}

export function hurtText(hurt: Hurt): Text {
  const { en, zh } = nameOf(hurt.member);
  const to = nameOf('to' in hurt ? hurt.to : hurt.member);
  return {
    isolate: text(`${en} is cut off from all members`, `${zh} 与所有成员的联系被切断`),
    delay: text(`messages of ${en} are ${DELAY_MS} ms late`, `${zh} 的消息晚到 ${DELAY_MS} 毫秒`),
    pause: text(`${en} is paused (SIGSTOP)`, `${zh} 被暂停（SIGSTOP）`),
    kill: text(`${en} is killed (SIGKILL)`, `${zh} 被杀死（SIGKILL）`),
    cut: text(`the link between ${en} and ${to.en} is cut`, `${zh} 与${to.zh} 之间的链路被切断`),
    'one-way': text(`messages from ${en} to ${to.en} are lost`, `${zh} 发给${to.zh} 的消息全部丢失`),
  }[hurt.kind];
}
