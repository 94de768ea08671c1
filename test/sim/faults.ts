/** Carries out the parts of a plan, and heals all faults when the fault period ends. */
import type { Prng } from '../support/prng.ts';
import { assertNever } from '#shared/base/assert.ts';
import { Batch } from '#shared/base/batch.ts';
import { ballotIn, CLASSIC } from '#shared/paxos/ballot.ts';
import type { Accept } from '#shared/paxos/messages.ts';
import { CLUSTER, SimAcceptor } from './acceptor.ts';
import { Operator } from './changes/operator.ts';
import { GroupOperator } from './changes/groups.ts';
import { ZoneOperator } from './changes/zones.ts';
import type { SimClient, SimReader } from './client.ts';
import type { Damage } from './disk.ts';
import { SimDisk } from './disk.ts';
import { SimInit } from './init.ts';
import type { SimLearner } from './learner.ts';
import type { World } from './node.ts';
import type { Doing, Part } from './plan.ts';
import type { QuorumSets } from './quorums.ts';
import type { SimProposer } from './proposer.ts';
import type { StoreClients } from './store/clients.ts';

type Node = SimAcceptor | SimProposer | SimLearner;

/** Milliseconds that an acceptor gets to refuse a damaged disk before the damage is undone. */
const VERDICT_MS = 400;

export class Faults {
  readonly operator: Operator;
  readonly zones: ZoneOperator;
  readonly groups: GroupOperator;
  readonly init: SimInit;
  readonly #world: World;
  readonly #clients: readonly SimClient[];
  readonly #fastClients: readonly SimClient[];
  readonly #twins: readonly SimClient[];
  readonly #reader: SimReader;
  readonly #store: StoreClients | undefined;
  readonly #prng: Prng;
  readonly #cuts: string[] = [];
  #isOver = false;
  #hasWiped = false;

  constructor(
    world: World,
    clients: readonly SimClient[],
    fastClients: readonly SimClient[],
    twins: readonly SimClient[],
    reader: SimReader,
    store: StoreClients | undefined,
  ) {
    this.#world = world;
    this.#clients = clients;
    this.#fastClients = fastClients;
    this.#twins = twins;
    this.#reader = reader;
    this.#store = store;
    this.#prng = world.stream('faults');
    this.init = new SimInit(world, { cluster: CLUSTER });
    const act = (doing: Doing): void => {
      this.#do({ at: world.schedule.now, ...doing });
    };
    this.operator = new Operator(world, act);
    this.zones = new ZoneOperator(world, act);
    this.groups = new GroupOperator(world, act);
  }

  /** Schedules a part. */
  plan(part: Part): void {
    this.#world.schedule.after(part.at, () => {
      this.#do(part);
    });
  }

  #nodes(): Node[] {
    const { acceptors, proposers, learners } = this.#world;
    return [...acceptors, ...proposers, ...learners];
  }

  #do(part: Part): void {
    const world = this.#world;
    switch (part.kind) {
      case 'propose':
        return this.#clients[part.client]?.propose(part.log, part.payload);
      case 'request':
        // `RequestClient` sends these.
        return;
      case 'decree':
        return this.#clients[part.client]?.decree(part.log, part.payload);
      case 'fast-propose':
        return this.#fastClients[part.client]?.propose(part.log, part.payload);
      case 'twin-propose':
        return this.#twins[part.client]?.propose(part.log, part.payload);
      case 'fast-decree':
        return this.#fastClients[part.client]?.decree(part.log, part.payload, 'fast');
      case 'store':
      case 'store-watch':
        return this.#store?.do(part);
      case 'change':
      case 'lose-disk':
      case 'lose-all':
      case 'lose-machines':
      case 'retire':
      case 'ambush':
        return this.operator.do(part);
      case 'prefer-zone':
      case 'lose-zone':
        return this.zones.do(part);
      case 'move-store':
      case 'regroup':
        return this.groups.do(part);
      case 'init':
        if (part.record !== 'kept')
          this.init.record = { cluster: CLUSTER, ...(part.record === 'adopted' && { isAdopted: true }) };
        return this.init.run();
      case 'excuse':
        world.stir();
        for (const { own } of world.acceptors) own?.core?.membership.excuse((learner) => learner === part.learner);
        return;
      case 'read':
        return this.#reader.read(part.log, part.learner);
      case 'move':
        return this.#move(part.log, part.to);
      case 'bad-entry':
        return this.#badEntry(part);
      case 'drain':
        return this.#drain(part.proposer, part.ms);
      case 'weather':
        Object.assign(world.network.faults, { loss: part.loss, duplicate: part.duplicate, longTail: part.longTail });
        return;
      case 'cut':
        world.count(`cut ${part.shape}`);
        return this.#cut(part.links, part.ms, part.flaps, part.stagger);
      case 'power':
        world.count('power loss everywhere');
        for (const [i, node] of this.#nodes().entries()) this.#crash(node, 'power', part.ms[i] ?? 100);
        return;
      case 'crash-loop':
        return this.#crashLoop(part.proposer, part.times, part.ms);
      case 'crash':
      case 'crash-at-effect':
      case 'stall':
      case 'clock':
        return this.#toNode(part);
      case 'stall-leader':
        for (const proposer of world.proposers)
          if (proposer.isUp && proposer.leads(part.log)) {
            world.count('leader stalled');
            proposer.stall(part.ms);
          }
        return;
      case 'wipe-learner':
        return this.#wipe(part.learner);
      case 'rot':
        return world.learners.find(({ id }) => id === part.learner)?.rot();
      default:
        return this.#toAcceptor(part);
    }
  }

  #badEntry({ acceptor, log, entry }: Part & { kind: 'bad-entry' }): void {
    const { oracle, acceptors } = this.#world;
    const bytes = Buffer.from(entry, 'hex');
    const owner = { proposer: 9, incarnation: 'bad0bad0bad0bad0' };
    const ballot = ballotIn(1, owner, CLASSIC);
    const message: Accept = { kind: 'accept', log, ballot, first: 0, batch: Batch.of([bytes]), watermark: 0 };
    oracle.proposes(bytes);
    oracle.accepts(message, owner);
    acceptors[acceptor - 1]?.post({ kind: 'proposer', from: 'a stranger', owner, message });
  }

  // ── processes ────────────────────────────────────────────────────────────────────────────────────────────────────────

  #toNode(part: Part & { kind: 'crash' | 'crash-at-effect' | 'stall' | 'clock' }): void {
    const node = this.#nodes().find((n) => n.name === part.node);
    if (node?.isUp !== true) return;
    switch (part.kind) {
      case 'crash':
        return this.#crash(node, part.how, part.ms);
      case 'crash-at-effect':
        node.dieAfter(part.effects, () => {
          this.#crash(node, 'kill', part.ms);
        });
        return;
      case 'stall':
        this.#world.count('stall');
        return node.stall(part.ms);
      case 'clock':
        this.#world.count('clock jump');
        return node.jump(part.ms);
      default:
        assertNever(part);
    }
  }

  #crash(node: Node, how: 'kill' | 'power', ms: number): void {
    if (!node.isUp) return;
    node.crash(how);
    this.#world.count(`crash ${node.name.replace(/-\d+$/, '')}`);
    this.#world.schedule.after(ms, () => {
      this.#start(node);
    });
  }

  #start(node: Node): void {
    if (node.isUp || node.isOut || (node instanceof SimAcceptor && node.disk.damage !== undefined)) return;
    node.start();
  }

  /** Kills a proposer `times` times, `ms` apart, restarting it right after each kill. */
  #crashLoop(id: number, times: number, ms: number): void {
    const proposer = this.#world.proposers.find((p) => p.id === id);
    if (proposer === undefined || this.#isOver) return;
    this.#crash(proposer, 'kill', 1);
    if (times > 1)
      this.#world.schedule.after(ms, () => {
        this.#crashLoop(id, times - 1, ms);
      });
  }

  #move(log: string, to: number): void {
    const leader = this.#world.proposers.find((p) => p.isUp && p.leads(log));
    (leader ?? this.#world.proposers[0])?.move(log, to);
  }

  #drain(id: number, ms: number): void {
    const proposer = this.#world.proposers.find((p) => p.id === id);
    if (proposer?.isUp !== true) return;
    const stop = (): void => {
      if (proposer.isUp) this.#crash(proposer, 'kill', ms);
    };
    proposer.drain(stop);
    // Kill the proposer if the drain takes too long, as a supervisor would.
    this.#world.schedule.after(1_000, stop);
  }

  #wipe(id: number): void {
    const { learners, floors } = this.#world;
    const learner = learners.find((l) => l.id === id);
    // An operator wipes a learner only if another learner holds all the slots that the acceptors have trimmed.
    const others = learners.filter((l) => l !== learner);
    const isHeld = (other: SimLearner): boolean => [...floors].every(([log, floor]) => other.durable(log) >= floor);
    if (learner === undefined || this.#hasWiped || !others.some(isHeld)) return;
    if (learner.isUp) learner.crash('kill');
    learner.wipe();
    this.#hasWiped = true;
    this.#world.count('new learner');
    learner.start();
  }

  // ── the network ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #cut(links: readonly string[], ms: number, flaps: number, stagger: number): void {
    const { network, schedule } = this.#world;
    if (this.#isOver) return;
    for (const link of links) {
      network.cut(link);
      this.#cuts.push(link);
    }
    for (const link of links)
      schedule.after(ms + this.#prng.next() * stagger, () => {
        if (!this.#isOver) network.mend(link);
      });
    if (flaps > 1)
      schedule.after(2 * ms, () => {
        this.#cut(links, ms, flaps - 1, stagger);
      });
  }

  // ── disks ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #toAcceptor(
    part: Part & {
      kind:
        | 'crash-at-write'
        | 'tear'
        | 'slow-disk'
        | 'full-disk'
        | 'no-files'
        | 'failed-sync'
        | 'flip'
        | 'swap'
        | 'empty'
        | 'yesterday';
    },
  ): void {
    const world = this.#world;
    const acceptor = world.acceptors[part.acceptor - 1];
    if (acceptor?.isUp !== true || acceptor.isOut || acceptor.disk.damage !== undefined) return;
    const { disk } = acceptor;
    switch (part.kind) {
      case 'crash-at-write':
        disk.diesIn = part.writes;
        return;
      case 'tear':
        disk.diesTorn = true;
        return;
      case 'failed-sync':
        disk.failSync = true;
        return;
      case 'slow-disk':
        world.count('slow disk');
        disk.slow = part.factor;
        world.schedule.after(part.ms, () => {
          disk.slow = 1;
        });
        return;
      case 'full-disk':
        world.count('full disk');
        disk.memory.capacity = disk.memory.used + 2_000;
        world.schedule.after(part.ms, () => {
          disk.memory.capacity = Infinity;
        });
        return;
      case 'no-files':
        world.count('no file can be opened');
        disk.noFiles = true;
        world.schedule.after(part.ms, () => {
          disk.noFiles = false;
        });
        return;
      case 'flip':
        return this.#flip(acceptor, part.where, part.bit);
      case 'swap':
        return this.#swap(acceptor, world.acceptors[part.other - 1]);
      case 'empty':
        return this.#empty(acceptor, part.ms);
      case 'yesterday':
        return this.#yesterday(acceptor, part.ms, part.restart);
      default:
        assertNever(part);
    }
  }

  /** Starts the acceptor on a damaged disk, which it must refuse. After `ms`, undoes the damage and restarts it. */
  #tryDamaged(acceptor: SimAcceptor, damage: Damage, ms: number, putRight: () => void): void {
    const { schedule } = this.#world;
    acceptor.disk.damage = damage;
    this.#world.count(`damage: ${damage}`);
    acceptor.start();
    schedule.after(ms, () => {
      if (acceptor.isUp) acceptor.crash('kill');
      putRight();
      acceptor.disk.damage = undefined;
      if (!acceptor.isUp) acceptor.start();
    });
  }

  #flip(acceptor: SimAcceptor, where: number, bit: number): void {
    acceptor.crash('power');
    const { disk } = acceptor;
    disk.viewOf(1).rebuild(disk.memory);
    const place = disk.viewOf(1).place(where);
    if (place === undefined) return acceptor.start();
    const flip = (): void => {
      const bytes = disk.memory.bytesOf(place.name);
      bytes[place.offset] = (bytes[place.offset] ?? 0) ^ (1 << bit);
    };
    flip();
    this.#tryDamaged(acceptor, 'flipped', VERDICT_MS, flip);
  }

  #swap(one: SimAcceptor, two: SimAcceptor | undefined): void {
    if (two?.isUp !== true || two.disk.damage !== undefined || two.isOut) return;
    if (!one.hasSpoken || !two.hasSpoken) return;
    const swap = (): void => {
      [one.disk, two.disk] = [two.disk, one.disk];
    };
    one.crash('power');
    two.crash('power');
    swap();
    // Swap the disks back only once, when both acceptors are down.
    let left = 2;
    const putRight = (): void => {
      if (--left === 0) swap();
    };
    for (const acceptor of [one, two]) {
      acceptor.disk.damage = 'swapped';
      this.#world.count('damage: swapped');
      acceptor.start();
    }
    this.#world.schedule.after(VERDICT_MS, () => {
      for (const acceptor of [one, two]) {
        if (acceptor.isUp) acceptor.crash('kill');
        putRight();
        acceptor.disk.damage = undefined;
      }
      for (const acceptor of [one, two]) {
        acceptor.disk.damage = undefined;
        acceptor.start();
      }
    });
  }

  #empty(acceptor: SimAcceptor, ms: number): void {
    if (!acceptor.hasSpoken) return;
    acceptor.crash('power');
    const real = acceptor.disk;
    acceptor.disk = new SimDisk();
    this.#tryDamaged(acceptor, 'emptied', ms, () => {
      acceptor.disk = real;
    });
  }

  /**
   * Takes an image of the disk, and `ms` later restarts the acceptor on that stale image. The acceptor then stays out
   * for the rest of the run.
   */
  #yesterday(acceptor: SimAcceptor, ms: number, restart: boolean): void {
    if (!acceptor.hasSpoken) return;
    const image = acceptor.disk.memory.image();
    if (restart) this.#crash(acceptor, 'kill', 1);
    this.#world.schedule.after(ms, () => {
      if (this.#isOver || !acceptor.isUp || acceptor.disk.damage !== undefined) return;
      acceptor.crash('kill');
      acceptor.disk = new SimDisk();
      acceptor.disk.memory = image;
      acceptor.disk.damage = 'yesterday';
      this.#world.count('damage: yesterday');
      acceptor.start();
    });
  }

  // ── the end ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Heals all faults and restarts the nodes. With `setup.barely`, only enough acceptors with intact disks to form
   * quorums stay up.
   */
  end(): void {
    this.#isOver = true;
    const { network, acceptors, setup, sets } = this.#world;
    if (setup.changes !== undefined) this.operator.end();
    for (const link of this.#cuts) network.mend(link);
    Object.assign(network.faults, { loss: 0, duplicate: 0, longTail: 0 });
    for (const { disk } of acceptors) {
      disk.memory.capacity = Infinity;
      disk.slow = 1;
      disk.noFiles = false;
      disk.failSync = false;
      disk.diesIn = Infinity;
      disk.diesTorn = false;
    }
    const sound = acceptors.filter((a) => !a.isOut && a.disk.damage !== 'yesterday');
    const core = setup.barely && acceptors.every((a) => a.hasSpoken) ? bareCore(sound, sets) : sound;
    if (core.length < acceptors.length && setup.changes === undefined) this.#world.count('a bare core');
    for (const acceptor of acceptors)
      if (!core.includes(acceptor)) {
        acceptor.isOut = true;
        if (acceptor.isUp) acceptor.crash('kill');
      }
    for (const node of this.#nodes()) this.#start(node);
  }

  get isOver(): boolean {
    return this.#isOver;
  }
}

/** Returns the shortest suffix of `sound` that still contains a phase-1 and a phase-2 quorum. */
function bareCore(sound: readonly SimAcceptor[], sets: QuorumSets): readonly SimAcceptor[] {
  const first = sound.findLastIndex((_, at) => sets.isCore(sound.slice(at).map((acceptor) => acceptor.id - 1)));
  return first < 0 ? sound : sound.slice(first);
}
