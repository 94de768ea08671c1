/** Previews and makes a leadership transfer, with the same code as `synodctl leader move`. */
import { SynodError } from '#shared/base/errors.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import type { Diagnosis } from '#shared/ops/diagnosis/diagnose.ts';
import { gather } from '#shared/ops/gather.ts';
import { findLatestConfiguration } from '#shared/ops/latest-configuration.ts';
import type { Member } from '#shared/ops/member.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { askToLead } from '#shared/ops/reach.ts';
import { readMovableLog } from '#shared/wire/codec/client.ts';
import type { MovePreview, MoveRequest } from '../../api/members.ts';
import type { Text, Assessment } from '../../api/protocol.ts';
import type { ClusterPoll } from '../overview/live.ts';
import type { ConsoleContext } from '../route.ts';
import { standingOf } from './view.ts';
import { hasQuorum, verdict } from './quorums.ts';
import { stateOf } from './rows.ts';
import { shellName } from '#shared/ops/text.ts';
import { text } from '../language.ts';

/**
 * Rejects with NOT_FOUND if the log or the proposer does not exist, and with ALREADY_EXISTS if that proposer already
 * leads the log.
 */
export async function previewMove(context: ConsoleContext, request: MoveRequest): Promise<MovePreview> {
  const members = await gather(await withCallTimeout(context), {
    log: readMovableLog(request.log),
    all: false,
    logsMax: 1,
  });
  return moveOf({ ...(await context.poll()), members, diagnosis: diagnose({ members }) }, request);
}

/** Computes the preview from a snapshot of the cluster. Throws the same errors as `previewMove`. */
export function moveOf(look: ClusterPoll, { log, to }: MoveRequest): MovePreview {
  const { members, diagnosis } = look;
  const known = diagnosis.logs.find(({ row }) => row.log === log);
  if (known === undefined)
    throw new SynodError('NOT_FOUND', `no member that answers knows a log ${JSON.stringify(log)}`);
  const target = members.find(({ place, id }) => place.role === 'proposer' && id === to);
  if (target === undefined) throw new SynodError('NOT_FOUND', `there is no proposer ${to}`);
  const from = known.leader ?? 0;
  if (from === to) throw new SynodError('ALREADY_EXISTS', `proposer ${to} leads this log already`);
  const unreachable = members.flatMap(({ place, id, response }) =>
    place.role === 'proposer' && typeof response === 'string' ? id : [],
  );
  const mayLead = from === 0 ? unreachable : [];
  return {
    changes: [
      describeTakeover(from, to, mayLead.length === 0),
      text('It asks the acceptors for promises at a higher ballot. Proposals wait meanwhile.'),
      text('Chosen values, the acceptors and the losses that they survive stay as they are.'),
    ],
    risks: [...learnerRisks(diagnosis, to), ...risksOf(target, mayLead, look)],
    command: `synodctl leader move ${log.startsWith('-') ? '-- ' : ''}${shellName(log)} ${to}`,
    previewed: { from, number: findLatestConfiguration(members)?.number ?? 1 },
  };
}

function learnerRisks({ members, voters }: Diagnosis, to: number): Assessment[] {
  const learners = members.filter(({ place, absent }) => place.role === 'learner' && absent !== 'not asked');
  const areUnreachable = learners.length > 0 && learners.every(({ response }) => typeof response === 'string');
  if (!areUnreachable && !voters.proposers.some(({ id, lacksLearner }) => id === to && lacksLearner)) return [];
  return [
    verdict(
      'bad',
      text(
        'Proposer {to} reaches no learner. A new leader needs one, so afterwards the log takes no values until one is back.',
        { to },
      ),
    ),
  ];
}

/**
 * Moves the leadership if the cluster still matches the preview, and resolves with the new leader's id. The request to
 * the proposer is unconditional, so a change between the check and the move goes unnoticed.
 */
export async function makeMove(
  context: ConsoleContext,
  request: MoveRequest,
  previewed: MovePreview['previewed'],
): Promise<number> {
  const { from, number } = (await previewMove(context, request)).previewed;
  if (from !== previewed.from || number !== previewed.number)
    throw new SynodError(
      'ABORTED',
      `the cluster has changed since the preview: ${from === 0 ? 'no proposer that answers' : `proposer ${from}`} leads the log, in configuration ${number}. Preview the move again`,
    );
  return (await askToLead(await withCallTimeout(context), request.log, request.to)).leader;
}

async function withCallTimeout({ reach, callTimeoutMs }: ConsoleContext): Promise<Reach> {
  return { ...(await reach()), timeoutMs: callTimeoutMs };
}

function describeTakeover(from: number, to: number, isKnown: boolean): Text {
  if (from !== 0) return text('Proposer {to} takes the log over from proposer {from}.', { to, from });
  const now = isKnown ? text('The log has no leader.') : text('No proposer that answers leads the log.');
  return text('{now} Proposer {to} becomes its leader.', { now, to });
}

function risksOf(target: Member, mayLead: readonly number[], look: ClusterPoll): Assessment[] {
  const { health, text: state } = stateOf(target, look);
  const standing = standingOf(look);
  return [
    ...mayLead.map((id) => verdict('warn', text('Proposer {id} does not answer, and may be the leader.', { id }))),
    health !== 'good' &&
      verdict(health, text('The state of proposer {id} is “{state}”, so the move may fail.', { id: target.id, state })),
    standing !== undefined &&
      !hasQuorum(standing, 'phase1') &&
      verdict('bad', text('Too few acceptors take part to elect a leader. The log may be left without one.')),
  ].filter((risk) => risk !== false);
}
