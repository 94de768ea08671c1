/** Previews and makes the move of a leader, with the code of `synodctl leader move`. */
import { SynodError } from '../../../../shared/base/errors.ts';
import { diagnose } from '../../../../shared/ops/diagnosis/diagnose.ts';
import type { Diagnosis } from '../../../../shared/ops/diagnosis/diagnose.ts';
import { gather } from '../../../../shared/ops/gather.ts';
import { laterOf } from '../../../../shared/ops/later.ts';
import { text } from '../../../../shared/ops/language.ts';
import type { Member } from '../../../../shared/ops/member.ts';
import type { Reach } from '../../../../shared/ops/reach.ts';
import { askToLead } from '../../../../shared/ops/reach.ts';
import { readMovableLog } from '../../../../shared/wire/codec/client.ts';
import type { MovePreview, MoveWish } from '../../api/members.ts';
import type { Text, Told } from '../../api/protocol.ts';
import type { Look } from '../overview/live.ts';
import type { Setting } from '../route.ts';
import { standingOf } from './picture.ts';
import { hasQuorum, verdict } from './quorums.ts';
import { stateOf } from './rows.ts';
import { shellName } from '../../../../shared/ops/text.ts';

/** Rejects with NOT_FOUND for a log or a proposer that is not there, and with ALREADY_EXISTS if that proposer leads the log. */
export async function previewMove(setting: Setting, wish: MoveWish): Promise<MovePreview> {
  const members = await gather(await patient(setting), { log: readMovableLog(wish.log), all: false, logsMax: 1 });
  return moveOf({ ...(await setting.look()), members, diagnosis: diagnose({ members }) }, wish);
}

/** Throws as `previewMove` rejects. */
export function moveOf(look: Look, { log, to }: MoveWish): MovePreview {
  const { members, diagnosis } = look;
  const known = diagnosis.logs.find(({ row }) => row.log === log);
  if (known === undefined)
    throw new SynodError('NOT_FOUND', `no member that answers knows a log ${JSON.stringify(log)}`);
  const target = members.find(({ place, id }) => place.role === 'proposer' && id === to);
  if (target === undefined) throw new SynodError('NOT_FOUND', `there is no proposer ${to}`);
  const from = known.leader ?? 0;
  if (from === to) throw new SynodError('ALREADY_EXISTS', `proposer ${to} leads this log already`);
  const unreachable = members.flatMap(({ place, id, said }) =>
    place.role === 'proposer' && typeof said === 'string' ? id : [],
  );
  const mayLead = from === 0 ? unreachable : [];
  return {
    changes: [
      takeoverOf(from, to, mayLead.length === 0),
      text(
        'It asks the acceptors for promises at a higher ballot. Proposals wait meanwhile.',
        '它以更高的编号请求接受者作出承诺。在此期间提案需要等待。',
      ),
      text(
        'Chosen values, the acceptors and the losses that they survive stay as they are.',
        '已选定的值、接受者及其能容忍的失效都保持不变。',
      ),
    ],
    risks: [...learnerRisks(diagnosis, to), ...risksOf(target, mayLead, look)],
    command: `synodctl leader move ${log.startsWith('-') ? '-- ' : ''}${shellName(log)} ${to}`,
    previewed: { from, number: laterOf(members)?.number ?? 1 },
  };
}

function learnerRisks({ members, voters }: Diagnosis, to: number): Told[] {
  const learners = members.filter(({ place, absent }) => place.role === 'learner' && absent !== 'not asked');
  const areUnreachable = learners.length > 0 && learners.every(({ said }) => typeof said === 'string');
  if (!areUnreachable && !voters.proposers.some(({ id, lacksLearner }) => id === to && lacksLearner)) return [];
  return [
    verdict(
      'bad',
      `Proposer ${to} reaches no learner. A new leader needs one, so afterwards the log takes no values until one is back.`,
      `提议者 ${to} 联系不到学习者。新的领导者需要学习者，所以迁移之后，在学习者恢复之前该日志不接收值。`,
    ),
  ];
}

/** Resolves with the new leader. Proposers take no condition, so a change between this check and the move goes unnoticed. */
export async function makeMove(setting: Setting, wish: MoveWish, previewed: MovePreview['previewed']): Promise<number> {
  const { from, number } = (await previewMove(setting, wish)).previewed;
  if (from !== previewed.from || number !== previewed.number)
    throw new SynodError(
      'ABORTED',
      `the cluster has changed since the preview: ${from === 0 ? 'no proposer that answers' : `proposer ${from}`} leads the log, in configuration ${number}. Preview the move again`,
    );
  return (await askToLead(await patient(setting), wish.log, wish.to)).leader;
}

async function patient({ reach, patienceMs }: Setting): Promise<Reach> {
  return { ...(await reach()), timeoutMs: patienceMs };
}

function takeoverOf(from: number, to: number, isKnown: boolean): Text {
  if (from !== 0)
    return text(
      `Proposer ${to} takes the log over from proposer ${from}.`,
      `提议者 ${to} 从提议者 ${from} 接管该日志。`,
    );
  const now = isKnown
    ? text('The log has no leader.', '该日志没有领导者。')
    : text('No proposer that answers leads the log.', '有应答的提议者都没有领导该日志。');
  return text(`${now.en} Proposer ${to} becomes its leader.`, `${now.zh}提议者 ${to} 将成为它的领导者。`);
}

function risksOf(target: Member, mayLead: readonly number[], look: Look): Told[] {
  const { health, text: state } = stateOf(target, look);
  const standing = standingOf(look);
  return [
    ...mayLead.map((id) =>
      verdict(
        'warn',
        `Proposer ${id} does not answer, and may be the leader.`,
        `提议者 ${id} 没有应答，它可能是领导者。`,
      ),
    ),
    health !== 'good' &&
      verdict(
        health,
        `The state of proposer ${target.id} is “${state.en}”, so the move may fail.`,
        `提议者 ${target.id} 的状态是“${state.zh}”，迁移可能失败。`,
      ),
    standing !== undefined &&
      !hasQuorum(standing, 'phase1') &&
      verdict(
        'bad',
        'Too few acceptors take part to elect a leader. The log may be left without one.',
        '能参与的接受者太少，无法选出领导者。该日志可能因此没有领导者。',
      ),
  ].filter((risk) => risk !== false);
}
