/**
 * The simulated operator: changes the configuration and destroys disks as the plan says, and reports what is unfinished
 * after the faults end.
 */
import { assertNever } from '#shared/base/assert.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Configurations } from '../../../services/acceptor/reconfiguration/configurations.ts';
import type { RequestedChange } from '#shared/reconfiguration/plan.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Prng } from '../../support/prng.ts';
import { addressOf, type SimAcceptor } from '../acceptor.ts';
import { SimDisk } from '../disk.ts';
import type { World } from '../node.ts';
import type { Doing } from '../plan.ts';
import { settingOf } from '../quorums.ts';
import type { Holder, Link } from './chain.ts';
import type { ChangeDoing, Moment } from './plan.ts';

type Change = ChangeDoing & { kind: 'change' };
type Ambush = ChangeDoing & { kind: 'ambush' };

/** Milliseconds without an answer after which the operator retries. */
const PATIENCE_MS = 1_500;

export class Operator {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #fault: (doing: Doing) => void;
  /** Changes that are retried until they succeed, each with the reason for its last failure. */
  readonly #open = new Map<Change, string>();
  #ambushes: Ambush[] = [];
  /** The acceptors that have lost a disk. */
  readonly #emptied = new Set<number>();
  /** The acceptor that last asked for votes on a successor. */
  #proposer: SimAcceptor | undefined;
  #isOver = false;

  /** `fault` injects one of the basic faults, such as a crash or a cut link. */
  constructor(world: World, fault: (doing: Doing) => void) {
    this.#world = world;
    this.#prng = world.stream('operator');
    this.#fault = fault;
  }

  do(part: ChangeDoing): void {
    switch (part.kind) {
      case 'change':
        if (part.isPatient) this.#open.set(part, 'no answer');
        return this.#try(part);
      case 'lose-disk':
        return this.#lose(this.#acceptor(part.acceptor), part.ms);
      case 'lose-all':
        for (const acceptor of this.#world.acceptors.slice(0, this.#world.setup.acceptors))
          this.#lose(acceptor, part.ms, true);
        if (part.withLearners === true) this.#loseLearners();
        return;
      case 'lose-machines':
        return this.#loseMachines(part.machines, part.ms);
      case 'retire':
        return this.#retire(part.isEmptied);
      case 'ambush':
        this.#ambushes.push(part);
        return;
      default:
        assertNever(part);
    }
  }

  /**
   * Called when an acceptor reaches a step of a reconfiguration. Triggers the first ambush that waits for that step.
   */
  reached(moment: Moment, acceptor: SimAcceptor): void {
    if (moment === 'proposes') this.#proposer = acceptor;
    // Never block the incoming messages of the acceptor that proposes the successor: it must receive the votes, or
    // nothing is chosen.
    const isSpared = ({ blow }: Ambush): boolean => blow === 'deaf' && acceptor === this.#proposer;
    const ambush = this.#ambushes.find((each) => each.moment === moment && !isSpared(each));
    if (ambush === undefined) return;
    this.#ambushes = this.#ambushes.filter((each) => each !== ambush);
    this.#world.schedule.after(ambush.afterMs, () => {
      if (!this.#isOver) this.#strike(acceptor, ambush);
    });
  }

  /**
   * Called when the faults end. Acceptors that were switched off stay off only if some learner knows the newest
   * configuration and can pass it on to the proposers.
   */
  end(): void {
    this.#isOver = true;
    const { learners, acceptors, chain } = this.#world;
    if (!learners.some((learner) => learner.configuration?.number === chain.newest.number))
      for (const acceptor of acceptors) acceptor.isOut = false;
    if (this.isDoomed) this.#world.count('too many disks lost');
  }

  /**
   * True if more disks are lost than the cluster tolerates. The run must then stay safe, but need not make progress.
   */
  get isDoomed(): boolean {
    return !this.#world.chain.needed.every((link) => this.#works(link));
  }

  /** Describes what must still happen before the run may end; undefined when nothing is left. */
  get unfinished(): string | undefined {
    const { chain, setup } = this.#world;
    const { number, members } = chain.newest;
    const living = members.filter((member) => this.#lives(member)).map(({ acceptor }) => this.#acceptor(acceptor));
    const behind = living.find((acceptor) => !acceptor.isSettledIn(number));
    if (behind !== undefined)
      return `${behind.name} is not complete in configuration ${number}, or keeps the one before`;
    // A pending successor that has lost its quorums may already be chosen and blocks all other changes, so expect no
    // more progress.
    if (!chain.pending.every((link) => this.#works(link))) return undefined;
    if (chain.pending.length > 0 && living.some(({ own }) => own?.proposed !== undefined))
      return 'a change that has a vote is not finished';
    const lost = members.find((member) => !this.#lives(member) && !this.#acceptor(member.acceptor).isOut);
    if (lost !== undefined && setup.changes?.replaceAfterMs !== undefined)
      return `acceptor ${lost.acceptor} is not replaced`;
    return [...this.#open].map(([{ members: ids }, why]) => `the change to ${ids.join(',')} is not made: ${why}`)[0];
  }

  // ── changes ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  #try(change: Change): void {
    const { schedule, chain } = this.#world;
    let isOver = false;
    const again = (ms: number): void => {
      schedule.after(ms, () => {
        if (!isOver && this.#open.has(change)) this.#try(change);
        isOver = true;
      });
    };
    for (const acceptor of change.members.map((id) => this.#acceptor(id)).filter(({ isOut }) => isOut)) {
      acceptor.isOut = false;
      acceptor.start();
    }
    const { members } = chain.newest;
    const via = this.#acceptor(members.length === 0 ? 1 : this.#prng.pick(members).acceptor);
    again(via.isSpeaking ? PATIENCE_MS + change.waitMs : 100);
    via.receive(() => {
      const { own } = via;
      if (own === undefined || !via.isSpeaking) return;
      this.#world.stir();
      this.#ask(own, change).then(
        () => this.#open.delete(change),
        (error: unknown) => {
          if (!(error instanceof SynodError)) return this.#world.fail(error);
          if (error.code === 'ALREADY_EXISTS') this.#open.delete(change);
          if (this.#open.has(change)) this.#open.set(change, messageOf(error));
          this.#world.say(via.name, `the change is refused: ${messageOf(error)}`);
          if (error.code === 'ABORTED') this.#world.count('another change came first');
          again(50 + this.#prng.next() * 300);
        },
      );
    });
  }

  async #ask(own: Configurations, change: Change): Promise<void> {
    const world = this.#world;
    const { successor } = await own.changes.plan(this.#buildRequest(own.history.at(-1)?.members ?? [], change));
    await new Promise<void>((done) => {
      world.schedule.after(change.waitMs, () => {
        world.stir();
        if (this.#acceptor(own.acceptor).own === own) done();
      });
    });
    const chosen = await own.changes.change(successor, 'operator');
    world.chain.believed(chosen);
    if (summaryOf(chosen) !== summaryOf(successor))
      world.violation(
        `R17: an operator is told that its change is made, and configuration ${chosen.number} is another`,
      );
  }

  #buildRequest(present: readonly Holder[], { members, quorums }: Change): RequestedChange {
    const isMember = (id: number): boolean => present.some(({ acceptor }) => acceptor === id);
    return {
      replace: present.flatMap(({ acceptor, disk }) =>
        members.includes(acceptor) && !this.#lives({ acceptor, disk }) ? { acceptor } : [],
      ),
      add: members.filter((id) => !isMember(id)).map((acceptor) => ({ acceptor, address: addressOf(acceptor) })),
      remove: present.map(({ acceptor }) => acceptor).filter((id) => !members.includes(id)),
      quorum: settingOf(quorums, members),
    };
  }

  // ── faults ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  #strike(acceptor: SimAcceptor, { moment, blow, ms }: Ambush): void {
    const { name, id } = acceptor;
    this.#world.count(`struck while it ${moment}`);
    switch (blow) {
      case 'kill':
      case 'power':
        return this.#fault({ kind: 'crash', node: name, how: blow, ms });
      case 'write':
        return this.#fault({ kind: 'crash-at-write', acceptor: id, writes: 1 + this.#prng.below(12) });
      case 'apart': {
        const links = this.#world.acceptors.flatMap((other) => [`${name}>${other.name}`, `${other.name}>${name}`]);
        return this.#fault({ kind: 'cut', shape: 'acceptor', links, ms, flaps: 1, stagger: 0 });
      }
      case 'deaf': {
        const links = this.#world.acceptors.map((other) => `${other.name}>${name}`);
        return this.#fault({ kind: 'cut', shape: 'acceptor', links, ms, flaps: 1, stagger: 0 });
      }
      case 'lose':
      case 'doom':
        return this.#lose(acceptor, ms, blow === 'doom');
      default:
        assertNever(blow);
    }
  }

  #lose(acceptor: SimAcceptor, ms: number, isReckless = false): void {
    const { setup, schedule, acceptors } = this.#world;
    const first = acceptors.slice(0, setup.acceptors);
    const isLast = first.every((other) => other === acceptor || this.#emptied.has(other.id));
    if (!first.every(({ hasSpoken }) => hasSpoken) || acceptor.isOut) return;
    if (!isReckless && !this.#canSpare(acceptor)) return;
    if (acceptor.isUp) acceptor.crash('kill');
    acceptor.disk = new SimDisk();
    this.#emptied.add(acceptor.id);
    this.#world.count(isLast ? 'all first disks are lost' : 'a disk is lost');
    schedule.after(ms, () => {
      if (!acceptor.isUp && !acceptor.isOut) acceptor.start();
    });
  }

  #loseMachines(machines: readonly number[], ms: number): void {
    const lost = machines.slice(0, this.#promisedLosses());
    this.#world.count(`machines lost: ${lost.length}`);
    for (const id of lost) {
      this.#lose(this.#acceptor(id), ms);
      this.#fault({ kind: 'crash', node: `learner-${id}`, how: 'power', ms });
      this.#world.learners[id - 1]?.wipe();
    }
  }

  /**
   * The cluster always survives as many losses as its weakest configuration so far. After a change to a stronger one it survives
   * more once its acceptors report enough copies of the trimmed values, which is what `synodctl status` prints.
   */
  #promisedLosses(): number {
    const { chain, learners } = this.#world;
    const { number, members, sets } = chain.newest;
    const always = Math.min(...Array.from({ length: number }, (_, at) => chain.link(at + 1).sets.losses));
    const reports = members.flatMap(({ acceptor }) => this.#acceptor(acceptor).copiesIn(number) ?? []);
    const reported = reports.length === 0 ? 0 : Math.min(...reports) - 1;
    return Math.min(sets.losses, learners.length - 1, Math.max(always, reported));
  }

  /** Wipes all learners and restarts the proposers too, so that no member remembers the cluster. */
  #loseLearners(): void {
    const { learners, proposers } = this.#world;
    for (const node of [...learners, ...proposers]) this.#fault({ kind: 'crash', node: node.name, how: 'kill', ms: 1 });
    for (const learner of learners) learner.wipe();
  }

  #retire(isEmptied: boolean): void {
    const { acceptors, chain } = this.#world;
    const ids = [...chain.needed, ...chain.pending].flatMap(({ members }) => members.map((m) => m.acceptor));
    const wanted = [...this.#open.keys()].flatMap(({ members }) => members);
    for (const acceptor of chain.newest.number === 1 ? [] : acceptors) {
      if (ids.includes(acceptor.id) || wanted.includes(acceptor.id) || acceptor.isOut) continue;
      if (isEmptied) this.#lose(acceptor, 10);
      else this.#switchOff(acceptor);
    }
  }

  #switchOff(acceptor: SimAcceptor): void {
    acceptor.isOut = true;
    if (acceptor.isUp) acceptor.crash('kill');
    this.#world.count('an acceptor is switched off');
  }

  #canSpare(acceptor: SimAcceptor): boolean {
    const { needed, pending } = this.#world.chain;
    return [...needed, ...pending].every((link) => this.#works(link, acceptor.id));
  }

  /** Whether the members that still have their disks hold both kinds of quorum. */
  #works({ members, sets }: Link, without?: number): boolean {
    const living = members.flatMap((member, at) => (this.#lives(member) && member.acceptor !== without ? at : []));
    return members.length === 0 || sets.isCore(living);
  }

  #lives({ acceptor, disk }: Holder): boolean {
    const { isOut, disk: has } = this.#acceptor(acceptor);
    return !isOut && has.id === disk;
  }

  #acceptor(id: number): SimAcceptor {
    return this.#world.acceptors[id - 1] as SimAcceptor;
  }
}

function summaryOf({ previous, members, quorum }: Configuration): string {
  return [previous, quorum, ...members.map(({ acceptor, disk }) => `${acceptor}=${disk}`)].join(' ');
}
