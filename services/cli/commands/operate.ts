/** `synodctl leader move` and `synodctl learner forget`: what an operator has a cluster do. */
import { clientHeader } from '../../../shared/client/client.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { NoAnswer } from '../../../shared/host/discovery/directory.ts';
import { readMovableLog } from '../../../shared/wire/codec/client.ts';
import { LearnerServiceService } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { OK, parseNumber } from '../context.ts';
import { askAny, askToLead, untilInterrupted } from '../../../shared/ops/reach.ts';
import type { Context } from '../context.ts';
import { showLine, showName } from '../../../shared/ops/text.ts';
import { ballotText } from '../../../shared/ops/log-rows.ts';

export async function moveLeader(log: string, proposer: string, context: Context): Promise<number> {
  readMovableLog(log);
  const to = proposer === 'any' ? 0 : parseNumber(proposer.replace(/^proposer-/, ''), 'PROPOSER', 1, 65_535);
  context.io.changing?.();
  const answer = await askToLead(context, log, to);
  const ballot = ballotText(answer.ballot);
  const { from, leader } = answer;
  if (context.json) context.io.out(JSON.stringify({ log, from: from ?? null, leader, ballot }));
  else
    context.io.out(
      `${showName(log)} is led by proposer ${leader} at ballot ${ballot ?? '–'}` +
        (from === undefined ? '' : from === leader ? ', as before' : ` (before: proposer ${from})`),
    );
  if (from !== leader && (await untilInterrupted(areLearnersUnreachable(context), context.io.signal)) === true)
    context.io.err('no learner answers: if this log has values, its new leader may take no more until one is back');
  return OK;
}

/** False also if the endpoints name none, or DNS does not answer. */
async function areLearnersUnreachable(context: Context): Promise<boolean> {
  if (context.endpoints.notFound.get('learner')?.cause instanceof NoAnswer) return false;
  const request = { header: clientHeader() };
  return askAny(context, 'learner', LearnerServiceService.status, request, { repeatable: true }).then(
    () => false,
    (error: unknown) => error instanceof ClientError && (error.unreachable || error.silent),
  );
}

export async function forgetLearner(learner: string, force: boolean, context: Context): Promise<number> {
  const isDisk = /^[0-9a-f]{32}$/.test(learner);
  const request = {
    header: clientHeader(),
    learnerDisk: isDisk ? Buffer.from(learner, 'hex') : new Uint8Array(0),
    learner: isDisk ? 0 : parseNumber(learner, 'LEARNER (its number, or the 32 hex digits of its disk)', 1, 65_535),
    force,
  };
  context.io.changing?.();
  const answer = await askAny(context, 'learner', LearnerServiceService.forgetLearner, request, {
    repeatable: true,
  });
  const disk = Buffer.from(answer.learnerDisk).toString('hex');
  const { acceptors, missing, lost, freed, keptBecause } = answer;
  const start = freed.length === 0 ? {} : { freed, keptBecause };
  if (context.json) context.io.out(JSON.stringify({ disk, acceptors, missing, lost, ...start }));
  else {
    const whose = isDisk
      ? `the learner with disk ${disk}`
      : `learner ${learner}${disk === '' ? '' : ` (disk ${disk})`}`;
    if (freed.length > 0) context.io.out(`acceptors ${freed.join(', ')} no longer wait for ${whose}`);
    context.io.out(
      keptBecause === ''
        ? `${whose} is forgotten: it is no longer on the list of members`
        : showLine(
            `It is not forgotten, so the next restart waits for it again (${keptBecause}). If it is gone for good, run synodctl learner forget ${learner} once the cluster is ready`,
          ),
    );
    for (const line of lost) context.io.out(showLine(`lost: ${line}`));
  }
  return OK;
}
