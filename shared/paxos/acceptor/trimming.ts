/**
 * Trimming (R10): an acceptor drops votes once enough learners hold them on disk, and drops a whole log once enough
 * learners report that it was ended.
 */
import type { Held } from '../messages.ts';
import { countMissing, counts, findHeldSlot, ruleOfLog } from './holders.ts';
import type { HolderRule } from './holders.ts';
import type { LogRecord } from './log.ts';
import type { Output } from './output.ts';
import type { AcceptorState } from './state.ts';
import type { AcceptorOptions, JoinedLearner } from './types.ts';

export class Trimming {
  /** The journal may have deleted the records below this position. */
  trimmedBelow = 0;
  readonly #state: AcceptorState;
  readonly #out: Output;
  readonly #options: AcceptorOptions;
  /** The logs whose floors must be computed again at the next tick. */
  readonly #dirty = new Set<string>();
  /** The learners whose disk ids have not been written to the journal yet. */
  readonly #unwritten = new Set<number>();
  /**
   * For each log, the learner disks that have reported it ended, each with its stream. An entry stays until there are
   * enough reports.
   */
  readonly #ending = new Map<string, Map<string, string>>();
  #trimAt = 0;
  /** The rule with which floors were last computed, as JSON. */
  #lastRule = '';

  constructor(state: AcceptorState, out: Output, options: AcceptorOptions) {
    this.#state = state;
    this.#out = out;
    this.#options = options;
  }

  /**
   * Handles a learner that connects. Its earlier reports are discarded, from this disk and from its previous one: the
   * learner may have restarted from an older copy that holds less, and it will report again.
   */
  onJoined({ disk, learner }: JoinedLearner): void {
    const before = learner === undefined ? disk : this.#state.learnerDisks.get(learner);
    for (const each of new Set([disk, before ?? disk])) this.#dropReports(each);
    if (learner === undefined || before === disk) return;
    this.#state.recordLearner({ learner, disk });
    this.#unwritten.add(learner);
    this.#writeLearners();
  }

  onHeld(disk: string, held: Held): void {
    const log = this.#state.logs.get(held.log);
    if (log === undefined) return;
    log.holders.set(disk, held);
    this.#dirty.add(log.name);
  }

  /**
   * Handles a learner's report that a log was ended. Dropping the log needs as many learners as trimming does, so that
   * no single learner, such as one from a copy of this cluster, can delete data. Returns the log if this report causes
   * it to be dropped.
   */
  onEnded(from: string, disk: string, name: string): LogRecord | undefined {
    const [state, out] = [this.#state, this.#out];
    if (state.isEnded(name)) {
      out.replyLearner(from, { kind: 'ended', log: name });
      return undefined;
    }
    const log = state.logs.get(name);
    // Count this learner as holding the whole log, since it will send no more reports about it. Otherwise the log would
    // forever prevent lost learners from being removed from the member list.
    log?.holders.set(disk, { held: log.highest + 1, agreed: 0 });
    // Ignore the report if the journal is full. Learners repeat it until they get a reply.
    if (!out.fitsTrimming) return undefined;
    const disks = this.#ending.get(name) ?? new Map<string, string>();
    this.#ending.set(name, disks.set(disk, from));
    const learners = Array.from(disks.keys(), (each) => state.learnerOf(each));
    if (countMissing(state.holderRule(), learners) > 0) return undefined;
    out.persist({ kind: 'ended', log: name });
    out.note({ kind: 'trimmed', log: name, floor: (log?.highest ?? -1) + 1 });
    state.end(name);
    this.#ending.delete(name);
    for (const to of new Set(disks.values())) out.replyLearner(to, { kind: 'ended', log: name });
    return log;
  }

  pauseUntil(time: number): void {
    this.#trimAt = time;
  }

  tick(now: number): void {
    if (now - this.#trimAt < this.#options.trimMs) return;
    this.#trimAt = now;
    // R10: persist which learners exist before any floor that rises because of their reports.
    this.#writeLearners();
    const rule = this.#state.holderRule();
    if (JSON.stringify(rule) !== this.#lastRule) this.#onNewRule(rule);
    for (const name of this.#dirty) {
      if (!this.#out.fitsTrimming) break;
      this.#dirty.delete(name);
      const log = this.#state.logs.get(name);
      if (log !== undefined) this.#raiseFloor(log, ruleOfLog(rule, name));
    }
    let oldest = this.#out.position;
    for (const { index } of this.#state.logs.values()) oldest = Math.min(oldest, index.oldest ?? oldest);
    if (oldest <= this.trimmedBelow) return;
    this.trimmedBelow = oldest;
    this.#out.push({ kind: 'trim', below: oldest });
  }

  #onNewRule(rule: HolderRule): void {
    this.#lastRule = JSON.stringify(rule);
    // Discard the reports of removed learners: their ids may be reused, and an old disk must not count for the new
    // learner.
    for (const { learner, disk } of this.#state.learners) if (!counts(rule, learner)) this.#dropReports(disk);
    // Check every log again: existing reports may satisfy the new rule, and an idle log gets no new ones.
    for (const name of this.#state.logs.keys()) this.#dirty.add(name);
  }

  #raiseFloor(log: LogRecord, rule: HolderRule): void {
    const holdings = Array.from(log.holders, ([disk, { held, agreed }]) => ({
      learner: this.#state.learnerOf(disk),
      slot: Math.min(held, agreed),
    }));
    const floor = Math.min(findHeldSlot(rule, holdings), log.highest + 1);
    if (floor <= log.floor) return;
    // R10: the floor is durable before the votes are dropped, because `trim` waits for all records before it.
    this.#out.persist({ kind: 'floor', log: log.name, floor });
    this.#state.setFloor(log, floor);
    this.#out.note({ kind: 'trimmed', log: log.name, floor });
  }

  #writeLearners(): void {
    for (const learner of this.#unwritten) {
      if (!this.#out.fitsTrimming) return;
      this.#unwritten.delete(learner);
      const disk = this.#state.learnerDisks.get(learner);
      if (disk !== undefined) this.#out.persist({ kind: 'learner', learner, disk });
    }
  }

  #dropReports(disk: string): void {
    for (const [log, disks] of this.#ending) if (disks.delete(disk) && disks.size === 0) this.#ending.delete(log);
    for (const { holders } of this.#state.logs.values()) holders.delete(disk);
  }
}
