/**
 * Computes the available quorums and the survivable losses, given the unavailable acceptors. It enumerates all sets of
 * acceptors, which is cheap because there are at most 7 acceptors.
 */
import { bitCount, membersOf } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumPhase, QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { listText } from '#shared/ops/language.ts';
import type { Losses, Phase, Quorums, Seat } from '../../api/members.ts';
import type { Health, Text, Assessment } from '../../api/protocol.ts';
import { text } from '../language.ts';

/** The current state of the configuration's acceptors. `out` lists those that are unavailable. */
export interface Standing {
  readonly system: QuorumSystem;
  /** The ids of all acceptors, ascending. */
  readonly ids: readonly number[];
  readonly out: readonly number[];
  /** The acceptors without room, which still make promises but take no new votes. */
  readonly full: readonly number[];
  /** How many learners hold every trimmed value. Undefined if that is not known. */
  readonly copies?: number | undefined;
}

/** The maximum number of sets of acceptors shown in one list. */
const SHOWN_MAX = 12;

export function verdict(health: Health, words: Text): Assessment {
  return { health, text: words };
}

/** Describes the quorums of each phase. `lost` lists further acceptors to treat as unavailable, for a what-if. */
export function quorumsOf(standing: Standing, lost: readonly number[] = []): Quorums {
  const { system, ids, out, full } = standing;
  const pretended = { ...standing, out: [...out, ...lost] };
  const stateOf = (id: number): Seat['state'] =>
    out.includes(id) ? 'out' : lost.includes(id) ? 'pretended' : full.includes(id) ? 'full' : 'up';
  const weights = weightsOf(system);
  const columns = /^grid:\d+x(\d+)$/.exec(system.setting)?.[1];
  return {
    seats: ids.map((id) => ({ id, state: stateOf(id), weight: weights.get(id) })),
    columns: columns === undefined ? undefined : Number(columns),
    phases: (['phase2', 'phase1', 'fast'] as const).map((phase) => phaseOf(pretended, phase)),
    verdict: verdictOf(pretended),
  };
}

/**
 * Returns one row for each number of further losses, up to the first number that always stops the cluster. Empty if
 * there is no quorum now.
 */
export function lossesNow(standing: Standing): Losses[] {
  if (healthOf(standing) === 'bad') return [];
  const left = standing.ids.filter((id) => !standing.out.includes(id));
  const ways = Array.from({ length: 1 << left.length }, (_, mask) => membersOf(left, mask))
    .sort(inOrder)
    .map((ids) => ({ ids, health: healthOf({ ...standing, out: [...standing.out, ...ids] }) }));
  const rows: Losses[] = [];
  for (let count = 1; count <= left.length; count++) {
    const all = ways.filter(({ ids }) => ids.length === count);
    const shown = sample(all, ({ health }) => health);
    rows.push({
      count,
      verdict: waysVerdict(
        all.map(({ health }) => health),
        count >= (standing.copies ?? Infinity),
      ),
      ways: shown,
      more: all.length - shown.length,
    });
    if (all.every(({ health }) => health === 'bad')) break;
  }
  return rows;
}

/** Whether the available acceptors form a quorum for this phase. */
export function hasQuorum(standing: Standing, phase: QuorumPhase): boolean {
  const { isPhase1, isPhase2, isFast } = standing.system;
  return { phase1: isPhase1, phase2: isPhase2, fast: isFast }[phase](ableFor(standing, phase));
}

function ableFor({ ids, out, full }: Standing, phase: QuorumPhase): number {
  const unable = phase === 'phase1' ? out : [...out, ...full];
  return ids.reduce((mask, id, at) => (unable.includes(id) ? mask : mask | (1 << at)), 0);
}

function healthOf(standing: Standing): Health {
  if (!hasQuorum(standing, 'phase2')) return 'bad';
  return hasQuorum(standing, 'phase1') ? 'good' : 'warn';
}

function verdictOf(standing: Standing): Assessment {
  const health = healthOf(standing);
  if (health === 'bad') return verdict('bad', text('No quorum: no write can be committed.'));
  if (health === 'warn') return verdict('warn', text('Logs with a leader go on, but no leader can be elected.'));
  const rows = lossesNow(standing);
  const safe = rows.findIndex((row) => row.verdict.health !== 'good');
  if (safe > 0)
    return verdict(
      'good',
      safe === 1
        ? text('The acceptors have a quorum, and survive the loss of any one of them.', { safe })
        : text('The acceptors have a quorum, and survive the loss of any {safe} of them.', { safe }),
    );
  const needed = rows[0]?.ways.filter((way) => way.health !== 'good').flatMap(({ ids }) => ids) ?? [];
  if (needed.length === 0)
    return verdict('warn', text('The acceptors have a quorum, but trimmed values are not on a second learner.'));
  const anyOf = new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(needed.map(String));
  const ids = listText(needed);
  return verdict(
    'warn',
    needed.length === 1
      ? text('The acceptors have a quorum, but cannot spare acceptor {ids}.', { ids })
      : text('The acceptors have a quorum, but cannot spare acceptor {anyOf}.', { anyOf, ids }),
  );
}

/**
 * Summarizes all ways of losing a given number of acceptors. `mayLoseData` is true if that many machines could include
 * every learner that holds the trimmed values.
 */
function waysVerdict(healths: readonly Health[], mayLoseData: boolean): Assessment {
  const [good, warn] = [
    healths.filter((each) => each === 'good').length,
    healths.filter((each) => each === 'warn').length,
  ];
  if (good === healths.length && mayLoseData)
    return verdict('warn', text('survived only if a learner with all data is left'));
  if (good === healths.length) return verdict('good', text('always survived'));
  if (good + warn === 0) return verdict('bad', text('always stops the cluster'));
  if (good === 0) return verdict('warn', text('at best, current leaders go on'));
  return verdict(
    'warn',
    warn === 0
      ? text('survived in {good} of {count} cases', { good, count: healths.length })
      : text('survived in {good} of {count} cases; in {warn}, only current leaders go on', {
          good,
          count: healths.length,
          warn,
        }),
  );
}

function phaseOf(standing: Standing, phase: QuorumPhase): Phase {
  const { system, ids } = standing;
  const able = ableFor(standing, phase);
  const all = system
    .minimal(phase)
    .map((set) => ({ ids: membersOf(ids, set), lacks: membersOf(ids, set & ~able) }))
    .sort((a, b) => inOrder(a.ids, b.ids));
  const whole = all.filter(({ lacks }) => lacks.length === 0).length;
  const quorums = sample(all, ({ lacks }) => lacks.length === 0);
  // A missing fast quorum is not an outage, because values are then chosen at classic ballots.
  const lacking = phase === 'fast' ? 'unknown' : 'bad';
  return {
    phase,
    rule: ruleOf(system, phase),
    verdict:
      whole === 0
        ? verdict(lacking, text('not possible'))
        : verdict(
            'good',
            all.length === 1
              ? text('{whole} of {count} quorum available', { whole, count: all.length })
              : text('{whole} of {count} quorums available', { whole, count: all.length }),
          ),
    quorums,
    more: all.length - quorums.length,
  };
}

function ruleOf(system: QuorumSystem, phase: QuorumPhase): Text {
  const { setting, size } = system;
  const [first] = system.minimal(phase);
  if (first === undefined) return text('this system has no fast quorums');
  if (setting.startsWith('sets:')) return text('one of these sets');
  if (setting.startsWith('weighted:')) {
    const least = setting.split(':')[2]?.split(',')[['phase1', 'phase2', 'fast'].indexOf(phase)] ?? '';
    const most = [...weightsOf(system).values()].reduce((sum, weight) => sum + weight, 0);
    return text('a weight of {least} of {most}', { least, most });
  }
  if (setting.startsWith('grid:') && phase === 'phase1') return text('one of each column');
  if (setting.startsWith('grid:') && phase === 'phase2') return text('a whole column');
  const count = bitCount(first);
  return count === size ? text('all {size}', { size }) : text('any {count} of {size}', { count, size });
}

/** Returns the acceptors' weights by id. Empty unless the system is weighted. */
function weightsOf({ setting }: QuorumSystem): Map<number, number> {
  return new Map([...setting.matchAll(/(\d+)=(\d+)/g)].map(([, id, weight]) => [Number(id), Number(weight)]));
}

/** Picks at most `SHOWN_MAX` items in their original order, including at least one of each kind. */
function sample<T>(all: readonly T[], kindOf: (each: T) => unknown): T[] {
  const firsts = all.filter((each) => all.find((other) => kindOf(other) === kindOf(each)) === each);
  const kept = [...new Set([...firsts, ...all])].slice(0, SHOWN_MAX);
  return all.filter((each) => kept.includes(each));
}

function inOrder(a: readonly number[], b: readonly number[]): number {
  return a.length - b.length || (a.map((id, at) => id - (b[at] ?? 0)).find((by) => by !== 0) ?? 0);
}
