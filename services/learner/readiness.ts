/** A learner's readiness checks. Each returns true, or a message that says what is wrong. */
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { isProbeLog } from '#shared/base/limits.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { LearnerNode } from './node.ts';
import { cachedWhileBehind } from './cached-while-behind.ts';

/** A learner with more missing slots than this counts as catching up, and is not ready. */
const LAG_SLOTS_MAX = 100_000;

export interface ReadinessPorts {
  /** This learner's id. */
  readonly id: number;
  readonly clock: Clock;
  readonly timing: Timing;
  /** The other learners that are connected. */
  readonly connected: () => readonly number[];
  /** Returns why the acceptor at this position cannot be reached, or undefined if it can. */
  readonly trouble: (acceptor: number) => string | undefined;
  /** Returns why saves are blocked, or undefined while the disk has space. */
  readonly whyFull: () => string | undefined;
}

export class Readiness {
  readonly #node: LearnerNode;
  readonly #ports: ReadinessPorts;
  readonly #startedAt: number;
  readonly #stuck = new StuckLogs();
  /** The logs that lack slots and have made no progress recently, as of the last `refresh`. */
  stalled: readonly string[] = [];
  /**
   * Updates `stalled`, and asks the other learners whether they have more of those logs. The checks only read the
   * responses, so call this periodically.
   */
  readonly refresh: () => void;

  constructor(node: LearnerNode, ports: ReadinessPorts) {
    this.#node = node;
    this.#ports = ports;
    this.#startedAt = ports.clock.now();
    this.refresh = this.#reused(() => {
      this.stalled = this.#stuck.update(node.machine.unsettled(), ports.clock.now()).stalled;
      node.comparison.askAbout(this.stalled);
    });
  }

  /** The number of logs that lack slots and have made no progress for two minutes. */
  get stuck(): number {
    return this.#stuck.update(this.#node.machine.unsettled(), this.#ports.clock.now()).stuck.length;
  }

  /** Returns true if a quorum of acceptors is connected and answering, and otherwise a message that says why not. */
  checkQuorum(): true | string {
    return this.#node.acceptors.checkQuorum(this.#node.quorum, this.#ports.trouble);
  }

  /**
   * Returns a message for clients if this learner cannot learn for lack of a quorum of acceptors. Undefined if it has
   * one, or has only just started.
   */
  whyNoQuorum(): string | undefined {
    const { clock, timing } = this.#ports;
    const hears = this.checkQuorum();
    if (hears === true || clock.now() - this.#startedAt < 2 * timing.callMs) return undefined;
    return `this learner hears too few acceptors: ${hears}`;
  }

  /**
   * Throws UNAVAILABLE unless this process has reached a quorum of acceptors, which confirms its cluster id. A
   * subscriber adopts the id that it receives, and this learner's may be mistyped.
   */
  requireConfirmed(): void {
    const hears = this.checkQuorum();
    if (hears === true || this.#node.acceptors.knowsAllLogs(this.#node.quorum)) return;
    throw new SynodError(
      'UNAVAILABLE',
      `learner ${this.#ports.id} has heard no quorum of acceptors since its start, so it takes no subscribers yet: ${hears}`,
    ).because('cluster-unconfirmed');
  }

  checks(): Record<'acceptors' | 'lag' | 'copies' | 'modules' | 'disk', () => true | string> {
    const node = this.#node;
    const missingSlots = this.#reused(() => this.#missingSlots());
    const copies = this.#reused(() => this.#checkCopies());
    return {
      acceptors: () => {
        const hears = this.checkQuorum();
        return hears === true ? node.acceptors.checkProbesArrive(node.quorum) : hears;
      },
      lag: () => {
        const lag = missingSlots();
        return lag > LAG_SLOTS_MAX ? `catching up: ${lag} slots are missing` : (node.overtaken() ?? true);
      },
      // Stay unready until all missing logs are copied. Other learners may have the only copies, so automation must not
      // go on to replace their disks.
      copies: () =>
        node.acceptors.knowsAllLogs(node.quorum)
          ? copies()
          : 'no phase-1 quorum of acceptors has named its logs since this start',
      modules: this.#reused(() => this.#checkModules()),
      disk: () => this.#checkDisk(),
    };
  }

  /**
   * Counts the unapplied slots, except in logs that are lost or are no further at other learners. Those may never catch
   * up, and must not keep this learner from serving the rest.
   */
  #missingSlots(): number {
    const node = this.#node;
    const connected = this.#ports.connected();
    const noFurther = node.comparison.noFurtherElsewhere(connected);
    return node.lag([...node.missing.lost(), ...node.blockedEverywhere(connected), ...noFurther]);
  }

  #checkCopies(): true | string {
    const { missing, placement } = this.#node;
    // Ignore the proposers' probe logs, which hold no user data.
    const logs = missing.toCopy().filter((log) => !isProbeLog(log) && placement.owns(log));
    if (logs.length === 0) return true;
    const connected = this.#ports.connected();
    const alone = connected.length === 0 ? 'no other learner is connected' : undefined;
    const what = `copying logs from other learners: ${logs.length} to go, such as log ${JSON.stringify(logs[0])}`;
    return [what, alone, missing.describeAbsent(connected)].filter((part) => part !== undefined).join('; ');
  }

  #checkModules(): true | string {
    const why = this.#node.missing.withoutModule();
    return why === undefined || `other learners may have more of a log: ${why}`;
  }

  #checkDisk(): true | string {
    const { ms } = this.#node.saving;
    const late = `its disk has not completed a write for ${(ms / 1_000).toFixed(0)} s`;
    return this.#ports.whyFull() ?? (ms < this.#ports.timing.callMs || late);
  }

  #reused<T>(pass: () => T): () => T {
    return cachedWhileBehind(pass, this.#node.machine, this.#ports.clock);
  }
}

const STALLED_MS = 10_000;
const STUCK_MS = 120_000;

interface Progress {
  readonly log: string;
  readonly applied: number;
  /** The greatest slot with a known vote. */
  readonly head: number;
}

/**
 * Finds logs that make no progress. A sum over all logs would not show them, because the proposers' probe logs always
 * advance.
 */
export class StuckLogs {
  /** The logs that lacked slots at the last `update`: their applied position, and since when it has been unchanged. */
  #behind = new Map<string, { readonly applied: number; readonly since: number }>();

  /**
   * Returns which of these logs lack slots and have applied none for ten seconds (`stalled`) or two minutes (`stuck`).
   * Call this periodically.
   */
  update(logs: Iterable<Progress>, now: number): { readonly stalled: string[]; readonly stuck: string[] } {
    const before = this.#behind;
    this.#behind = new Map();
    for (const { log, applied, head } of logs) {
      const known = before.get(log);
      if (applied <= head) this.#behind.set(log, known?.applied === applied ? known : { applied, since: now });
    }
    const still = (ms: number): string[] =>
      [...this.#behind].flatMap(([log, { since }]) => (now - since >= ms ? [log] : []));
    return { stalled: still(STALLED_MS), stuck: still(STUCK_MS) };
  }
}
