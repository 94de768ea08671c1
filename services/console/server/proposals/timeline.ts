/**
 * Puts the steps of a story on one time line. The clocks of machines differ, so a member's steps are moved, all by the same amount, if one
 * of its messages would otherwise arrive before it was sent. The time between two steps of one member is always what it measured.
 */
import { memberShort } from '../../../../shared/client/trace.ts';
import type { Traced, TraceMember } from '../../../../shared/client/trace.ts';
import { sameBallot } from '../../../../shared/paxos/ballot.ts';
import { stepOf } from '../../../../shared/ops/trace/words.ts';
import { sameMember } from './story.ts';

export interface Timed {
  readonly event: Traced;
  /** Milliseconds since the first step. */
  readonly ms: number;
  /** The sending of a message that is received here. */
  readonly sent: Traced | undefined;
}

export interface Timeline {
  /** The earliest first. */
  readonly timed: readonly Timed[];
  /** The members whose steps were moved, by how many milliseconds. */
  readonly moved: readonly { readonly member: TraceMember; readonly ms: number }[];
}

export function timelineOf(events: readonly Traced[]): Timeline {
  const sends = events.filter(({ kind }) => kind === 'sent');
  const sendings = new Map(events.map((event) => [event, sendingOf(event, sends)]));
  const messages = [...sendings].flatMap(([received, sent]) => (sent === undefined ? [] : [{ sent, received }]));
  // Acceptors first: the proposers and learners of a story are each linked to them, or to a proposer that is.
  const leader = sends.find(({ message }) => message === 'accept')?.member;
  const rank = (member: TraceMember): number =>
    leader !== undefined && sameMember(member, leader) ? 0 : member.role === 'acceptor' ? 1 : 2;
  const members = [...new Map(events.map(({ member }) => [memberShort(member), member])).values()];
  const shifts = new Map<string, number>();
  const timeOf = ({ member, wallMs }: Traced): number => wallMs + (shifts.get(memberShort(member)) ?? NaN);
  for (const member of members.sort((a, b) => rank(a) - rank(b))) {
    let [least, most] = [-Infinity, Infinity];
    for (const { sent, received } of messages) {
      // A member that has no place yet gives NaN, which limits nothing.
      const [early, late] = [timeOf(sent) - received.wallMs, timeOf(received) - sent.wallMs];
      if (sameMember(received.member, member) && early > least) least = early;
      if (sameMember(sent.member, member) && late < most) most = late;
    }
    shifts.set(memberShort(member), shiftWithin(least, most));
  }
  const start = Math.min(...events.map(timeOf));
  const timed = events.map((event) => ({ event, ms: timeOf(event) - start, sent: sendings.get(event) }));
  const isReceipt = ({ sent }: Timed): number => Number(sent !== undefined);
  const order = (a: Timed, b: Timed): number =>
    sameMember(a.event.member, b.event.member) ? a.event.sequence - b.event.sequence : isReceipt(a) - isReceipt(b);
  return {
    timed: timed.sort((a, b) => (Math.abs(a.ms - b.ms) < 0.0005 ? order(a, b) : a.ms - b.ms)),
    moved: members.map((member) => ({ member, ms: shifts.get(memberShort(member)) ?? 0 })).filter(({ ms }) => ms !== 0),
  };
}

/** None if that is possible. Otherwise both ways of a round trip are taken to be equally long. */
function shiftWithin(least: number, most: number): number {
  if (least <= 0 && most >= 0) return 0;
  if (Number.isFinite(least) && Number.isFinite(most)) return (least + most) / 2;
  return least > 0 ? least + 0.001 : most - 0.001;
}

function sendingOf(event: Traced, sends: readonly Traced[]): Traced | undefined {
  if (event.kind !== 'received') return undefined;
  const { peer, ballot } = event;
  return sends.find(
    (sent) =>
      sameMember(sent.member, peer) &&
      stepOf(sent) === stepOf(event) &&
      (ballot === undefined || (sent.ballot !== undefined && sameBallot(sent.ballot, ballot))),
  );
}
