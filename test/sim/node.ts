/** The base of all simulated processes: starts and crashes, a private clock, stalls, and access to the network. */
import type { Prng } from '../support/prng.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import type { SessionLimits } from '#shared/machine/sessions.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { InboxPorts } from '#shared/base/inbox.ts';
import type { SimAcceptor } from './acceptor.ts';
import type { Chain } from './changes/chain.ts';
import type { Moment } from './changes/plan.ts';
import type { SimLearner } from './learner.ts';
import type { SimProposer } from './proposer.ts';
import type { Network } from './network.ts';
import type { Oracle } from './oracle.ts';
import type { Setup } from './plan.ts';
import type { Schedule } from './schedule.ts';
import type { StoreOracle } from './store/oracle.ts';
import type { QuorumSets } from './quorums.ts';
import type { Watch } from './trace-watch.ts';

/** The state and services that all nodes of a run share. */
export interface World {
  readonly setup: Setup;
  readonly schedule: Schedule;
  readonly network: Network;
  readonly oracle: Oracle;
  /** The store's oracle; undefined in seeds without a store. */
  readonly store: StoreOracle | undefined;
  readonly chain: Chain;
  /** The production quorum system of the first configuration. */
  readonly quorum: QuorumSystem;
  /** The same quorums, computed independently for the oracle. */
  readonly sets: QuorumSets;
  readonly limits: SessionLimits;
  readonly noOp: Uint8Array;
  /** All acceptors in id order: the members of the first configuration, then the spares. */
  readonly acceptors: readonly SimAcceptor[];
  readonly proposers: readonly SimProposer[];
  readonly learners: readonly SimLearner[];
  /** The greatest trim floor of each log at any acceptor. */
  readonly floors: Map<string, number>;
  /** Receives the traces of all nodes; undefined unless the run checks or records them. */
  readonly watch: Watch | undefined;
  /** Returns an independent random stream, derived from the seed and the name. */
  stream(name: string): Prng;
  /** Returns the acceptors of a configuration, by position. Undefined stands for the first configuration. */
  membersOf(configuration: Configuration | undefined): readonly SimAcceptor[];
  /** Reports that an acceptor has reached a step of a reconfiguration, which may trigger a waiting fault. */
  reached(moment: Moment, acceptor: SimAcceptor): void;
  count(what: string): void;
  note(who: string, note: Note): void;
  say(who: string, text: string): void;
  fail(error: unknown): void;
  violation(text: string): void;
  /**
   * Call after anything that may settle a promise. The run then lets all promise callbacks finish before the next
   * scheduled event.
   */
  stir(): void;
}

export abstract class SimNode {
  readonly world: World;
  readonly name: string;
  readonly prng: Prng;
  isUp = false;
  /** If true, the node is not restarted, for example because it was switched off or its disk is a stale image. */
  isOut = false;
  abstract readonly role: 'acceptor' | 'proposer' | 'learner';
  abstract readonly id: number;
  /** Counts the starts of this process. Callbacks scheduled by an earlier start are dropped. */
  #start = 0;
  /**
   * The rate and offset of the node's clock. Both change at every start, so that code cannot rely on synchronized
   * clocks.
   */
  #rate = 1;
  #offset = 0;
  #stalledUntil = 0;
  #effectsLeft = Infinity;
  #onDeath: () => void = () => undefined;

  /** The node's zone; empty in seeds without zones. */
  get zone(): string {
    return this.world.setup.zones?.[this.role][this.id - 1] ?? '';
  }

  constructor(world: World, name: string) {
    this.world = world;
    this.name = name;
    this.prng = world.stream(name);
  }

  abstract start(): void;
  /** Ends the process. `how` only affects what remains on its disk. */
  abstract crash(how: 'kill' | 'power'): void;

  protected begin(): void {
    this.isUp = true;
    this.#start++;
    this.#offset = Math.floor(this.prng.next() * 1e6);
    this.#stalledUntil = 0;
    this.#effectsLeft = Infinity;
    const { drift } = this.world.setup;
    this.#rate = rateOf(drift, this.prng.next());
  }

  protected get startNumber(): number {
    return this.#start;
  }

  /** Whether the process is up and has not been restarted since start number `start`. */
  protected lives(start: number): boolean {
    return this.isUp && this.#start === start;
  }

  /** Monotonic milliseconds, by this node's clock. */
  now(): number {
    return this.world.schedule.now * this.#rate + this.#offset;
  }

  /** Moves the clock forward, as after a machine was suspended. Pending timers are not affected. */
  jump(ms: number): void {
    this.#offset += ms;
  }

  /** Freezes the process for `ms`: it receives no messages, no timer fires, and no sync returns. */
  stall(ms: number): void {
    this.#stalledUntil = Math.max(this.#stalledUntil, this.world.schedule.now + ms);
  }

  /**
   * Makes the process crash instead of sending its `effects`-th message from now, even between two messages of the same
   * turn.
   */
  dieAfter(effects: number, onDeath: () => void): void {
    this.#effectsLeft = effects;
    this.#onDeath = onDeath;
  }

  /** Runs the callback now, or when the current stall ends. It is dropped if start number `start` has ended by then. */
  awake(start: number, run: () => void): void {
    if (!this.lives(start)) return;
    const wait = this.#stalledUntil - this.world.schedule.now;
    if (wait <= 0) return run();
    this.world.schedule.after(wait, () => {
      this.awake(start, run);
    });
  }

  /** Runs after `ms` by this node's clock, if this start still lives then. The function returned cancels it. */
  protected later(ms: number, run: () => void): () => void {
    const start = this.#start;
    let isCancelled = false;
    this.world.schedule.after(ms / this.#rate, () => {
      if (!isCancelled)
        this.awake(start, () => {
          if (!isCancelled) run();
        });
    });
    return () => {
      isCancelled = true;
    };
  }

  protected every(ms: number, run: () => void): void {
    const again = (): void => {
      this.later(ms, () => {
        run();
        again();
      });
    };
    again();
  }

  /**
   * Returns the clock for this start of the process. Promises that a timer settles are handled before time advances,
   * and a dead process sets no timers.
   */
  protected clock(): Clock {
    const start = this.#start;
    return {
      now: () => this.now(),
      after: (ms, callback) => {
        if (!this.lives(start)) return () => undefined;
        return this.later(ms, () => {
          this.world.stir();
          callback();
        });
      },
    };
  }

  protected ports(): InboxPorts {
    const start = this.#start;
    return {
      now: () => this.now(),
      random: () => this.prng.next(),
      soon: (callback) => {
        this.later(0, callback);
      },
      onFatal: (error) => {
        if (this.lives(start)) this.world.fail(error);
      },
    };
  }

  /** Sends a message to another node. Returns false if this process is down, or crashes now because of `dieAfter`. */
  send(to: SimNode, deliver: () => void, once = false): boolean {
    if (!this.isUp) return false;
    if (--this.#effectsLeft <= 0) {
      this.#effectsLeft = Infinity;
      this.world.count('crash between effects');
      this.#onDeath();
      return false;
    }
    this.world.network.send(
      this.name,
      to.name,
      () => {
        to.receive(deliver);
      },
      once,
    );
    return true;
  }

  /**
   * Like `send`, but uses a separate random stream and does not count towards `dieAfter`, so it does not affect other
   * messages.
   */
  sendAside(to: SimNode, deliver: () => void): void {
    const arrive = (): void => {
      to.receive(deliver);
    };
    if (this.isUp) this.world.network.send(this.name, to.name, arrive, false, ' aside');
  }

  receive(deliver: () => void): void {
    this.awake(this.#start, deliver);
  }
}

/**
 * Maps a random number in [0, 1) to a clock rate between 1 / `drift` and `drift`. Avoids `**`, which Node versions
 * round differently.
 */
export function rateOf(drift: number, chance: number): number {
  return Math.exp(Math.log(drift) * (chance * 2 - 1));
}

export function hex(prng: Prng, digits: number): string {
  let out = '';
  while (out.length < digits) out += prng.uint32().toString(16).padStart(8, '0');
  return out.slice(0, digits);
}
