/** The first task: what the probe's beats mean, and how far the newcomer has come. Only beats move it on, never clicks. */
import type { Overview } from '../../api/overview.ts';
import { PROBE_LOG } from '../../api/play.ts';
import type { Beat, FaultLine, Playground, TaskStep } from '../../api/play.ts';
import type { Text, Told } from '../../api/protocol.ts';
import { text } from '../../../../shared/ops/language.ts';
import { votesText } from '../../../../shared/ops/diagnosis/render.ts';
import { has } from './hurts.ts';

/** The quorum is the overview's, so that the task and the banner below it agree. */
export interface Seats extends Pick<Overview, 'quorum' | 'verdict'> {
  readonly acceptors: Playground['acceptors'];
  /** The number of acceptors that are neither cut off, paused nor killed. */
  readonly untouched: number;
  readonly hasFaults: boolean;
  /** Why the log of the probe does not go on, if the overview knows. */
  readonly hindrance: Text | undefined;
}

export function seatsOf(
  { members, logs, quorum, verdict }: Pick<Overview, 'members' | 'logs' | 'quorum' | 'verdict'>,
  faults: readonly FaultLine[],
): Seats {
  const all = members.filter(({ role }) => role === 'acceptor');
  // The list of faults knows at once what members take some seconds to notice.
  const untouched = all.filter(
    (each) => !(['isolate', 'pause', 'kill'] as const).some((kind) => has(faults, kind, each)),
  );
  const acceptors = all.map((each) => ({ id: each.id, isAway: !each.counts || !untouched.includes(each) }));
  const hindrance = logs.shown.find(({ log, health }) => log === PROBE_LOG && health === 'bad')?.note;
  return { acceptors, untouched: untouched.length, hasFaults: faults.length > 0, hindrance, quorum, verdict };
}

/** The acceptors that are away, if the value was chosen without any of them. */
function chosenWithout({ slot, voters }: Beat, { acceptors }: Seats): number[] {
  const away = acceptors.filter(({ isAway }) => isAway).map(({ id }) => id);
  return slot === null || away.some((id) => voters.includes(id)) ? [] : away;
}

export function stepAfter(step: TaskStep, beat: Beat, seats: Seats): TaskStep {
  // After a new start, members take some seconds to notice that all is healed.
  if (step === 'done' || (step === 'spare' && !seats.hasFaults)) return step;
  if (beat.slot === null) return seats.quorum.health === 'bad' ? 'heal' : step;
  if (step === 'heal') return 'done';
  return step === 'spare' && chosenWithout(beat, seats).length > 0 ? 'stop' : step;
}

export function hintOf(step: TaskStep, { untouched, quorum: { acceptors: all, needed } }: Seats): Text {
  switch (step) {
    case 'spare':
      return text(
        'Acceptors vote on every value. Cut one of them off. What do you think: will values still be chosen?',
        '接受者为每个值投票。切断其中一个。猜一猜：值还会被选定吗？',
      );
    case 'stop':
      if (needed !== null && untouched < needed)
        return text('Too few acceptors are left now. Watch the next value.', '现在剩下的接受者不够了。看看下一个值。');
      return untouched === needed
        ? text(
            'It went on deciding, but it has no acceptor to spare now. Make it stop with one click.',
            '它还在继续决定，但已经没有多余的接受者了。只点一下，让它停下。',
          )
        : text(
            'It went on deciding. Cut acceptors off, one by one, until it stops.',
            '它还在继续决定。一个一个地切断接受者，直到它停下。',
          );
    case 'heal':
      return text(
        'It has stopped: too few acceptors can vote. It waits rather than guesses, because for all it knows, the others are choosing another value. Now heal it. How few acceptors are enough?',
        '它停下了：能投票的接受者不够。它宁可等待也不猜测，因为它无从知道其余的接受者是否正在选定别的值。现在把它修好。最少要几个接受者？',
      );
    case 'done':
      // With flexible quorums, two groups that can choose need not share an acceptor.
      return needed === null || 2 * needed <= all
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

export function outcomeOf(beat: Beat, seats: Seats): Told {
  return beat.slot === null ? stuckText(beat, seats) : chosenText(beat, seats);
}

function chosenText({ value, voters, waitedMs }: Beat, { quorum: { needed } }: Seats): Told {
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

function stuckText({ value }: Beat, { quorum, verdict, hindrance, untouched }: Seats): Told {
  const stuck = ({ en, zh }: Text): Told => ({
    health: 'bad',
    text: text(`Value ${value} is stuck${en}.`, `值 ${value} 卡住了${zh}。`),
  });
  const because = ({ en, zh }: Text): Told => stuck(text(`: ${en}`, `：${zh}`));
  if (quorum.health === 'bad') return because(votesText(quorum, false));
  // The log may lose its leader or its learners before the members notice that too few acceptors are left, and that is not the cause.
  if (untouched >= (quorum.needed ?? 0)) {
    if (verdict.canDecide === false) return stuck(text(`. ${verdict.title.en}`, `。${verdict.title.zh}`));
    if (hindrance !== undefined) return because(hindrance);
  }
  return {
    health: 'warn',
    text: text(
      `Value ${value} waits. Members take some seconds to notice a change.`,
      `值 ${value} 在等待。成员要过几秒才能察觉变化。`,
    ),
  };
}
