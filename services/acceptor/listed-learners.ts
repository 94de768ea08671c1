/** The learners in `--learners`: whose disks count as holders, and what they say before a new cluster is formed (R17). */
import { messageOf } from '../../shared/base/errors.ts';
import { saidTogether } from '../../shared/node/configurations/founding.ts';
import { pause } from '../../shared/node/configurations/peer.ts';
import type { LearnersSay } from '../../shared/node/configurations/founding.ts';
import type { Directory } from '../../shared/platform/discovery/directory.ts';
import { Member } from '../../shared/platform/member.ts';
import type { MemberPorts } from '../../shared/platform/member.ts';
import { readConfiguration } from '../../shared/wire/codec/configuration.ts';
import { readHeader } from '../../shared/wire/codec/header.ts';

/** A new cluster waits this long for learners that neither answer nor refuse; twice as long after each wait in vain. Milliseconds. */
const LATER_MS = { first: 1_000, max: 8_000 };
const TOLD_MAX = 100;

export class ListedLearners {
  readonly #directory: Directory | undefined;
  readonly #host: MemberPorts;
  readonly #told = new Set<string>();
  #laterMs = LATER_MS.first;

  /** Without a directory there is no address to call, and every learner counts. */
  constructor(directory: Directory | undefined, host: MemberPorts) {
    this.#directory = directory;
    this.#host = host;
  }

  get directory(): Directory | undefined {
    return this.#directory;
  }

  start(): void {
    this.#directory?.watch({ onMember: () => undefined, answers: () => false });
  }

  close(): void {
    this.#directory?.stop();
  }

  /**
   * Why the disk of this learner must not let the acceptor drop votes; undefined if it may. One that is missing from a fixed list was started
   * by mistake or is about to go, and other learners would not copy from it.
   */
  doubt(learner: number): string | undefined {
    const isUnlisted = this.#directory?.isFixed === true && !this.#directory.members.has(learner);
    return isUnlisted ? 'it is not among --learners: add it there and restart this acceptor' : undefined;
  }

  /** What the learners say of their configuration within a moment. `holders`: `trim.holders`. Never rejects. */
  async later(holders: number): Promise<LearnersSay> {
    const directory = this.#directory;
    if (directory === undefined) return 'first';
    const { clock } = this.#host;
    const end = clock.now() + this.#laterMs;
    while (!directory.isAsked && clock.now() < end - this.#laterMs / 2) await pause(clock, 10);
    // Connections of their own: learners may not run yet, and a failure would delay the next call.
    const members = [...directory.members].map(([id, at]) => new Member('learner', id, at, this.#host));
    const ms = Math.max(1, end - clock.now());
    const told = await Promise.all(members.map((member) => this.#knownTo(member, ms)));
    for (const member of members) member.close();
    const said = saidTogether(told, holders, directory.isFixed);
    if (said === 'silent' && end - clock.now() < this.#laterMs / 2)
      this.#laterMs = Math.min(2 * this.#laterMs, LATER_MS.max);
    return said;
  }

  async #knownTo(member: Member, ms: number): Promise<LearnersSay> {
    try {
      const { header, process, logs = 0 } = await member.asked().status(ms);
      const there = readHeader(header);
      if (there.role !== 'learner') throw member.wrongAddress(there);
      if (process?.configuration !== undefined)
        return { ...readConfiguration(process.configuration), learner: there.id };
      // One that has logs without an origin has lost its roster, or has a disk of version 0.1.0, which stored none.
      if (there.origin !== undefined || logs > 0) return { number: 1, learner: there.id };
      // An objection counts from any learner. But an empty one that has another's address, too, must not count twice.
      if (there.id !== member.id) throw member.wrongAddress(there);
      return 'first';
    } catch (error) {
      this.#tellOnce({ learner: member.id, error: messageOf(error) });
      return 'silent';
    }
  }

  /** An empty acceptor waits for an answer, so people must see why there is none. */
  #tellOnce(facts: object): void {
    const text = JSON.stringify(facts);
    if (this.#told.size >= TOLD_MAX || this.#told.has(text)) return;
    this.#told.add(text);
    this.#host.log.info(facts, 'a learner does not answer; a new cluster waits until enough have (trim.holders)');
  }
}
