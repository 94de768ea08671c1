/** `synodctl log trim`, `log keep` and `log end`: how much of a log the learners keep. */
import { ClientError } from '../../../shared/client/index.ts';
import { sizeText } from '../../../shared/process/config/values.ts';
import type { Retention, RetentionCommand, RetentionList, RetentionResult } from '../../../shared/machine/retention.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import { CHECKPOINT_SLOTS } from '../../../shared/replica/types.ts';
import { OK, parseNumber, parseSize, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { names } from '../../../shared/ops/configuration/words.ts';
import { askPlace } from '../../../shared/ops/gather.ts';
import { untilInterrupted } from '../../../shared/ops/reach.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { showName } from '../../../shared/ops/text.ts';
import { askBytes, executeAsSeen } from './machine.ts';

export interface RetentionOptions {
  readonly below?: string;
  readonly slots?: string;
  readonly bytes?: string;
  readonly empty?: boolean;
}

const MACHINE = 'retention';
/** The command has taken effect, so an unreachable learner must not hold up its end for long. Milliseconds. */
const BRIEF_MS = 2_000;

export async function trimLog(log: string, { below }: RetentionOptions, context: Context): Promise<number> {
  if (below === undefined) throw new UsageError('--below SLOT is needed: the slots below it are dropped for good');
  return change({ trim: log, below: parseNumber(below, '--below', 1) }, log, context);
}

export async function keepOfLog(log: string, options: RetentionOptions, context: Context): Promise<number> {
  const slots = options.slots === undefined ? {} : { slots: parseNumber(options.slots, '--slots', 1) };
  const bytes = options.bytes === undefined ? {} : { bytes: parseSize(options.bytes, '--bytes') };
  return change({ keep: log, ...slots, ...bytes }, log, context);
}

export async function endLog(log: string, { empty }: RetentionOptions, context: Context): Promise<number> {
  return change({ end: log, ...(empty === true ? { empty } : {}) }, log, context);
}

export async function showRetention(context: Context): Promise<number> {
  for (let after: string | undefined; ;) {
    const question = encodeJson({ after });
    const { logs, more, ended } = decodeJson(await askBytes(MACHINE, question, context)) as RetentionList;
    for (const { log, ...kept } of logs) print(log, kept, context);
    after = logs.at(-1)?.log;
    if (more) continue;
    if (ended > 0 && !context.json) context.io.out(`${ended} ${ended === 1 ? 'log was' : 'logs were'} ended`);
    return OK;
  }
}

async function change(command: RetentionCommand, log: string, context: Context): Promise<number> {
  const result = (await withClient(context, ['learner'], (client) =>
    executeAsSeen(client, MACHINE, command, context),
  )) as RetentionResult;
  if (result.refused !== undefined) throw new ClientError('FAILED_PRECONDITION', result.refused, 'none');
  if (result.ended === true && !('end' in command))
    throw new ClientError('FAILED_PRECONDITION', `log "${log}" was ended, so nothing of it is kept`, 'none');
  print(log, result, context);
  if ('trim' in command && result.below > command.below)
    context.io.err(`Nothing has changed: the log was trimmed below slot ${result.below} already.`);
  await untilInterrupted(warnOfStops(log, result, context), context.io.signal);
  return OK;
}

/** Limits are chosen in a log of their own, so they are acknowledged also where a stopped log keeps them from taking effect. */
async function warnOfStops(log: string, { below, slots, bytes, ended }: Retention, context: Context): Promise<void> {
  if (ended !== true && below === 0 && slots === undefined && bytes === undefined) return;
  // Ending works even if the log itself is stopped.
  const needed = ended === true ? [RETENTION_LOG] : [log, RETENTION_LOG];
  const warn = async (each: string): Promise<void> => {
    const learners = await stoppedAt(each, context);
    if (learners.length === 0) return;
    context.io.err(
      `Warning: log ${showName(each)} is stopped at ${names(learners, 'learner')}, so the entries of ${showName(log)} may stay there until it goes on. See synodctl status`,
    );
  };
  await Promise.all(needed.map(warn));
}

/** The learners that say that a log is stopped. */
async function stoppedAt(log: string, context: Context): Promise<number[]> {
  const brief = { ...context, timeoutMs: Math.min(context.timeoutMs, BRIEF_MS) };
  const members = await Promise.all(
    context.endpoints.of('learner').map((place) => askPlace(place, { log, all: true, logsMax: 1 }, brief)),
  );
  return members.flatMap(({ id, said }) =>
    typeof said !== 'string' && said.role === 'learner' && said.logs.some(({ stopped }) => stopped !== '') ? id : [],
  );
}

function print(log: string, kept: Retention, { io, json }: Context): void {
  const { below, slots = null, bytes = null, ended = false } = kept;
  io.out(json ? JSON.stringify({ log, below, slots, bytes, ended }) : `${showName(log)}: ${keptText(kept)}`);
}

/** What is kept of a log, for people. */
export function keptText({ below, slots, bytes, ended = false }: Retention): string {
  if (ended) return 'ended; nothing is kept, and no log can have this name again';
  const limits = [
    ...(below === 0 ? [] : [`the slots from ${below} on`]),
    ...(slots === undefined ? [] : [slots === 1 ? 'the latest slot' : `the latest ${slots} slots`]),
    ...(bytes === undefined ? [] : [`the latest ${sizeText(bytes)}`]),
  ];
  if (limits.length === 0) return 'no limit; what was dropped earlier stays gone';
  const more = `up to ${CHECKPOINT_SLOTS - 1} older slots may stay and can still be read`;
  return `learners keep only ${limits.join(', and of these ')}, but ${more}`;
}
