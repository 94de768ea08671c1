/** `synodctl log trim`, `keep`, `end` and `kept` set and show how much of a log the learners keep. */
import { ClientError } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { sizeText } from '#shared/process/config/units.ts';
import type { Retention, RetentionCommand, RetentionList, RetentionResult } from '#shared/machine/retention.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { OK, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { names } from '#shared/ops/configuration/words.ts';
import { pollMember } from '#shared/ops/gather.ts';
import { untilInterrupted } from '#shared/ops/reach.ts';
import { UsageError } from '#shared/base/usage.ts';
import { countText, showName, readName } from '#shared/ops/text.ts';
import type { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import { confirmDeletion } from '../io.ts';
import { executeAsSeen } from './machine.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber, size, orNone, applyLimit } from '../parse.ts';

const MACHINE = 'retention';
/**
 * The time limit for a learner's report on a log, in milliseconds. It is short, so that an unreachable learner does not
 * hold up the command.
 */
const BRIEF_MS = 2_000;

const trim = clusterCommand({
  name: 'trim',
  summary: 'Permanently delete the oldest entries of a log, at all learners.',
  examples: ['synodctl log trim orders --below 100000'],
  takes: syntax()
    .argument('<log>', 'the name of the log', readName)
    .option('--below <slot>', 'the first slot to keep', wholeNumber('--below', 1))
    .option('--yes', 'do not ask for confirmation at a terminal'),
  async run([log], { below, yes }, context) {
    if (below === undefined) throw new UsageError('--below SLOT is needed: the slots below it are dropped for good');

    const prepare = async (): Promise<RetentionCommand> => {
      const loss = `The slots below ${below} will be deleted for good.`;
      await confirmDeletion(context.io, yes, async () => `${await describeSlots(log, context)} ${loss}`);
      return { trim: log, below };
    };
    const kept = await change(log, prepare, context);
    if (kept.below > below)
      context.io.err(`Nothing has changed: the log was trimmed below slot ${kept.below} already.`);
    return OK;
  },
});

const keep = clusterCommand({
  name: 'keep',
  summary: 'Keep only the latest entries of a log from now on.',
  details: 'A limit that you do not give stays as it is; the value none removes a limit.',
  examples: ['synodctl log keep orders --slots 1000000 --bytes 1GiB', 'synodctl log keep orders --slots none'],
  takes: syntax()
    .argument('<log>', 'the name of the log', readName)
    .option(
      '--slots <n>',
      'keep the latest n slots (up to 255 more may remain), or none',
      orNone(wholeNumber('--slots', 1)),
    )
    .option('--bytes <size>', 'keep about this many bytes on disk, such as 512MiB, or none', orNone(size('--bytes'))),
  async run([log], { slots, bytes }, context) {
    if ((slots ?? bytes) === undefined)
      throw new UsageError('name a limit: --slots or --bytes. To keep everything, give --slots none --bytes none');

    // The state machine replaces both limits, so the command repeats the one that is to stay.
    const prepare = async (client: SynodClient): Promise<RetentionCommand> => {
      const present = await findLimits(client, log);
      return { keep: log, slots: applyLimit(slots, present?.slots), bytes: applyLimit(bytes, present?.bytes) };
    };
    await change(log, prepare, context);
    return OK;
  },
});

const end = clusterCommand({
  name: 'end',
  summary: 'Permanently delete a whole log.',
  details: 'Its name can never be used again.',
  examples: ['synodctl log end orders-2024'],
  takes: syntax()
    .argument('<log>', 'the name of the log', readName)
    .option('--empty', 'end the log even if it has no values, or new acceptors cannot inherit it')
    .option('--yes', 'do not ask for confirmation at a terminal'),
  async run([log], { empty, yes }, context) {
    const prepare = async (): Promise<RetentionCommand> => {
      const loss = 'It will be deleted for good, and no log can have its name again.';
      await confirmDeletion(context.io, yes, async () => `${await describeSlots(log, context)} ${loss}`);
      return { end: log, ...(empty === true ? { empty } : {}) };
    };
    await change(log, prepare, context, true);
    return OK;
  },
});

const showLimits = clusterCommand({
  name: 'kept',
  summary: 'Show the retention limits of all logs.',
  examples: ['synodctl log kept'],
  takes: syntax(),
  run(_args, _flags, context) {
    return withClient(context, ['learner'], async (client) => {
      for await (const { logs, more, ended } of pagesOfLimits(client)) {
        for (const { log, ...kept } of logs) printLimits(log, kept, context);
        if (!more && ended > 0) context.print([], () => `${ended} ${ended === 1 ? 'log was' : 'logs were'} ended`);
      }
      return OK;
    });
  },
});

export const retentionCommands = [trim, keep, end, showLimits];

async function findLimits(client: SynodClient, log: string): Promise<Retention | undefined> {
  for await (const { logs } of pagesOfLimits(client)) {
    const found = logs.find((each) => each.log === log);
    if (found !== undefined) return found;
  }
  return undefined;
}

async function* pagesOfLimits(client: SynodClient): AsyncGenerator<RetentionList, void, undefined> {
  for (let after: string | undefined; ;) {
    const page = decodeJson(await client.ask(MACHINE, encodeJson({ after }))) as RetentionList;
    yield page;
    if (!page.more) return;
    after = page.logs.at(-1)?.log;
  }
}

async function describeSlots(log: string, context: Context): Promise<string> {
  const copies = await askAboutLog(log, context);
  if (copies.length === 0) return `No learner reports the size of log ${showName(log)}.`;
  const first = Math.min(...copies.map((copy) => copy.first));
  const end = Math.max(...copies.map((copy) => copy.applied));
  return `Log ${showName(log)} holds ${countText(end - first, 'slot')}, from slot ${first} on.`;
}

/** Executes a retention command and prints the result. Returns the log's new limits. */
async function change(
  log: string,
  prepare: (client: SynodClient) => Promise<RetentionCommand>,
  context: Context,
  isEnding = false,
): Promise<Retention> {
  const result = (await withClient(context, ['learner'], (client) =>
    executeAsSeen(client, MACHINE, () => prepare(client), context),
  )) as RetentionResult;
  if (result.refused !== undefined) throw new ClientError('FAILED_PRECONDITION', result.refused, 'none');
  if (result.ended === true && !isEnding)
    throw new ClientError('FAILED_PRECONDITION', `log "${log}" was ended, so nothing of it is kept`, 'none');
  printLimits(log, result, context);
  await untilInterrupted(warnOfStops(log, result, context), context.io.signal);
  return result;
}

/**
 * Warns if a learner has stopped a log that the limits depend on. Limits are stored in a log of their own, so the
 * command succeeds even if they cannot take effect yet.
 */
async function warnOfStops(log: string, { below, slots, bytes, ended }: Retention, context: Context): Promise<void> {
  if (ended !== true && below === 0 && slots === undefined && bytes === undefined) return;
  // Ending works even if the log itself is stopped.
  const needed = ended === true ? [RETENTION_LOG] : [log, RETENTION_LOG];
  const warn = async (each: string): Promise<void> => {
    const learners = (await askAboutLog(each, context)).flatMap(({ id, stopped }) => (stopped === '' ? [] : id));
    if (learners.length === 0) return;
    context.io.err(
      `Warning: log ${showName(each)} is stopped at ${names(learners, 'learner')}, so the entries of ${showName(log)} may stay there until it goes on. See synodctl status`,
    );
  };
  await Promise.all(needed.map(warn));
}

/** Returns the status of the log at each learner that has it, with the learner's id. */
async function askAboutLog(log: string, context: Context): Promise<(LearnerLog & { readonly id: number })[]> {
  const brief = { ...context, timeoutMs: Math.min(context.timeoutMs, BRIEF_MS) };
  const members = await Promise.all(
    context.endpoints.of('learner').map((place) => pollMember(place, { log, all: true, logsMax: 1 }, brief)),
  );
  return members.flatMap(({ id, response }) =>
    typeof response !== 'string' && response.role === 'learner' ? response.logs.map((each) => ({ ...each, id })) : [],
  );
}

function printLimits(log: string, kept: Retention, { print }: Context): void {
  const { below, slots = null, bytes = null, ended = false } = kept;
  print({ log, below, slots, bytes, ended }, () => `${showName(log)}: ${keptText(kept)}`);
}

/** Describes the limits of a log in words. */
export function keptText({ below, slots, bytes, ended = false }: Retention): string {
  if (ended) return 'ended; nothing is kept, and no log can have this name again';
  const limits = [
    ...(below === 0 ? [] : [`the slots from ${below} on`]),
    ...(slots === undefined ? [] : [slots === 1 ? 'the latest slot' : `the latest ${slots} slots`]),
    ...(bytes === undefined ? [] : [`the latest ${sizeText(bytes)}`]),
  ];
  if (limits.length === 0) return 'no limit; what was dropped earlier stays gone';
  const more = `up to ${CHECKPOINT_SPACING.slots - 1} older slots may stay and can still be read`;
  return `learners keep only ${limits.join(', and of these ')}, but ${more}`;
}
