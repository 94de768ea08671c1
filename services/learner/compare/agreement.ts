/**
 * Decides whether this learner's state matches that of the others (R11), by comparing digests at checkpoints and at the
 * end of idle logs.
 *
 * A log is *agreed* up to the greatest slot where another learner had the same digest, and acceptors may trim it only
 * that far. If digests differ, a majority of all learners decides, and a learner that differs from the majority copies
 * the log from it. Without a majority the right state is unknown, so every learner that sees a difference stops that
 * log. Other logs continue.
 */
import { toHex } from '#shared/machine/bytes.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import type { Stopped } from '#shared/replica/types.ts';

/** The verdict on one log whose digests differ. */
export type Verdict =
  /** Another learner differs, but a majority has this learner's state. */
  | { readonly kind: 'upheld'; readonly text: string }
  /** No state has a majority. */
  | { readonly kind: 'diverged'; readonly text: string }
  /** A majority has a different state than this learner. */
  | { readonly kind: 'outvoted'; readonly text: string };

export interface Divergence {
  /** The lowest slot at which digests differed. */
  readonly slot: number;
  readonly mine: Uint8Array;
  /** The digests of the other learners at that slot, by learner. */
  readonly theirs: Map<number, Uint8Array>;
}

/** What another learner has reported about one log. */
interface Report {
  /** The greatest slot at which the other learner had the same digest, and that digest. */
  equal: { readonly slot: number; readonly digest: Uint8Array } | undefined;
  /** The other learner has all slots below this one on its disk. */
  held: number | undefined;
  /** The id of the learner from which it copied the log, while that copy is unconfirmed; otherwise 0. */
  source: number;
}

interface Compared {
  /** The greatest slot at which another learner had the same digest. */
  agreed: number;
  /** Reports by learner id. This learner has an entry too, which records only its `source`. */
  readonly reports: Map<number, Report>;
  /**
   * If the local log is an unconfirmed copy, the slot where the copy ended. This learner applied the later slots
   * itself.
   */
  copiedBelow: number;
}

function differsIn({ mine, theirs }: Divergence, learner: number): boolean {
  return !bytesEqual(theirs.get(learner) ?? mine, mine);
}

export class Agreement {
  /**
   * Whether all learners are known. If only DNS names them, this is false until the list of members arrives, and no
   * majority is counted.
   */
  knowsAll = true;
  /**
   * The number of learners in this learner's group. Only they count for a store's majority (R19). If undefined, all
   * learners count.
   */
  groupSize: number | undefined;
  #learners: number;
  readonly #checkpointSlots: number;
  readonly #self: number;
  readonly #logs = new Map<string, Compared>();
  readonly #divergences = new Map<string, Divergence>();
  #mismatches = 0;

  /** `learners` is the number of learners including this one, and `self` is this learner's id. */
  constructor(learners: number, checkpointSlots = CHECKPOINT_SPACING.slots, self = 0) {
    this.#self = self;
    this.#checkpointSlots = checkpointSlots;
    this.#learners = learners;
  }

  /** Updates the number of known learners, this one included. `knowsAll` is false while there may be others. */
  setLearners(learners: number, knowsAll: boolean): void {
    this.#learners = learners;
    this.knowsAll = knowsAll;
  }

  /** Whether this is the only learner that holds the log, so that there is none to compare with. */
  isAloneWith(log: string): boolean {
    return this.#countFor(log) === 1 && this.knowsAll;
  }

  #countFor(log: string): number {
    return isStoreLog(log) ? (this.groupSize ?? this.#learners) : this.#learners;
  }

  /**
   * Discards all digests and positions that a learner has reported, because it has a new disk or has left the cluster.
   */
  forget(learner: number): void {
    for (const compared of this.#logs.values()) {
      const report = compared.reports.get(learner);
      if (report !== undefined) report.equal = report.held = undefined;
    }
    for (const log of this.#divergences.keys()) this.withdraw(learner, log);
  }

  /** Discards a learner's digest of one log, for example because it has found that log damaged. */
  withdraw(learner: number, log: string): void {
    const report = this.#logs.get(log)?.reports.get(learner);
    if (report !== undefined) report.equal = undefined;
    const divergence = this.#divergences.get(log);
    if (divergence?.theirs.delete(learner) !== true) return;
    if ([...divergence.theirs.values()].every((other) => bytesEqual(other, divergence.mine)))
      this.#divergences.delete(log);
  }

  /**
   * Records that another learner has applied a log's slots below `next`. If it had differed at a later slot, that
   * difference is discarded: it may have been restored from a good backup, and could not catch up while the log counts
   * as diverged. It is compared again when it reaches that slot.
   */
  reached(learner: number, log: string, next: number): void {
    const divergence = this.#divergences.get(log);
    const wentBack = divergence !== undefined && next < divergence.slot && differsIn(divergence, learner);
    if (next === 0 || wentBack) this.withdraw(learner, log);
  }

  /**
   * Forgets which learners had equal digests. Call this when the local log has stopped or was replaced by a copy,
   * because those matches were with the old state.
   */
  forgetMatches(log: string): void {
    for (const report of this.#logs.get(log)?.reports.values() ?? []) report.equal = undefined;
  }

  /** Forgets everything about a log that was ended. */
  drop(log: string): void {
    this.#logs.delete(log);
    this.#divergences.delete(log);
  }

  /** Number of digests that differed since the start. */
  get mismatches(): number {
    return this.#mismatches;
  }

  /** Compares a digest with that of another learner at the same slot. Returns true if more of the log is agreed now. */
  compare(learner: number, log: string, slot: number, mine: Uint8Array, theirs: Uint8Array): boolean {
    const isEqual = bytesEqual(mine, theirs);
    const divergence = this.#divergences.get(log);
    const report = this.#reportOf(learner, log);
    if (!isEqual) {
      this.#mismatches++;
      report.equal = undefined;
      if (
        divergence === undefined ||
        slot < divergence.slot ||
        this.#replacesDivergence(log, divergence, learner, slot)
      ) {
        const reported = this.#equalAt(log, slot, mine).set(learner, copyOf(theirs));
        this.#divergences.set(log, { slot, mine, theirs: reported });
      } else if (slot === divergence.slot) divergence.theirs.set(learner, copyOf(theirs));
      return false;
    }
    if (slot >= (report.equal?.slot ?? 0)) report.equal = { slot, digest: copyOf(mine) };
    // A digest covers all slots below it, so learners that are equal here are equal there.
    if (divergence !== undefined && divergence.slot <= slot) {
      divergence.theirs.set(learner, divergence.mine);
      // Every learner that differed has replaced its state.
      if ([...divergence.theirs.values()].every((other) => bytesEqual(other, divergence.mine)))
        this.#divergences.delete(log);
    }
    const compared = this.#comparedOf(log);
    if (slot <= compared.agreed) return false;
    compared.agreed = slot;
    return true;
  }

  /**
   * Records that a learner's log (possibly this learner's) is an unconfirmed copy from `source`, or is not if `source`
   * is 0. `next` is a slot at or after the end of the copy.
   */
  copied(learner: number, log: string, source: number, next = 0): void {
    if (source === 0 && this.#logs.get(log)?.reports.has(learner) !== true) return;
    this.#reportOf(learner, log).source = source;
    if (learner === this.#self) this.#comparedOf(log).copiedBelow = next;
  }

  isCopy(learner: number, log: string): boolean {
    return (this.#logs.get(log)?.reports.get(learner)?.source ?? 0) !== 0;
  }

  /**
   * Whether this learner's copy of a log is confirmed: all other learners have the same digest, or a majority does
   * whose logs are not copies themselves. The copy's source alone is never enough, and neither is a digest at a slot
   * before the copy's end.
   */
  isConfirmed(log: string): boolean {
    const { reports, copiedBelow } = this.#comparedOf(log);
    const equal = [...reports.values()].filter((report) => (report.equal?.slot ?? -1) >= copiedBelow);
    const originals = equal.filter(({ source }) => source === 0);
    const all = this.#countFor(log);
    return equal.length >= Math.max(2, all - 1) || originals.length > Math.max(1, all / 2);
  }

  #comparedOf(log: string): Compared {
    return this.#logs.getOrInsertComputed(log, () => ({
      agreed: 0,
      reports: new Map(),
      copiedBelow: 0,
    }));
  }

  #reportOf(learner: number, log: string): Report {
    return this.#comparedOf(log).reports.getOrInsertComputed(learner, () => ({
      equal: undefined,
      held: undefined,
      source: 0,
    }));
  }

  /**
   * Returns the learners already known to match this one at `slot` or above, to seed a new divergence. Without them,
   * each new mismatch from one diverged learner would stop the local log until the others had reported again.
   */
  #equalAt(log: string, slot: number, mine: Uint8Array): Divergence['theirs'] {
    const theirs = new Map<number, Uint8Array>();
    for (const [learner, { equal }] of this.#comparedOf(log).reports) {
      if (equal === undefined) continue;
      if (equal.slot > slot || (equal.slot === slot && bytesEqual(equal.digest, mine))) theirs.set(learner, mine);
    }
    return theirs;
  }

  /** Whether a mismatch at a higher slot should replace the recorded divergence. */
  #replacesDivergence(log: string, divergence: Divergence, learner: number, slot: number): boolean {
    const { slot: before, mine, theirs } = divergence;
    if (slot <= before) return false;
    const reported = theirs.get(learner);
    if (reported !== undefined && bytesEqual(reported, mine)) return true;
    // If a majority has decided already, later mismatches are expected from the outvoted learner and prove nothing new.
    if (this.#majorityOf(log, divergence) !== undefined) return false;
    // A divergence between checkpoints cannot be decided once the log moves on, because a digest at the log's end is
    // available only while it is idle. Replace it with the later one.
    return before % this.#checkpointSlots !== 0;
  }

  /**
   * Returns the digest that a majority of all learners has, if any. An unconfirmed copy only repeats its source's
   * state, so the two count as one learner, unless the source turns out to have a different digest.
   */
  #majorityOf(log: string, divergence: Divergence): string | undefined {
    if (!this.knowsAll) return undefined;
    const majority = Math.floor(this.#countFor(log) / 2) + 1;
    const reports = this.#logs.get(log)?.reports;
    for (const [digest, group] of groupByDigest(divergence.mine, divergence.theirs)) {
      const members = group.map((learner) => learner ?? this.#self);
      const origins = members.map((learner) => {
        const source = reports?.get(learner)?.source ?? 0;
        const hasAnother = (source === this.#self || divergence.theirs.has(source)) && !members.includes(source);
        return source === 0 || hasAnother ? learner : source;
      });
      if (new Set(origins).size >= majority) return digest;
    }
    return undefined;
  }

  /** Returns the slot up to which the log is both durable here (`held`) and confirmed by another learner's digest. */
  agreed(log: string, held: number): number {
    // The only learner has no one to compare with: its state is the only one.
    if (this.isAloneWith(log) && !this.#divergences.has(log)) return held;
    return Math.min(this.#logs.get(log)?.agreed ?? 0, held);
  }

  /** Records that another learner has all slots of the log below `held` on disk. */
  holds(learner: number, log: string, held: number): void {
    this.#reportOf(learner, log).held = held;
  }

  /**
   * Returns the durable position that another learner last reported for the log, or undefined if it has reported none.
   */
  heldBy(learner: number, log: string): number | undefined {
    return this.#logs.get(log)?.reports.get(learner)?.held;
  }

  /** The logs whose digests differ. All learners are asked for their digests at these slots until there is a majority. */
  *divergences(): Iterable<Divergence & { readonly log: string }> {
    for (const [log, divergence] of this.#divergences) yield { log, ...divergence };
  }

  /** Restores an unresolved divergence that was saved before this process started. */
  restore(log: string, divergence: Divergence): void {
    this.#divergences.set(log, divergence);
  }

  hasDiverged(): boolean {
    return this.#divergences.size > 0;
  }

  /** The verdict on every log whose digests differ. */
  verdicts(): Map<string, Verdict> {
    return new Map([...this.#divergences].map(([log, divergence]) => [log, this.#judge(log, divergence)]));
  }

  /**
   * Returns the learners of the majority if their state of the log differs from this learner's, and otherwise an empty
   * list.
   */
  majorityAgainst(log: string): number[] {
    const divergence = this.#divergences.get(log);
    if (divergence === undefined || this.#isUpheld(log, divergence)) return [];
    const right = this.#majorityOf(log, divergence);
    return [...divergence.theirs].flatMap(([learner, digest]) => (toHex(digest) === right ? learner : []));
  }

  /** Ends a divergence, after this learner has saved a copy of the majority's state in place of its own. */
  settle(log: string): void {
    this.#divergences.delete(log);
  }

  /** The logs that this learner must stop, and up to which slot other learners agreed. */
  stopped(): Stopped[] {
    const stopped: Stopped[] = [];
    // Build the verdict's text only for logs that must stop: it is slow to format, and this runs for every response
    // from a learner.
    for (const [log, divergence] of this.#divergences)
      if (!this.#isUpheld(log, divergence))
        stopped.push({ log, slot: this.#logs.get(log)?.agreed ?? 0, reason: this.#judge(log, divergence).text });
    return stopped;
  }

  #isUpheld(log: string, divergence: Divergence): boolean {
    return this.#majorityOf(log, divergence) === toHex(divergence.mine);
  }

  #judge(log: string, divergence: Divergence): Verdict {
    const { slot, mine, theirs } = divergence;
    const groups = groupByDigest(mine, theirs);
    const own = toHex(mine);
    const right = this.#majorityOf(log, divergence);
    const isClear = new Set([...groups.keys()].map((name) => name.slice(0, SHOWN_DIGITS))).size === groups.size;
    const shown = (name: string): string => (isClear ? name.slice(0, SHOWN_DIGITS) : name);
    const where = `log "${log}": at slot ${slot} the state of this learner has digest ${shown(own)}`;
    const reported = [...groups]
      .map(([name, who]) => [name, who.filter((learner) => learner !== undefined)] as const)
      .flatMap(([name, who]) => (who.length === 0 ? [] : [`${shown(name)} at learner ${who.join(' and ')}`]))
      .join(', ');
    if (right !== undefined && right !== own)
      return {
        kind: 'outvoted',
        text: `R11: ${where}, and a majority has another: ${reported}. This learner copies the log from the majority, once after each start. If the log stays stopped, see docs/run/alerts.md#synoddigestmismatch`,
      };
    const text = `R11: ${where}, and others differ: ${reported}`;
    if (right !== undefined) return { kind: 'upheld', text };
    const all = this.#countFor(log);
    if (!this.knowsAll) return { kind: 'diverged', text: `${text}. No acceptor has said yet which learners there are` };
    const silent = all - 1 - theirs.size;
    if (silent > 0)
      return {
        kind: 'diverged',
        text: `${text}. No majority of the ${all} learners is known to have one state; ${silent} of them ${silent === 1 ? 'has' : 'have'} not said yet, and may decide: start what does not run. If all run and this lasts, see docs/run/alerts.md#synoddigestmismatch`,
      };
    return {
      kind: 'diverged',
      text:
        `${text}. No majority of the ${all} learners has one state (a recent copy counts with its source), so nobody can say which is right. Read the log at each of them to ` +
        'find out (synodctl log --local); then stop the one that is wrong, move its data directory away and start it: it takes all logs from the others. This does not ' +
        'help where a state machine of yours comes to different results at each learner: continue in another log, with a module that does not',
    };
  }
}

/** Messages show only this many hex digits of each digest, provided that these tell the digests apart. */
const SHOWN_DIGITS = 16;

/** The ids of the learners that have each digest (in hex). `undefined` stands for this learner. */
type Groups = ReadonlyMap<string, readonly (number | undefined)[]>;

function groupByDigest(mine: Uint8Array, theirs: ReadonlyMap<number, Uint8Array>): Groups {
  const groups = new Map<string, (number | undefined)[]>([[toHex(mine), [undefined]]]);
  for (const [learner, digest] of theirs) groups.getOrInsert(toHex(digest), []).push(learner);
  return groups;
}
