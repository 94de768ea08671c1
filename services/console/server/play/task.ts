/** The first task: what the probe's beats mean, and how far the newcomer has come. Only beats move it on, never clicks. */
import { SynodError } from '../../../../shared/base/errors.ts';
import { quorumSystem } from '../../../../shared/paxos/quorum/setting.ts';
import type { QuorumSystem } from '../../../../shared/paxos/quorum/quorum.ts';
import { laterOf } from '../../../../shared/view/later.ts';
import type { Beat, Playground, TaskStep, Told } from '../../api/play.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';
import type { Look } from './hurts.ts';

export interface Seats {
  readonly acceptors: Playground['acceptors'];
  /** Whether those that are not away can choose a value. Null: the members do not tell. */
  readonly hasQuorum: boolean | null;
  /** The size of a majority. Null with other quorum systems. */
  readonly needed: number | null;
}

export function seatsOf({ members, faults }: Look): Seats {
  const isIsolated = (id: number): boolean =>
    faults.some(({ hurt }) => hurt?.kind === 'isolate' && hurt.member.role === 'acceptor' && hurt.member.id === id);
  const acceptors = members
    .filter(({ place }) => place.role === 'acceptor')
    .map(({ id, said }) => ({ id, isAway: typeof said === 'string' || isIsolated(id) }))
    .sort((a, b) => a.id - b.id);
  const settings = members.map(({ said }) => (typeof said === 'string' ? '' : said.status.process?.quorumSetting));
  const ids = acceptors.map(({ id }) => id);
  const system = systemOf(laterOf(members)?.quorum ?? settings.find(Boolean) ?? '', ids);
  const present = acceptors.reduce((mask, { isAway }, at) => (isAway ? mask : mask | (1 << at)), 0);
  return {
    acceptors,
    hasQuorum: system?.isPhase2(present) ?? null,
    needed: system?.setting === 'majority' ? Math.floor(ids.length / 2) + 1 : null,
  };
}

function systemOf(setting: string, ids: readonly number[]): QuorumSystem | undefined {
  try {
    return setting === '' ? undefined : quorumSystem(setting, ids);
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}

/** The acceptors that are away, if the value was chosen without any of them. */
function chosenWithout({ slot, voters }: Beat, { acceptors }: Seats): number[] {
  const away = acceptors.filter(({ isAway }) => isAway).map(({ id }) => id);
  return slot === null || away.some((id) => voters.includes(id)) ? [] : away;
}

export function stepAfter(step: TaskStep, beat: Beat, seats: Seats): TaskStep {
  if (step === 'done') return step;
  if (beat.slot === null) return seats.hasQuorum === false ? 'heal' : step;
  if (step === 'heal') return 'done';
  return step === 'spare' && chosenWithout(beat, seats).length > 0 ? 'stop' : step;
}

export function hintOf(step: TaskStep, { acceptors, needed }: Seats): Text {
  const all = acceptors.length;
  const clicks = needed === null ? 0 : acceptors.filter(({ isAway }) => !isAway).length - needed + 1;
  switch (step) {
    case 'spare':
      return text(
        'Acceptors vote on every value. Cut one of them off. What do you think: will values still be chosen?',
        '接受者为每个值投票。切断其中一个。猜一猜：值还会被选定吗？',
      );
    case 'stop':
      return clicks === 1
        ? text(
            'It went on deciding, but it has no acceptor to spare now. One more click stops it. Which one?',
            '它还在继续决定，但已经没有多余的接受者了。再点一下就能让它停下。点哪个？',
          )
        : text(
            'It went on deciding. Cut acceptors off, one by one, until it stops.',
            '它还在继续决定。一个一个地切断接受者，直到它停下。',
          );
    case 'heal':
      return text(
        'You stopped it. It waits rather than guesses: those that you cut off might be deciding something else. Bring acceptors back. How few are enough?',
        '你让它停下了。它宁可等待也不猜测：被切断的那些接受者也许正在决定别的值。把接受者接回来。最少要几个？',
      );
    case 'done':
      return needed === null
        ? text(
            'A quorum is a set of acceptors that is enough to decide. Every new leader must hear from one of those that voted, so nothing that was chosen is lost.',
            '法定人数就是足以作出决定的一组接受者。每个新领导者都必定问到其中一个投过票的，所以被选定的值不会丢失。',
          )
        : text(
            `That is a quorum: any ${needed} of the ${all} acceptors, no matter which. Two such groups always share an acceptor, which remembers its vote, so they can never choose different values for one slot.`,
            `这就是法定人数：${all} 个接受者中的任意 ${needed} 个，不论是哪几个。任何两组都至少共有一个接受者，它记得自己的投票，所以两组绝不会为同一个槽位选定不同的值。`,
          );
  }
}

function acceptorsText(ids: readonly number[]): Text {
  const en = ids.length === 1 ? `acceptor ${ids.join()}` : `acceptors ${ids.slice(0, -1).join(', ')} and ${ids.at(-1)}`;
  return text(en, `接受者 ${ids.join('、')}`);
}

export function outcomeOf(beat: Beat | undefined, seats: Seats): Told {
  if (beat === undefined) return { health: 'unknown', text: text('No value is proposed yet.', '还没有提议任何值。') };
  return beat.slot === null ? stuckText(beat, seats) : chosenText(beat, seats);
}

function chosenText({ value, voters, waitedMs }: Beat, { needed }: Seats): Told {
  const seconds = Math.round(waitedMs / 1_000);
  const after = waitedMs < 1_000 ? text('') : text(` after ${seconds} s`, `等了 ${seconds} 秒后`);
  // A learner may answer a retry, and knows of no votes.
  const isKnown = voters.length >= (needed ?? 1);
  const who = acceptorsText(voters);
  const takes = needed === null ? text('') : text(` It takes ${needed} votes.`, `需要 ${needed} 票。`);
  const by = isKnown ? text(`: ${who.en} voted.${takes.en}`, `：${who.zh} 投了票。${takes.zh}`) : text('.', '。');
  return {
    health: 'good',
    text: text(`Value ${value} was chosen${after.en}${by.en}`, `值 ${value} ${after.zh}被选定${by.zh}`),
  };
}

function stuckText({ value }: Beat, { acceptors, hasQuorum, needed }: Seats): Told {
  const left = acceptors.filter(({ isAway }) => !isAway).length;
  if (hasQuorum !== false)
    return {
      health: 'warn',
      text: text(
        `Value ${value} waits, though enough acceptors are there. A leader has to reach them first.`,
        `值 ${value} 在等待，尽管接受者够多。先得有领导者联系上它们。`,
      ),
    };
  const takes =
    needed === null ? text('that is no quorum', '不构成法定人数') : text(`it takes ${needed}`, `而需要 ${needed} 个`);
  return {
    health: 'bad',
    text: text(
      `Value ${value} is stuck: ${left} of ${acceptors.length} acceptors can vote, and ${takes.en}.`,
      `值 ${value} 卡住了：${acceptors.length} 个接受者中有 ${left} 个能投票，${takes.zh}。`,
    ),
  };
}
