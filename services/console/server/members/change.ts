/** R17: previews and makes a change to the set of acceptors, with the same code as `synodctl acceptor`. */
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { recommendedLearners } from '#shared/paxos/quorum/losses.ts';
import { idsOf, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { changeText, differencesOf } from '#shared/membership/differences.ts';
import type { Difference } from '#shared/membership/differences.ts';
import type { Acceptors, Plan, RequestedChange } from '#shared/ops/configuration/acceptors.ts';
import { examinePlan } from '#shared/ops/configuration/examine.ts';
import { acceptorsOf, withLocalAddresses } from '#shared/ops/configuration/operator.ts';
import {
  cutOffThen,
  survivableMachineLosses,
  nonVotingBefore,
  nonVotingAfter,
  risksOf,
} from '#shared/ops/configuration/words.ts';
import type { Remark, Risk } from '#shared/ops/configuration/words.ts';
import type { Reach } from '#shared/ops/reach.ts';
import type { ChangePreview, ChangeRequest, Previewed, Side } from '../../api/members.ts';
import type { Text, Assessment } from '../../api/protocol.ts';
import type { ConsoleContext } from '../route.ts';
import { verdict } from './quorums.ts';
import { shellText } from '#shared/ops/text.ts';
import { listText, sentence, verbatim } from '#shared/ops/language.ts';
import { text } from '../language.ts';

/** The risks for which `synodctl` requires --force. */
const FORCED: readonly Risk[] = ['stops', 'unlearned', 'unreached'];
const GRAVE: readonly Risk[] = ['noQuorumNow', 'noQuorumThen', ...FORCED];

export async function previewChange(
  context: ConsoleContext,
  request: ChangeRequest,
  signal: AbortSignal,
): Promise<ChangePreview> {
  const reach = await context.reach();
  const plan = await planChange(connectAcceptors(reach, context, signal), reach, request);
  return previewOf(await examine(plan, reach, context), request);
}

/**
 * Makes a previewed change, and resolves with the new configuration's number once it is agreed. Closing the page does
 * not cancel it.
 */
export async function makeChange(
  context: ConsoleContext,
  request: ChangeRequest,
  previewed: Previewed,
): Promise<number> {
  const reach = await context.reach();
  const acceptors = connectAcceptors(
    reach,
    context,
    // This timeout covers the whole change, which may first have to wait for the previous change to finish.
    AbortSignal.any([
      context.stopping,
      AbortSignal.timeout(Math.max(2 * DEFAULT_TIMING.idleMs, 2 * context.callTimeoutMs)),
    ]),
  );
  const { present, history } = await acceptors.look();
  if (present.id !== previewed.present)
    throw new SynodError(
      'ABORTED',
      `the configuration has changed since the preview: it is number ${present.number} now (${changeText(history, present)}). Preview the change again`,
    );
  const plan = await planChange(acceptors, reach, request);
  // The successor's id covers the previous configuration and every disk. A change after this check is caught too,
  // because acceptors accept only a successor of the current configuration.
  if (plan.successor.id !== previewed.successor)
    throw new SynodError(
      'ABORTED',
      'the change is no longer the one that was previewed: a disk or the configuration differs. Preview it again',
    );
  const { risks = [] } = previewOf(await examine(plan, reach, context), request).previewed;
  // Exempt the risk `weaker`: it is reported only when no worse risk is, so it can appear because things improved.
  if (risks.some((kind) => kind !== 'weaker' && previewed.risks?.includes(kind) === false))
    throw new SynodError('ABORTED', 'the change has a risk that its preview did not show: preview it again');
  return (await acceptors.change(plan)).number;
}

export function previewOf(plan: Plan, request: ChangeRequest): ChangePreview {
  const { present, successor } = plan;
  const risks = risksOf(plan);
  return {
    changes: differencesOf(present, successor).map((each) => describeDifference(each, plan)),
    risks: risks.map((each) => verdict(GRAVE.includes(each.kind) ? 'bad' : 'warn', describeRisk(each, plan))),
    before: sideOf(plan, present, nonVotingBefore(plan)),
    after: sideOf(plan, successor, nonVotingAfter(plan)),
    command: formatCommand(request) + (risks.some(({ kind }) => FORCED.includes(kind)) ? ' --force' : ''),
    previewed: { present: present.id, successor: successor.id, risks: risks.map(({ kind }) => kind) },
  };
}

/**
 * Checks the plan against the cluster. Uses the longer timeout for actions, because `reach.timeoutMs` is meant for
 * polling.
 */
function examine(plan: Plan, reach: Reach, context: ConsoleContext): Promise<Plan> {
  return examinePlan(plan, { ...reach, timeoutMs: context.callTimeoutMs });
}

function connectAcceptors(reach: Reach, context: ConsoleContext, signal: AbortSignal): Acceptors {
  return acceptorsOf({ ...reach, timeoutMs: context.callTimeoutMs }, signal);
}

async function planChange(acceptors: Acceptors, reach: Reach, request: ChangeRequest): Promise<Plan> {
  const plan = await acceptors
    .plan(await withLocalAddresses(toAcceptorChange(request), acceptors, reach))
    .catch((error: unknown) => {
      if (reach.tls === undefined || !(error instanceof SynodError) || error.code !== 'PERMISSION_DENIED') throw error;
      const advice = "Start the console with an operator's certificate in SYNOD_TLS_CERT and SYNOD_TLS_KEY";
      throw new SynodError(error.code, `${error.message}. ${advice}`, 'none', error);
    });
  if ('successor' in plan) return plan;
  const again =
    request.verb === 'replace'
      ? '. To replace a disk once more, start its acceptor with an empty data directory first'
      : '';
  throw new SynodError('ALREADY_EXISTS', `that was the last change: configuration ${plan.number}${again}`);
}

function toAcceptorChange({ verb, id = 0, address, quorum }: ChangeRequest): RequestedChange {
  if (verb === 'quorum') return { quorum };
  return verb === 'remove' ? { remove: [id], quorum } : { [verb]: [{ acceptor: id, address }], quorum };
}

function formatCommand({ verb, id = 0, address, quorum }: ChangeRequest): string {
  if (verb === 'quorum') return `synodctl quorum set ${shellText(quorum ?? '')}`;
  const flag = (name: string, value?: string): string => (value === undefined ? '' : ` --${name} ${shellText(value)}`);
  return `synodctl acceptor ${verb} ${id}${flag('address', address)}${flag('quorum', quorum)}`;
}

function sideOf(plan: Plan, configuration: Configuration, out: readonly number[]): Side {
  const { number, quorum } = configuration;
  const survives = lossVerdict(survivableMachineLosses(plan, configuration));
  const survivesNow = lossVerdict(survivableMachineLosses(plan, configuration, out));
  return { number, acceptors: idsOf(configuration), quorum, survives, survivesNow };
}

function lossVerdict(losses: number): Assessment {
  if (losses < 0) return verdict('bad', text('no quorum'));
  if (losses === 0) return verdict('warn', text('not every loss'));
  return verdict(
    'good',
    losses === 1 ? text('any {losses} loss', { losses }) : text('any {losses} losses', { losses }),
  );
}

function describeDifference(remark: Remark<Difference>, { present, successor }: Plan): Text {
  const id = remark.acceptor ?? 0;
  const [old, next] = [present, successor].map(({ members }) => members.find(({ acceptor }) => acceptor === id));
  // The English sentence comes from the plan. The other values are for the translation.
  return text(`{difference}|${remark.kind}`, {
    difference: sentence(verbatim(remark.text)).en,
    id,
    oldDisk: old?.disk ?? '',
    disk: next?.disk ?? '',
    oldAddress: old?.address ?? '',
    address: next?.address ?? '',
    oldQuorum: present.quorum,
    quorum: successor.quorum,
  });
}

function describeRisk(remark: Remark<Risk>, plan: Plan): Text {
  // The English sentence comes from the plan. The other values are for the translation.
  return text(`{risk}|${remark.kind}`, {
    risk: sentence(verbatim(remark.text)).en,
    acceptor: remark.acceptor ?? 0,
    cutOff: listText(cutOffThen(plan)),
    learners: recommendedLearners(quorumOf(plan.successor)),
  });
}
