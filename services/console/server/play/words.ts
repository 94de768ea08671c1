/**
 * Ids and descriptions of the console's faults. An id encodes the whole fault, so the console can describe a fault from
 * the members' lists alone.
 */
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { DELAY_MS, LINK_FAULTS, MEMBER_FAULTS } from '../../api/play.ts';
import type { FaultLine, FaultSpec } from '../../api/play.ts';
import type { Role, Text } from '../../api/protocol.ts';
import { nameOf } from '#shared/ops/language.ts';
import { text } from '../language.ts';

/** Formats a fault's id, such as `console.isolate.acceptor-2` or `console.cut.proposer-1.acceptor-2`. */
export function formatFaultId(hurt: FaultSpec): string {
  return ['console', hurt.kind, keyOf(hurt.member), ...('to' in hurt ? [keyOf(hurt.to)] : [])].join('.');
}

/** Parses a fault's id. Returns null if the fault was not injected by a console. */
export function parseFaultId(id: string): FaultSpec | null {
  const [prefix, named, ...keys] = id.split('.');
  const [member, to] = keys.map(parseMemberKey);
  if (prefix !== 'console' || member === undefined) return null;
  const ofMember = MEMBER_FAULTS.find((kind) => kind === named);
  if (ofMember !== undefined) return keys.length === 1 ? { kind: ofMember, member } : null;
  const ofLink = LINK_FAULTS.find((kind) => kind === named);
  return ofLink === undefined || to === undefined || keys.length > 2 ? null : { kind: ofLink, member, to };
}

function parseMemberKey(key: string): Who | undefined {
  const [, role, id] = /^(proposer|acceptor|learner)-([1-9]\d{0,8})$/.exec(key) ?? [];
  return role === undefined ? undefined : { role: role as Role, id: Number(id) };
}

export function toFaultLine(hurt: FaultSpec, secondsLeft: number | null): FaultLine {
  const there = 'to' in hurt ? [{ from: hurt.member, to: hurt.to }] : [];
  const back = hurt.kind === 'cut' ? [{ from: hurt.to, to: hurt.member }] : [];
  return { id: formatFaultId(hurt), hurt, text: faultText(hurt), cuts: [...there, ...back], secondsLeft };
}

export function healedText(hurt: FaultSpec): Text {
  const member = nameOf(hurt.member);
  const to = nameOf('to' in hurt ? hurt.to : hurt.member);
  return {
    isolate: text('{member} is no longer cut off', { member }),
    delay: text('messages of {member} are no longer delayed', { member }),
    pause: text('{member} runs again', { member }),
    kill: text('{member} is started again', { member }),
    cut: text('the link between {member} and {to} is no longer cut', { member, to }),
    'one-way': text('messages from {member} to {to} are no longer dropped', { member, to }),
  }[hurt.kind];
}

export function faultText(hurt: FaultSpec): Text {
  const member = nameOf(hurt.member);
  const to = nameOf('to' in hurt ? hurt.to : hurt.member);
  return {
    isolate: text('{member} is cut off from all members', { member }),
    delay: text('messages of {member} are {delayMs} ms late', { member, delayMs: DELAY_MS }),
    pause: text('{member} is paused (SIGSTOP)', { member }),
    kill: text('{member} is killed (SIGKILL)', { member }),
    cut: text('the link between {member} and {to} is cut', { member, to }),
    'one-way': text('messages from {member} to {to} are lost', { member, to }),
  }[hurt.kind];
}
