/**
 * Which streams of learners may make this acceptor drop votes. With the secret, or a certificate for the whole role, a caller chooses its
 * number, and one process could pass for `trim.holders` learners. So the acceptor calls the address that `--learners` gives for that number,
 * and asks whether the stream is from there: one address stands for one learner.
 */
import { messageOf } from '../../shared/base/errors.ts';
import { saidTogether } from '../../shared/node/configurations/founding.ts';
import { pause } from '../../shared/node/configurations/peer.ts';
import type { LearnersSay } from '../../shared/node/configurations/founding.ts';
import type { Directory } from '../../shared/platform/discovery/directory.ts';
import { hashOfKey } from '../../shared/platform/follow-key.ts';
import { Member } from '../../shared/platform/member.ts';
import type { MemberPorts } from '../../shared/platform/member.ts';
import { readConfiguration } from '../../shared/wire/codec/configuration.ts';
import { hexOf, ID_BYTES } from '../../shared/wire/codec/fields.ts';
import { readHeader, writeHeader } from '../../shared/wire/codec/header.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import type { StreamContext } from '../../shared/platform/grpc/context.ts';
import type { FollowHello } from '../../shared/wire/codec/learner.ts';

/** What a stream says of its learner. */
export interface Claim {
  readonly learner: number;
  readonly disk: string;
  readonly incarnation: string | undefined;
  readonly key: string | undefined;
  /** Its certificate names its number. */
  readonly isCertified: boolean;
}

interface Listed {
  readonly member: Member;
  /** The last answer from its address. */
  said: (Pick<Claim, 'disk' | 'incarnation'> & { readonly keyHashes: readonly Uint8Array[] }) | undefined;
  /** Why the last call failed. */
  trouble: string | undefined;
  asking: Promise<void> | undefined;
}

/** Milliseconds for an answer. */
const ANSWER_MS = 3_000;
/** A new cluster waits this long for learners that neither answer nor refuse; twice as long after each wait in vain. Milliseconds. */
const LATER_MS = { first: 1_000, max: 8_000 };
const TOLD_MAX = 100;

export class ListedLearners {
  readonly #directory: Directory | undefined;
  readonly #host: MemberPorts;
  readonly #listed = new Map<number, Listed>();
  readonly #told = new Set<string>();
  #laterMs = LATER_MS.first;

  /** Without a directory there is no address to call, and every learner is believed. */
  constructor(directory: Directory | undefined, host: MemberPorts) {
    this.#directory = directory;
    this.#host = host;
  }

  get directory(): Directory | undefined {
    return this.#directory;
  }

  start(): void {
    for (const [id, address] of this.#directory?.members ?? []) this.#place(id, address);
    this.#directory?.watch({
      onMember: (id, address) => {
        this.#place(id, address);
      },
      // A stream that is confirmed stays so, whatever DNS says later.
      answers: () => false,
    });
  }

  close(): void {
    this.#directory?.stop();
    for (const id of [...this.#listed.keys()]) this.#place(id, undefined);
  }

  /** Why the claim is not confirmed by what is known now; undefined if it is. */
  doubt({ learner, disk, incarnation, key, isCertified }: Claim): string | undefined {
    const directory = this.#directory;
    const listed = this.#listed.get(learner);
    if (directory === undefined) return undefined;
    if (directory.isFixed && listed === undefined)
      return 'it is not among --learners: add it there and restart this acceptor';
    if (isCertified) return undefined;
    if (listed === undefined) return directory.trouble ?? 'DNS does not list it (--learners)';
    const { member, said, trouble } = listed;
    const hash = key === undefined ? undefined : hashOfKey(key, this.#host.header.id);
    // A learner of an earlier version has no keys.
    const hasKey = said?.keyHashes.length === 0 || said?.keyHashes.some((each) => hash?.equals(each)) === true;
    if (hasKey && said.disk === disk && said.incarnation === incarnation) return undefined;
    return said === undefined || trouble !== undefined
      ? `it does not answer at ${member.address} (${trouble ?? 'not yet'}): check --learners, and let acceptors connect to learners`
      : `another process answers at ${member.address}: two processes have the same --id, or one poses as this learner`;
  }

  /** Calls the address of a learner, unless a call is under way. Never rejects. */
  ask(learner: number): Promise<void> {
    const listed = this.#listed.get(learner);
    if (listed === undefined) return Promise.resolve();
    return (listed.asking ??= this.#call(listed).finally(() => (listed.asking = undefined)));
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
      // One that has logs without an origin has lost its roster, or is of an earlier version.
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

  async #call(listed: Listed): Promise<void> {
    const { member } = listed;
    try {
      const request = { header: writeHeader(this.#host.header) };
      const status = await member.connection.unary(LearnerServiceService.status, request, { timeoutMs: ANSWER_MS });
      const there = readHeader(status.header);
      if (there.role !== 'learner' || there.id !== member.id) throw member.wrongAddress(there);
      const disk = hexOf(status.disk, ID_BYTES, 'disk');
      listed.said = { disk, incarnation: there.incarnation, keyHashes: status.keyHashes };
      listed.trouble = undefined;
    } catch (error) {
      listed.trouble = messageOf(error);
      member.lookAgain(error);
    }
  }

  #place(id: number, address: string | undefined): void {
    this.#listed.get(id)?.member.close();
    this.#listed.delete(id);
    if (address === undefined) return;
    const member = new Member('learner', id, address, this.#host);
    this.#listed.set(id, { member, said: undefined, trouble: undefined, asking: undefined });
  }
}

/** What a learner says of itself in its hello. */
export function claimOf({ header, learnerDisk: disk, key }: FollowHello, { caller }: StreamContext): Claim {
  return { learner: header.id, disk, incarnation: header.incarnation, key, isCertified: caller?.id !== undefined };
}
