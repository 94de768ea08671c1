/**
 * `synodctl quorum`: lists the safe quorum systems for a number of acceptors, and the losses that each survives. It
 * needs no cluster.
 */
import { START } from '#shared/client/local-ports.ts';
import { SynodError } from '#shared/base/errors.ts';
import { idsNamed, isQuorumSetting, QUORUM_FORMS, quorumSystem } from '#shared/paxos/quorum/setting.ts';
import {
  ACCEPTORS_MAX,
  ACCEPTORS_MIN,
  UnsafeQuorumsError,
  bitCount,
  membersOf,
  survives,
  type QuorumPhase,
  type QuorumSystem,
} from '#shared/paxos/quorum/quorum.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { legalSystems } from '#shared/ops/configuration/operator.ts';
import { table } from '#shared/ops/table.ts';
import { shellText, showLine } from '#shared/ops/text.ts';
import { setQuorumCommand } from './change.ts';
import { command } from '../declare.ts';
import { syntax, JSON_FLAG } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { wholeNumber } from '../parse.ts';
import type { Output } from '../output.ts';

const PHASES = ['phase1', 'phase2', 'fast'] as const satisfies readonly QuorumPhase[];

const QUORUM_SYNTAX = syntax(JSON_FLAG)
  .argument('[system]')
  .option(
    '--acceptors <n>',
    'number of acceptors, 3 to 7 (default: those that the system names, or 3)',
    wholeNumber('--acceptors', ACCEPTORS_MIN, ACCEPTORS_MAX),
  )
  .option(
    '--q1 <n>',
    'how many acceptors (or how much weight) must promise, to elect a leader and for linearizable reads',
    wholeNumber('--q1', 0),
  )
  .option('--q2 <n>', 'how many must vote to choose a value', wholeNumber('--q2', 0))
  .option(
    '--qf <n>',
    'how many must vote to choose a value in a fast ballot (default: the fewest that is safe)',
    wholeNumber('--qf', 0),
  )
  .option('--grid <RxC>', 'rows x columns: one acceptor of each column must promise, and a whole column must vote')
  .option('--weights <list>', 'ID=WEIGHT,…: --q1, --q2 and --qf are then sums of weights')
  .option('--sets <sets>', 'ID+ID,…/ID+ID,…[/ID+ID,…]: list the quorums of phase 1, of phase 2 and of fast ballots');

/** Prints the systems that are legal, or judges the one that is given. An unsafe one is refused, with exit code 1. */
export const quorumCommand = command({
  name: 'quorum',
  summary: 'Show which quorum systems are safe, and how many losses each tolerates.',
  examples: [
    'synodctl quorum --acceptors 5',
    'synodctl quorum --acceptors 4 --q1 3 --q2 2',
    'synodctl quorum --grid 2x3',
    'synodctl quorum --weights 1=2,2=1,3=1 --q1 3 --q2 2',
    'synodctl quorum --sets 1+2,3+4/1+3,2+4',
    'synodctl quorum weighted:1=2,2=1,3=1:3,2 --json',
  ],
  takes: QUORUM_SYNTAX,
  subcommands: [setQuorumCommand],
  run([given], options, output) {
    const asked = settingOf(given, options);
    const ids = idsOf(asked, options.acceptors);
    if (asked === undefined) return showAll(ids, output);
    return showOne(asked, ids, output);
  },
});

/** Returns the quorum system that the command line names, or undefined if it names none. */
function settingOf(given: string | undefined, options: FlagsOf<typeof QUORUM_SYNTAX>): string | undefined {
  const { q1, q2, qf, grid, weights, sets } = options;
  const ways = [given, grid, sets, weights].filter((way) => way !== undefined);
  if (ways.length > 1 || (ways.length === 1 && weights === undefined && (q1 ?? q2 ?? qf) !== undefined))
    throw new UsageError(
      'one system at a time: SYSTEM, or --q1 --q2 [--qf], or --grid, or --weights with --q1 --q2, or --sets',
    );
  const sizes = (): string => {
    if (q1 === undefined || q2 === undefined)
      throw new UsageError('--q1 and --q2 belong together: how many promise, and how many choose');
    return [q1, q2, ...(qf === undefined ? [] : [qf])].join(',');
  };
  const setting =
    given ??
    (grid !== undefined
      ? `grid:${grid}`
      : sets !== undefined
        ? `sets:${sets}`
        : weights !== undefined
          ? `weighted:${weights}:${sizes()}`
          : (q1 ?? q2 ?? qf) === undefined
            ? undefined
            : `sizes:${sizes()}`);
  if (setting === undefined || isQuorumSetting(setting)) return setting;
  throw new UsageError(`a quorum system must be ${QUORUM_FORMS}, not ${JSON.stringify(setting)}`);
}

/** Returns the acceptor ids that the quorum system names, or else 1, 2, 3 and so on. */
function idsOf(setting: string | undefined, acceptors: number | undefined): readonly number[] {
  const named = setting === undefined ? undefined : idsNamed(setting);
  if (acceptors === undefined && named !== undefined) return named;
  const count = acceptors ?? ACCEPTORS_MIN;
  return named?.length === count ? named : Array.from({ length: count }, (_, i) => i + 1);
}

/** The quorums of one phase, and the losses that the phase survives. */
interface PhaseRow {
  /** The sizes of the smallest and the largest minimal quorum. */
  readonly acceptors: readonly [number, number];
  /** The number of lost acceptors that always leaves a quorum. */
  readonly survivesAny: number;
  /** The number of lost acceptors that leaves a quorum in the best case. */
  readonly survivesAtBest: number;
  /** All minimal quorums, as lists of acceptor ids. */
  readonly quorums: readonly (readonly number[])[];
}

interface SystemRow {
  readonly system: string;
  readonly name: string;
  readonly acceptors: readonly number[];
  readonly phase1: PhaseRow;
  readonly phase2: PhaseRow;
  /** Null where the system has no fast quorums. */
  readonly fast: PhaseRow | null;
}

function rowOf(system: QuorumSystem, ids: readonly number[]): SystemRow {
  const phase = (which: QuorumPhase): PhaseRow | null => {
    const lost = survives(system, which);
    if (lost === undefined) return null;
    const sets = system.minimal(which);
    const counts = sets.map(bitCount);
    return {
      acceptors: [Math.min(...counts), Math.max(...counts)],
      survivesAny: lost.any,
      survivesAtBest: lost.best,
      quorums: sets.map((set) => membersOf(ids, set)),
    };
  };
  const [phase1, phase2] = [phase('phase1'), phase('phase2')];
  // This cannot happen, because every valid quorum system has quorums in both phases.
  if (phase1 === null || phase2 === null) throw new SynodError('INTERNAL', `${system.setting} has no quorums`);
  return { system: system.setting, name: system.name, acceptors: ids, phase1, phase2, fast: phase('fast') };
}

function showAll(ids: readonly number[], { print }: Output): number {
  const rows = legalSystems(ids).map((system) => ({ legal: true, ...rowOf(system, ids) }));
  const head = ['--quorum', 'phase 1', 'survives', 'phase 2', 'survives', 'fast', 'survives'];
  const cells = (phase: PhaseRow | null): string[] => [countText(phase), lossText(phase)];
  print(rows, () => [
    `Quorum systems of ${ids.length} acceptors, and how many losses each survives.`,
    '',
    ...table(
      head,
      rows.map((row) => [row.system, ...PHASES.flatMap((phase) => cells(row[phase]))]),
    ),
    '',
    ...LEGEND,
    ...(rows.some(isSixByMajority) ? SIX : []),
  ]);
  return EXIT.ok;
}

const LEGEND = [
  'phase 1  acceptors that must promise: to elect a leader, for a linearizable read',
  'phase 2  acceptors that must vote: to choose a value, whoever leads already',
  'fast     acceptors that must vote: to choose a value at a fast ballot',
  'A range such as "1 to 2" means: survives any one loss, and some losses of two.',
  'Trimmed values survive N losses only on N + 1 learners: run at least N + 2.',
  'The fewer acceptors one phase needs, the more the other needs.',
  'There are also weighted systems, explicit sets and larger sizes: see --help.',
];

const SIX = [
  'With majorities, six acceptors survive no more losses than five, and',
  `${START} refuses them: take five, or another system for six.`,
];

function isSixByMajority({ system, acceptors }: SystemRow): boolean {
  return system === 'majority' && acceptors.length === 6;
}

function countText(phase: PhaseRow | null): string {
  if (phase === null) return '–';
  const [least, most] = phase.acceptors;
  return least === most ? String(least) : `${least} to ${most}`;
}

function lossText(phase: PhaseRow | null): string {
  if (phase === null) return '–';
  const { survivesAny, survivesAtBest } = phase;
  return survivesAny === survivesAtBest ? String(survivesAny) : `${survivesAny} to ${survivesAtBest}`;
}

function showOne(asked: string, ids: readonly number[], { json, print }: Output): number {
  let system: QuorumSystem;
  try {
    system = quorumSystem(asked, ids);
  } catch (error) {
    if (!json || !(error instanceof UnsafeQuorumsError)) throw error;
    const { message, sets, nearest } = error;
    print({ legal: false, system: asked, acceptors: ids, why: message, sets, nearest }, () => []);
    return EXIT.refused;
  }
  const row = rowOf(system, ids);
  const name = { phase1: 'phase 1', phase2: 'phase 2', fast: 'fast' };
  const lines = PHASES.map((phase) => {
    const each = row[phase];
    const quorums = each?.quorums ?? [];
    return [name[phase], countText(each), lossText(each), String(quorums.length), quorums[0]?.join('+') ?? '–'];
  });
  print({ legal: true, ...row }, () => [
    showLine(`${row.system} of ${ids.length} acceptors is safe.`),
    `Every phase-1 quorum meets every phase-2 quorum${row.fast === null ? '. There are no fast quorums.' : ','}`,
    ...(row.fast === null ? [] : ['and every two fast quorums in common.']),
    '',
    ...table(['', 'acceptors', 'survives', 'quorums', 'such as'], lines),
    '',
    ...(isSixByMajority(row) ? SIX : [`Give every role: --quorum ${shellText(row.system)}`]),
  ]);
  return EXIT.ok;
}
