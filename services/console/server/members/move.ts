/** Previews and makes the move of a leader, with the code of `synodctl leader move`. */
import { SynodError } from '../../../../shared/base/errors.ts';
import { gather } from '../../../../shared/view/gather.ts';
import { laterOf } from '../../../../shared/view/later.ts';
import { askToLead } from '../../../../shared/view/leader.ts';
import type { Member } from '../../../../shared/view/member.ts';
import type { Reach } from '../../../../shared/view/reach.ts';
import { readClientLog } from '../../../../shared/wire/codec/client.ts';
import type { MovePreview, MoveWish, Verdict } from '../../api/members.ts';
import { text } from '../route.ts';
import { ACT_MS, quoted } from './change.ts';
import { standingOf } from './picture.ts';
import { hasQuorum, verdict } from './quorums.ts';
import { answersOf, leadersOf, rowOf } from './rows.ts';

/** Rejects with NOT_FOUND for a log or a proposer that is not there, and with ALREADY_EXISTS if that proposer leads the log. */
export async function previewMove(reach: Reach, { log, to }: MoveWish): Promise<MovePreview> {
  const members = await gather(reach, { log: readClientLog(log), all: false, logsMax: 1 });
  if (answersOf(members).every(({ logs }) => logs.length === 0))
    throw new SynodError('NOT_FOUND', `no member that answers knows a log ${JSON.stringify(log)}`);
  const target = members.find(({ place, id }) => place.role === 'proposer' && id === to);
  if (target === undefined) throw new SynodError('NOT_FOUND', `there is no proposer ${to}`);
  const from = leadersOf(members).get(log) ?? 0;
  if (from === to) throw new SynodError('ALREADY_EXISTS', `proposer ${to} leads this log already`);
  return {
    changes: [
      from === 0
        ? text(
            `The log has no leader. Proposer ${to} becomes its leader.`,
            `该日志没有领导者。提议者 ${to} 将成为它的领导者。`,
          )
        : text(
            `Proposer ${to} takes the log over from proposer ${from}.`,
            `提议者 ${to} 从提议者 ${from} 接管该日志。`,
          ),
      text(
        'It asks the acceptors for promises at a higher ballot. Proposals wait meanwhile.',
        '它以更高的编号请求接受者作出承诺。在此期间提议需要等待。',
      ),
      text(
        'Chosen values, the acceptors and the losses that they survive stay as they are.',
        '已选定的值、接受者及其能容忍的失效都保持不变。',
      ),
    ],
    risks: risksOf(target, members),
    command: `synodctl leader move ${quoted(log)} ${to}`,
    previewed: { from, number: laterOf(members)?.number ?? 1 },
  };
}

/** Resolves with the new leader. Proposers take no condition, so a change between this check and the move goes unnoticed. */
export async function makeMove(reach: Reach, wish: MoveWish, previewed: MovePreview['previewed']): Promise<number> {
  const { from, number } = (await previewMove(reach, wish)).previewed;
  if (from !== previewed.from || number !== previewed.number)
    throw new SynodError(
      'ABORTED',
      `the cluster has changed since the preview: ${from === 0 ? 'nobody' : `proposer ${from}`} leads the log, in configuration ${number}. Preview the move again`,
    );
  return (await askToLead({ ...reach, timeoutMs: ACT_MS }, wish.log, wish.to)).leader;
}

function risksOf(target: Member, members: readonly Member[]): Verdict[] {
  const { health, text: state } = rowOf(target, members).state;
  const standing = standingOf(members);
  return [
    health !== 'good' &&
      verdict(
        health,
        `Proposer ${target.id} is ${state.en}, so the move may fail.`,
        `提议者 ${target.id} ${state.zh}，迁移可能失败。`,
      ),
    standing !== undefined &&
      !hasQuorum(standing, 'phase1') &&
      verdict(
        'bad',
        'Too few acceptors answer to elect a leader. The log may be left without one.',
        '应答的接受者太少，无法选出领导者。该日志可能因此没有领导者。',
      ),
  ].filter((risk) => risk !== false);
}
