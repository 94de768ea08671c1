/**
 * `synodctl acceptor replace|add|remove`, `quorum set` and `configuration history`. R17: the acceptors and the quorum
 * system change only by agreeing on a new configuration.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Newcomer } from '#shared/reconfiguration/plan.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { isQuorumSetting, QUORUM_FORMS } from '#shared/paxos/quorum/setting.ts';
import { parseHostPort } from '#shared/process/config/values.ts';
import { localClusters } from '#shared/client/local-clusters.ts';
import { changeText } from '#shared/membership/differences.ts';
import { acceptorsOf, withLocalAddresses } from '#shared/ops/configuration/operator.ts';
import type { Acceptors, OnProgress, Plan, RequestedChange } from '#shared/ops/configuration/acceptors.ts';
import { examinePlan } from '#shared/ops/configuration/examine.ts';
import {
  agreeingText,
  doneLines,
  historyLines,
  survivableMachineLosses,
  nonVotingBefore,
  nonVotingAfter,
  planLines,
  progressLines,
  risksOf,
  warningsOf,
  formatChangeTime,
} from '#shared/ops/configuration/words.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';
import { EXIT, PartialError } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { requireYes } from '../io.ts';
import { showLine } from '#shared/ops/text.ts';
import { InvalidArgumentError } from '@commander-js/extra-typings';
import { START } from '#shared/client/local-ports.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { parseNumber } from '../parse.ts';
import { createOutput } from '../output.ts';

export type Verb = 'replace' | 'add' | 'remove' | 'quorum';

/** The minimum time between two progress lines, in milliseconds. */
const PROGRESS_MS = 1_000;

const CHANGE_FLAGS = syntax()
  .option(
    '--address <host:port>',
    'where the other members reach the new acceptor (default: where they expect it)',
    once,
  )
  .option('--replace <list>', 'in the same step, replace these acceptors: ID[=HOST:PORT],…', joinWithCommas)
  .option('--add <list>', 'in the same step, add these acceptors: ID[=HOST:PORT],…', joinWithCommas)
  .option('--remove <list>', 'in the same step, remove these acceptors: ID,…', joinWithCommas)
  .option('--quorum <system>', 'in the same step, set the quorum system (see synodctl quorum)', once)
  .option('--dry-run', 'only explain what would change')
  .option('--yes', 'do not ask for confirmation')
  .option('--force', 'continue even if some members cannot reach the acceptors that they will need')
  .option('--secret <secret>', "the secret of another user's local cluster (SYNOD_SECRET is safer)")
  .option('--data <dir>', `instead of --secret: the data directory of ${START}, which holds the secret`);

type ChangeFlags = FlagsOf<typeof CHANGE_FLAGS>;

/** All flags of a change, except the one that repeats the command, and except `--address` if the command names no new acceptor. */
function changeFlags(verb: Verb): typeof CHANGE_FLAGS {
  const omitted: readonly string[] = verb === 'replace' || verb === 'add' ? [verb] : [verb, 'address'];
  const flags = syntax<ChangeFlags>();
  for (const option of CHANGE_FLAGS.options) if (!omitted.includes(option.name())) flags.addOption(option);
  return flags;
}

function joinWithCommas(list: string, earlier?: string): string {
  return earlier === undefined ? list : `${earlier},${list}`;
}

function once(value: string, earlier?: string): string {
  if (earlier !== undefined) throw new InvalidArgumentError(`It was already given, as ${earlier}.`);
  return value;
}

export const acceptorCommands = group('acceptor', 'Replace, add and remove acceptors while the cluster runs.', [
  clusterCommand({
    name: 'replace',
    summary: 'Replace an acceptor that has lost its disk.',
    details: 'Start it first, with the same id and an empty data directory.',
    examples: ['synodctl acceptor replace 3', 'synodctl acceptor replace 3 --address other-host:7101'],
    takes: changeFlags('replace').argument('<id...>'),
    run: ([ids], flags, context) => change('replace', ids, flags, context),
  }),
  clusterCommand({
    name: 'add',
    summary: 'Add acceptors to the cluster.',
    details: 'Start them first, with empty data directories.',
    examples: [
      'synodctl acceptor add 4 --address host-4:7101 --quorum sizes:3,2',
      'synodctl acceptor add 4=host-4:7101 5=host-5:7101',
    ],
    takes: changeFlags('add').argument('<id...>'),
    run: ([ids], flags, context) => change('add', ids, flags, context),
  }),
  clusterCommand({
    name: 'remove',
    summary: 'Remove acceptors from the cluster, whether they are running or not.',
    examples: ['synodctl acceptor remove 4 5', 'synodctl acceptor remove 2 --add 4=host-4:7101'],
    takes: changeFlags('remove').argument('<id...>'),
    run: ([ids], flags, context) => change('remove', ids, flags, context),
  }),
]);

export const setQuorumCommand = clusterCommand({
  name: 'set',
  summary: 'Change the quorum system of the running cluster.',
  examples: ['synodctl quorum set sizes:4,2', 'synodctl quorum set majority --remove 4'],
  takes: changeFlags('quorum').argument('<system>'),
  run: (args, flags, context) => change('quorum', args, flags, context),
});

async function change(verb: Verb, args: readonly string[], options: ChangeFlags, context: Context): Promise<number> {
  const { io, print } = context;
  const request = parseChange(verb, args, options);
  const acceptors = acceptorsOf(context, io.signal);
  const planned = await acceptors.plan(await withLocalAddresses(request, acceptors, context));
  const plan = 'successor' in planned ? await examinePlan(planned, context) : planned;
  if ('successor' in plan) print(plannedJson(plan), () => planLines(plan).map(showLine));
  else print({ stage: 'found', configuration: plan }, () => foundLines(plan, request).map(showLine));
  if (options.dryRun === true) return OK;
  await carryOut(plan, acceptors, options, context);
  return OK;
}

/**
 * Changes the acceptors as one step of `synodctl host` or `zone lost`. That command has already shown its plan and
 * asked for confirmation, so this prints only warnings and progress.
 */
export async function changeAcceptors(
  request: RequestedChange,
  { force }: { readonly force: boolean },
  context: Context,
): Promise<void> {
  const { io, print } = context;
  const acceptors = acceptorsOf(context, io.signal);
  const planned = await acceptors.plan(request);
  const plan = 'successor' in planned ? await examinePlan(planned, context) : planned;
  if ('successor' in plan) print([], () => warningsOf(plan).map((warning) => showLine(`Warning: ${warning}`)));
  await carryOut(plan, acceptors, { yes: true, ...(force && { force }) }, context);
}

async function carryOut(
  plan: Plan | Configuration,
  acceptors: Acceptors,
  options: ChangeFlags,
  context: Context,
): Promise<void> {
  const { io } = context;
  const chosen = 'successor' in plan ? await agree(plan, acceptors, options, context) : plan;
  try {
    await acceptors.done(chosen, progressPrinter(chosen, options, context));
  } catch (error) {
    const why = io.signal.aborted ? 'interrupted' : messageOf(error);
    throw new PartialError(
      `${why}. Configuration ${chosen.number} is agreed, and the acceptors finish the change by themselves. ` +
        'Delete no disk yet: run this command again to see when it is done',
      EXIT.unknown,
      { number: chosen.number },
    );
  }
}

const configurationHistory = clusterCommand({
  name: 'history',
  summary: 'Show who changed the acceptors, how and when: the last 32 configurations.',
  examples: ['synodctl configuration history'],
  takes: syntax(),
  async run(_args, _flags, context) {
    const { history, proposed } = await acceptorsOf(context, context.io.signal).look();
    const { io, print } = context;
    print(
      history.map((each) => ({ ...each, changed: changeText(history, each) })),
      () => historyLines(history),
    );
    if (proposed !== undefined)
      io.err(
        showLine(
          `A further change has votes, and is not known to be agreed: ${changeText(history, proposed)}, by ${proposed.by}`,
        ),
      );
    return OK;
  },
});

export const configurationCommands = group(
  'configuration',
  'Show past changes of the acceptors and of the quorum system.',
  [configurationHistory],
);

/** Combines the command's arguments and the flags for further changes into one request. Throws UsageError. */
export function parseChange(verb: Verb, args: readonly string[], options: ChangeFlags): RequestedChange {
  const listed = (kind: Exclude<Verb, 'quorum'>): string[] =>
    [...(kind === verb ? args : []), options[kind] ?? []].flat().flatMap((each) => each.split(','));
  const { address } = options;
  if (address !== undefined && (args.length !== 1 || /[=,]/.test(args.join())))
    throw new UsageError('--address is for a single acceptor; give several as ID=HOST:PORT ID=HOST:PORT');
  const newcomers = (kind: 'replace' | 'add'): Newcomer[] =>
    listed(kind).map((each, at) =>
      parseNewcomer(kind === verb && at === 0 && address !== undefined ? `${each}=${address}` : each),
    );
  const quorum = verb === 'quorum' ? args[0] : options.quorum;
  if (quorum !== undefined && !isQuorumSetting(quorum))
    throw new UsageError(`a quorum system must be ${QUORUM_FORMS}, not ${JSON.stringify(quorum)}`);
  return {
    replace: newcomers('replace'),
    add: newcomers('add'),
    remove: listed('remove').map(parseAcceptorId),
    quorum,
  };
}

function parseNewcomer(given: string): Newcomer {
  const [id = '', ...rest] = given.split('=');
  const address = rest.length === 0 ? undefined : rest.join('=');
  if (address !== undefined && (parseHostPort(address)?.port ?? 0) === 0)
    throw new UsageError(`the address of acceptor ${id} must be HOST:PORT, not ${JSON.stringify(address)}`);
  return { acceptor: parseAcceptorId(id), address };
}

function parseAcceptorId(given: string): number {
  return parseNumber(given, 'the id of an acceptor', 1, 65_535);
}

function plannedJson(plan: Plan): object {
  const { present, successor } = plan;
  const survives = {
    before: survivableMachineLosses(plan, present),
    beforeNow: survivableMachineLosses(plan, present, nonVotingBefore(plan)),
    after: survivableMachineLosses(plan, successor),
    afterNow: survivableMachineLosses(plan, successor, nonVotingAfter(plan)),
  };
  return { stage: 'planned', ...plan, survives, warnings: warningsOf(plan) };
}

function foundLines(last: Configuration, { replace = [] }: RequestedChange): string[] {
  return [
    `That was the last change: configuration ${last.number}, by ${last.by} at ${formatChangeTime(last) ?? '–'}. Nothing new is begun.`,
    ...(replace.length === 0
      ? []
      : ['To replace a disk once more, start its acceptor with an empty data directory first.']),
  ];
}

async function agree(
  plan: Plan,
  acceptors: Acceptors,
  { yes, force }: ChangeFlags,
  { io }: Context,
): Promise<Configuration> {
  const [unreached] = plan.unreached ?? [];
  if (unreached !== undefined && force !== true)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${unreached.by} does not reach acceptor ${unreached.acceptor}: open the network first, or give --force`,
    );
  const stops = risksOf(plan).find(({ kind }) => kind === 'stops' || kind === 'unlearned');
  if (stops !== undefined && force !== true)
    throw new SynodError('FAILED_PRECONDITION', `${stops.text} Repair that first, or give --force`);
  if (yes !== true) await requireYes(io);
  io.changing?.();
  const printWaiting = throttle(io.err);
  const linesOf = progressLines();
  const onWaiting: OnProgress = ({ members }) => {
    printWaiting(`waiting for the change before: ${linesOf(members, performance.now()).map(showLine).join('\n')}`);
  };
  return acceptors.change(plan, onWaiting, () => {
    io.err(agreeingText(plan));
  });
}

/** Returns a progress callback that prints each stage once, and the state of the copying whenever it changes. */
function progressPrinter(chosen: Configuration, { data }: ChangeFlags, context: Context): OnProgress {
  const { io, print, endpoints } = context;
  const { number } = chosen;
  const own = localClusters().find(({ portBase }) => portBase === endpoints.portBase);
  const local = endpoints.portBase === undefined ? undefined : { data: data ?? own?.data };
  const printProgress = createOutput(context, { ...io, out: throttle(io.out) }).print;
  const linesOf = progressLines();
  let isClosed = false;
  print({ stage: 'agreed', number, configuration: chosen }, () => `agreed   configuration ${number} (${chosen.id})`);
  return (progress, view) => {
    const { stage, members } = progress;
    if (!isClosed && stage !== 'agreed') {
      isClosed = true;
      print({ stage: 'closed', number }, () => `closed   configuration ${number - 1} decides nothing any more`);
    }
    if (stage !== 'done') {
      const step = isClosed ? 'copying' : 'closing';
      const text = linesOf(members, performance.now()).map(showLine).join('\n');
      printProgress({ stage: step, number, members }, () => `${step}  ${text}`);
    } else print({ stage, number, members }, () => doneLines(chosen, view, progress, local).map(showLine));
  };
}

/** Wraps `print` so that it drops a line that repeats the previous one, or follows it within `PROGRESS_MS`. */
function throttle(print: (line: string) => void): (line: string) => void {
  let last = { line: '', at: -Infinity };
  return (line) => {
    if (line === last.line || performance.now() - last.at < PROGRESS_MS) return;
    last = { line, at: performance.now() };
    print(line);
  };
}
