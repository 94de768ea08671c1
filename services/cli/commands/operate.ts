/** `synodctl leader move` and `synodctl learner forget`. */
import { clientHeader } from '#shared/client/client.ts';
import { ClientError } from '#shared/client/index.ts';
import { NoAnswer } from '#shared/host/discovery/directory.ts';
import { readMovableLog } from '#shared/wire/codec/client.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { OK } from '../context.ts';
import { askAny, askToLead, untilInterrupted } from '#shared/ops/reach.ts';
import type { Context } from '../context.ts';
import { showLine, showName, readName } from '#shared/ops/text.ts';
import { ballotText } from '#shared/ops/log-rows.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import { parseNumber } from '../parse.ts';

const move = clusterCommand({
  name: 'move',
  summary: 'Move the leadership of a log to another proposer.',
  examples: ['synodctl leader move orders 2'],
  takes: syntax()
    .argument('<log>', 'the name of the log', readName)
    .argument('<proposer>', 'such as 2 or proposer-2, or any', parseProposer),
  async run([log, to], _flags, context) {
    readMovableLog(log);

    context.io.changing?.();
    const answer = await askToLead(context, log, to);
    const ballot = ballotText(answer.ballot);
    const { from, leader } = answer;
    context.print(
      { log, from: from ?? null, leader, ballot },
      () =>
        `${showName(log)} is led by proposer ${leader} at ballot ${ballot ?? '–'}` +
        (from === undefined ? '' : from === leader ? ', as before' : ` (before: proposer ${from})`),
    );
    if (from !== leader && (await untilInterrupted(areLearnersUnreachable(context), context.io.signal)) === true)
      context.io.err('no learner answers: if this log has values, its new leader may take no more until one is back');
    return OK;
  },
});

export const leaderCommands = group('leader', 'Move the leadership of a log.', [move]);

/** Returns the id of the proposer; 0 stands for any. */
function parseProposer(given: string): number {
  return given === 'any' ? 0 : parseNumber(given.replace(/^proposer-/, ''), 'PROPOSER', 1, 65_535);
}

/**
 * Whether no learner answers. Returns false if that cannot be told, because the endpoints name no learner or DNS does
 * not answer.
 */
async function areLearnersUnreachable(context: Context): Promise<boolean> {
  if (context.endpoints.notFound.get('learner')?.cause instanceof NoAnswer) return false;
  const request = { header: clientHeader() };
  return askAny(context, 'learner', LearnerServiceService.status, request, { repeatable: true }).then(
    () => false,
    (error: unknown) => error instanceof ClientError && (error.unreachable || error.silent),
  );
}

const forget = clusterCommand({
  name: 'forget',
  summary: 'Remove a learner from the list of members.',
  examples: ['synodctl learner forget 2'],
  takes: syntax()
    .argument('<learner>', 'its number, or the id of its disk')
    .option(
      '--force',
      'even if too few learners would then hold the values that acceptors have dropped, or this one may have the only intact copy of a log',
    ),
  async run([learner], { force = false }, context) {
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
    context.print({ disk, acceptors, missing, lost, ...start }, () => {
      const whose = isDisk
        ? `the learner with disk ${disk}`
        : `learner ${learner}${disk === '' ? '' : ` (disk ${disk})`}`;
      return [
        ...(freed.length > 0 ? [`acceptors ${freed.join(', ')} no longer wait for ${whose}`] : []),
        keptBecause === ''
          ? `${whose} is forgotten: it is no longer on the list of members`
          : showLine(
              `It is not forgotten, so the next restart waits for it again (${keptBecause}). If it is gone for good, run synodctl learner forget ${learner} once the cluster is ready`,
            ),
        ...lost.map((line) => showLine(`lost: ${line}`)),
      ];
    });
    return OK;
  },
});

export const learnerCommands = group('learner', 'Forget a learner that will not come back.', [forget]);
