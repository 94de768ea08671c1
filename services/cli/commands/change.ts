/** `synodctl acceptor replace|add|remove`, `quorum set` and `configuration history` (R17). */
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import type { Newcomer } from '../../../shared/reconfiguration/plan.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import { isQuorumSetting, QUORUM_FORMS } from '../../../shared/paxos/quorum/setting.ts';
import { parseHostPort } from '../../../shared/process/config/values.ts';
import { localClusters } from '../../../shared/client/local-clusters.ts';
import { changeText } from '../../../shared/membership/differences.ts';
import { acceptorsOf, withLocalAddresses } from '../../../shared/ops/configuration/operator.ts';
import type { Acceptors, OnProgress, Plan, Wish } from '../../../shared/ops/configuration/acceptors.ts';
import { examinePlan } from '../../../shared/ops/configuration/examine.ts';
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
} from '../../../shared/ops/configuration/words.ts';
import { OK, parseNumber } from '../context.ts';
import type { Context } from '../context.ts';
import { EXIT, PartialError } from '../exit.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { requireYes } from '../io.ts';
import { showLine } from '../../../shared/ops/text.ts';

export interface ChangeOptions {
  readonly data?: string;
  readonly address?: string;
  /** Further changes in the same step: lists with commas. */
  readonly replace?: string;
  readonly add?: string;
  readonly remove?: string;
  readonly quorum?: string;
  readonly yes?: boolean;
  readonly force?: boolean;
  readonly dryRun?: boolean;
}

export type Verb = 'replace' | 'add' | 'remove' | 'quorum';

/** Progress is printed no more often. Milliseconds. */
const TELL_MS = 1_000;

export async function change(verb: Verb, args: readonly string[], options: ChangeOptions, context: Context) {
  const { io, json } = context;
  const wish = wishOf(verb, args, options);
  const acceptors = acceptorsOf(context, io.signal);
  const planned = await acceptors.plan(await withLocalAddresses(wish, acceptors, context));
  const plan = 'successor' in planned ? await examinePlan(planned, context) : planned;
  if (json) io.out(JSON.stringify('successor' in plan ? plannedJson(plan) : { stage: 'found', configuration: plan }));
  else for (const line of 'successor' in plan ? planLines(plan) : foundLines(plan, wish)) io.out(showLine(line));
  if (options.dryRun === true) return OK;
  await carryOut(plan, acceptors, options, context);
  return OK;
}

/** The step of a change of hosts. That change has been shown and confirmed, so only warnings and progress are printed. */
export async function changeAcceptors(
  wish: Wish,
  { force }: { readonly force: boolean },
  context: Context,
): Promise<void> {
  const { io, json } = context;
  const acceptors = acceptorsOf(context, io.signal);
  const planned = await acceptors.plan(wish);
  const plan = 'successor' in planned ? await examinePlan(planned, context) : planned;
  if ('successor' in plan && !json) for (const warning of warningsOf(plan)) io.out(showLine(`Warning: ${warning}`));
  await carryOut(plan, acceptors, { yes: true, force }, context);
}

async function carryOut(
  plan: Plan | Configuration,
  acceptors: Acceptors,
  options: ChangeOptions,
  context: Context,
): Promise<void> {
  const { io } = context;
  const chosen = 'successor' in plan ? await agree(plan, acceptors, options, context) : plan;
  try {
    await acceptors.done(chosen, teller(chosen, options, context));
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

export async function configurationHistory(context: Context): Promise<number> {
  const { history, proposed } = await acceptorsOf(context, context.io.signal).look();
  const { io, json } = context;
  const jsonOf = (each: Configuration): string => JSON.stringify({ ...each, changed: changeText(history, each) });
  for (const line of json ? history.map(jsonOf) : historyLines(history)) io.out(line);
  if (proposed !== undefined)
    io.err(
      showLine(
        `A further change has votes, and is not known to be agreed: ${changeText(history, proposed)}, by ${proposed.by}`,
      ),
    );
  return OK;
}

/** Throws UsageError. */
export function wishOf(verb: Verb, args: readonly string[], options: ChangeOptions): Wish {
  const listed = (kind: Exclude<Verb, 'quorum'>): string[] =>
    [...(kind === verb ? args : []), options[kind] ?? []].flat().flatMap((each) => each.split(','));
  const { address } = options;
  if (address !== undefined && (args.length !== 1 || /[=,]/.test(args.join())))
    throw new UsageError('--address is for a single acceptor; give several as ID=HOST:PORT ID=HOST:PORT');
  const newcomers = (kind: 'replace' | 'add'): Newcomer[] =>
    listed(kind).map((each, at) =>
      newcomerOf(kind === verb && at === 0 && address !== undefined ? `${each}=${address}` : each),
    );
  const quorum = verb === 'quorum' ? args[0] : options.quorum;
  if (quorum !== undefined && !isQuorumSetting(quorum))
    throw new UsageError(`a quorum system must be ${QUORUM_FORMS}, not ${JSON.stringify(quorum)}`);
  return { replace: newcomers('replace'), add: newcomers('add'), remove: listed('remove').map(idOf), quorum };
}

function newcomerOf(given: string): Newcomer {
  const [id = '', ...rest] = given.split('=');
  const address = rest.length === 0 ? undefined : rest.join('=');
  if (address !== undefined && (parseHostPort(address)?.port ?? 0) === 0)
    throw new UsageError(`the address of acceptor ${id} must be HOST:PORT, not ${JSON.stringify(address)}`);
  return { acceptor: idOf(id), address };
}

function idOf(given: string): number {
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

function foundLines(last: Configuration, { replace = [] }: Wish): string[] {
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
  { yes, force }: ChangeOptions,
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
  const tell = seldom(io.err);
  const linesOf = progressLines();
  const onWaiting: OnProgress = ({ members }) => {
    tell(`waiting for the change before: ${linesOf(members, performance.now()).map(showLine).join('\n')}`);
  };
  return acceptors.change(plan, onWaiting, () => {
    io.err(agreeingText(plan));
  });
}

/** Prints each stage once, and what is being copied whenever that changes. */
function teller(chosen: Configuration, { data }: ChangeOptions, { io, json, endpoints }: Context): OnProgress {
  const { number } = chosen;
  const own = localClusters().find(({ portBase }) => portBase === endpoints.portBase);
  const local = endpoints.portBase === undefined ? undefined : { data: data ?? own?.data };
  const tell = seldom(io.out);
  const linesOf = progressLines();
  let isClosed = false;
  if (json) io.out(JSON.stringify({ stage: 'agreed', number, configuration: chosen }));
  else io.out(`agreed   configuration ${number} (${chosen.id})`);
  return (progress, view) => {
    const { stage, members } = progress;
    if (!isClosed && stage !== 'agreed') {
      isClosed = true;
      if (json) io.out(JSON.stringify({ stage: 'closed', number }));
      else io.out(`closed   configuration ${number - 1} decides nothing any more`);
    }
    if (stage !== 'done') {
      const step = isClosed ? 'copying' : 'closing';
      const text = linesOf(members, performance.now()).map(showLine).join('\n');
      tell(json ? JSON.stringify({ stage: step, number, members }) : `${step}  ${text}`);
    } else if (json) io.out(JSON.stringify({ stage, number, members }));
    else for (const line of doneLines(chosen, view, progress, local)) io.out(showLine(line));
  };
}

/** Leaves out a line that is the same as the last, or comes too soon after it. */
function seldom(print: (line: string) => void): (line: string) => void {
  let last = { line: '', at: -Infinity };
  return (line) => {
    if (line === last.line || performance.now() - last.at < TELL_MS) return;
    last = { line, at: performance.now() };
    print(line);
  };
}
