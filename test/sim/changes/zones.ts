/** Seeds with zones: members lie in zones, an operator prefers one for the leaders, and a whole zone is destroyed and built anew (R18). */
import { findMember } from '#shared/membership/member-list.ts';
import type { MemberName, MembersChange } from '#shared/membership/member-list.ts';
import type { Prng } from '../../support/prng.ts';
import type { World } from '../node.ts';
import type { Doing, Part, Setup } from '../plan.ts';
import { AGAIN_MS, changeList } from './list.ts';

/** The zone of each member of a role, in the order of their ids. */
export type Zones = Readonly<Record<'acceptor' | 'proposer' | 'learner', readonly string[]>>;

export type ZoneDoing =
  /** An operator prefers a zone for the leaders, or none. */
  | { readonly kind: 'prefer-zone'; readonly zone: string }
  /**
   * All members of a zone lose their disks and stay down for `ms`. The operator then declares the zone lost and
   * rebuilds it.
   */
  | { readonly kind: 'lose-zone'; readonly zone: string; readonly ms: number };

/**
 * In the first and last layouts, zone `a` alone has enough learners to allow trimming by count, so only the zone rule
 * protects the data.
 */
const LAYOUTS: readonly Zones[] = [
  { acceptor: ['a', 'b', 'witness'], proposer: ['a', 'b'], learner: ['a', 'a', 'b', 'b'] },
  { acceptor: ['a', 'a', 'b', 'b', 'witness'], proposer: ['a', 'b'], learner: ['a', 'a', 'b', 'b'] },
  { acceptor: ['a', 'b', 'c'], proposer: ['a', 'b', 'c'], learner: ['a', 'a', 'b', 'c'] },
];
const FAULTS_MS = 10_000;
/**
 * The kinds of parts taken from the basic plan. None destroys a disk, because the cluster only promises to survive the
 * loss of one zone.
 */
const KEPT: ReadonlySet<string> = new Set([
  ...['propose', 'decree', 'fast-propose', 'read', 'move', 'drain', 'weather', 'store', 'store-watch'],
]);

/** Whether the seed has zones: one seed in twelve, excluding the first twenty. */
export function hasZones(seed: number): boolean {
  return seed > 20 && seed % 12 === 7;
}

export function drawLayout(prng: Prng): Pick<Setup, 'acceptors' | 'quorums' | 'proposers' | 'learners' | 'zones'> {
  const zones = prng.pick(LAYOUTS);
  const { acceptor, proposer, learner } = zones;
  const counts = { acceptors: acceptor.length, proposers: proposer.length, learners: learner.length };
  return { ...counts, quorums: { kind: 'majority' }, zones };
}

/**
 * Adds the loss of a zone to a plan that has zones. The learners in other zones are down for a while beforehand, so
 * that acceptors would trim without them if they were allowed to.
 */
export function withLostZone(
  prng: Prng,
  plain: { readonly setup: Setup; readonly parts: readonly Part[] },
  drawFault: (setup: Setup) => Doing,
): { setup: Setup; parts: Part[] } {
  const changes = { spares: 0, replaceAfterMs: undefined, hasList: true };
  const setup: Setup = { ...plain.setup, faultsMs: FAULTS_MS, barely: false, losesFinishing: false, changes };
  const zones = setup.zones as Zones;
  const stretch = FAULTS_MS / plain.setup.faultsMs;
  const parts = plain.parts.filter(({ kind }) => KEPT.has(kind)).map((part) => ({ ...part, at: stretch * part.at }));
  for (let at = prng.next() * 3_000; at < FAULTS_MS; at += prng.next() * 2_000) parts.push({ at, ...drawFault(setup) });
  const [zone, at, ms] = [
    prng.pick(['a', 'a', 'b']),
    FAULTS_MS * (0.7 + 0.25 * prng.next()),
    1_500 + 2_000 * prng.next(),
  ];
  for (const [index, its] of zones.learner.entries())
    if (its !== zone)
      parts.push({ at: at - ms, kind: 'crash', node: `learner-${index + 1}`, how: 'power', ms: ms + 1 });
  parts.push({ at: prng.next() * at, kind: 'prefer-zone', zone: prng.pick(['a', 'b']) });
  parts.push({ at, kind: 'lose-zone', zone, ms: prng.pick([300, 3_000]) });
  if (prng.chance(0.5)) {
    const survivor = 1 + zones.acceptor.findIndex((its) => its !== zone);
    parts.push({ at: at + 1, kind: 'crash', node: `acceptor-${survivor}`, how: 'power', ms: 50 });
  }
  return { setup, parts };
}

export class ZoneOperator {
  /** Describes what the operator is still waiting for; undefined when everything is done. */
  unfinished: string | undefined;
  readonly #world: World;
  readonly #prng: Prng;
  readonly #do: (doing: Doing) => void;
  /** True once the cluster could survive the loss of any one zone. From then on it must always be able to. */
  #isPromised = false;

  /** `act` carries out any other kind of plan part, such as a lost disk. */
  constructor(world: World, act: (doing: Doing) => void) {
    this.#world = world;
    this.#prng = world.stream('zones');
    this.#do = act;
    if (world.setup.zones !== undefined) this.#watch(world.setup.zones);
  }

  do(part: ZoneDoing): void {
    if (part.kind === 'prefer-zone') this.#change({ leaderZone: part.zone }, () => undefined);
    else if (this.#isPromised) this.#lose(part.zone, part.ms);
  }

  /**
   * Polls until the cluster can survive the loss of any zone. Slots trimmed before the acceptors knew the zones may
   * exist in only one zone until the other learners catch up.
   */
  #watch(zones: Zones): void {
    const { acceptors, learners, floors, schedule } = this.#world;
    const members = [...acceptors, ...learners];
    const knowsZones = acceptors.every(({ disk }) =>
      members.every(({ role, id }) => findMember(disk.state.members, { role, id })?.zone === zones[role][id - 1]),
    );
    const survives = (zone: string): boolean =>
      [...floors].every(([log, floor]) => learners.some((each) => each.zone !== zone && each.durable(log) >= floor));
    this.#isPromised = knowsZones && zones.learner.every(survives);
    if (!this.#isPromised) schedule.after(AGAIN_MS, () => this.#watch(zones));
  }

  #lose(zone: string, ms: number): void {
    const { acceptors, proposers, learners, schedule, setup } = this.#world;
    const lost = [...proposers, ...learners].filter((node) => node.zone === zone);
    const names = lost.map(({ role, id }): MemberName => ({ role, id }));
    this.#world.count('a zone is lost');
    for (const { id, zone: its } of acceptors) if (its === zone) this.#do({ kind: 'lose-disk', acceptor: id, ms });
    for (const node of lost) {
      node.isOut = true;
      if (node.isUp) node.crash('power');
      if ('wipe' in node) node.wipe();
    }
    const rebuild = (): void => {
      for (const node of lost) {
        node.isOut = false;
        node.start();
      }
      const members = acceptors.map(({ id }) => id);
      this.#do({ kind: 'change', members, quorums: setup.quorums, waitMs: 0, isPatient: true });
    };
    const add = names.map((name) => ({ ...name, address: `${name.role}-${name.id}:7000`, zone, isPinned: true }));
    this.unfinished = `zone ${zone} is not declared lost`;
    schedule.after(ms, () => {
      this.#change({ remove: names }, () => {
        this.#change({ add }, () => {
          this.unfinished = undefined;
          rebuild();
        });
      });
    });
  }

  #change(change: MembersChange, then: () => void): void {
    changeList(this.#world, this.#prng, change, then, (why) => {
      if (this.unfinished !== undefined) this.unfinished = why;
    });
  }
}
