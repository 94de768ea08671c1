/**
 * The streams of connected learners ("followers"). They carry durable votes and the answers to a learner's requests.
 * Votes are sent at once if a client waits for them at that learner, and in batches otherwise.
 *
 * When a slow learner's send queue is full, messages are dropped, but never only part of an answer. Once the queue
 * drains, the learner is sent the head (highest slot, watermark, floor) of each affected log, and fetches the missing
 * votes itself (R14).
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { follows, groupOf } from '#shared/membership/groups.ts';
import type { Placed } from '#shared/membership/groups.ts';
import { learnerBit, PROBE, type Ended, type Tip, type ToLearner, type Votes } from '#shared/paxos/messages.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import {
  decodeFollowRequest,
  encodeFollowNotice,
  encodeFollowWelcome,
  encodeToLearner,
} from '#shared/wire/codec/learner.ts';
import type { FollowHello, FromLearner } from '#shared/wire/codec/learner.ts';
import { MemberStream, type StreamPorts } from './member-stream.ts';
import { UnsentVotes } from './unsent-votes.ts';

export interface FollowerPorts extends StreamPorts {
  /** Called when a listed learner's hello names a configuration newer than any that this acceptor knows. */
  readonly onOvertaken: (hello: Header) => void;
  /** Called with the number of messages that were dropped because a learner's send queue was full. */
  readonly dropped: (count: number) => void;
}

type Link = MemberStream<ReturnType<typeof decodeFollowRequest>, Buffer>;

interface Follower {
  readonly token: string;
  readonly learner: number;
  readonly disk: string;
  readonly zone: string;
  readonly group: string;
  /** The list of members that decides which logs' votes this learner is sent. */
  list: Placed;
  readonly incarnation: string | undefined;
  readonly link: Link;
  /** Whether the learner wants live votes from this acceptor to include their values. */
  values: boolean;
  readonly unsent: UnsentVotes;
  /** The logs whose head the learner still has to be sent, usually because a message about them was dropped. */
  readonly missed: Set<string>;
  /** Votes for the answer to a Fetch, buffered until that answer is complete. */
  readonly answer: Votes[];
}

export type FollowerStatus = Pick<Follower, 'learner' | 'disk' | 'zone' | 'group'> &
  Pick<Link, 'peer' | 'queuedBytes' | 'lastFrameAt'>;

/**
 * Prefixes for a follower's token. They tell a reply to the learner's own request (`ASKED`) from a reply to a head
 * request that this file made for a missed log (`MISSED`).
 */
const ASKED = 'f';
const MISSED = 'h';
const HEADS_AT_ONCE = 1_000;
/**
 * How long votes that no client waits for are batched, in milliseconds. Must be well below a learner's `gapMs`, or the
 * learner would fetch them as missing.
 */
const GATHER_MS = 50;

export class Followers {
  readonly #ports: FollowerPorts;
  readonly #byToken = new Map<string, Follower>();
  #next = 0;
  /** The journal position that the most recently published votes depend on. */
  #position = -1;
  #cancelTimer: (() => void) | undefined;

  constructor(ports: FollowerPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#byToken.size;
  }

  get behind(): number {
    return [...this.#byToken.values()].filter(({ missed }) => missed.size > 0).length;
  }

  learnerOf(to: string): number | undefined {
    return this.#byToken.get(to.slice(1))?.learner;
  }

  *status(): Generator<FollowerStatus> {
    for (const { learner, disk, zone, group, link } of this.#byToken.values()) {
      const { peer, queuedBytes, lastFrameAt } = link;
      yield { learner, disk, zone, group, peer, queuedBytes, lastFrameAt };
    }
  }

  /** Returns the ids of the connected learners that have sent something recently. */
  working(): number[] {
    return [...this.#byToken.values()].flatMap(({ learner, link }) => (link.isAlive ? learner : []));
  }

  // ── to learners ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Queues new votes for each learner that follows their log. A learner that waits for them is sent them synchronously,
   * and so before the proposer gets its reply.
   */
  publish(votes: Votes, position: number, awaitedBy = 0): void {
    this.#position = position;
    for (const follower of this.#byToken.values()) {
      if (!follows(follower.list, follower.group, votes.log)) continue;
      follower.unsent.add(votes, (awaitedBy & learnerBit(follower.learner)) !== 0);
      if (follower.unsent.isDue) this.#sendVotes(follower);
      else this.#cancelTimer ??= this.#ports.clock.after(GATHER_MS, () => this.sendAll());
    }
  }

  /** Sends all batched votes now, including those that no client waits for. */
  sendAll(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    for (const follower of this.#byToken.values()) this.#sendVotes(follower);
  }

  #sendVotes(follower: Follower): void {
    if (follower.unsent.isEmpty) return;
    const votes = follower.unsent.take(follower.values);
    if (!follower.link.write(encodeToLearner(votes, this.#position))) this.#onLost(follower, votes);
  }

  /** Sends a reply to the learner with the token `to`. */
  reply(to: string, message: ToLearner | Tip | Ended, position: number): void {
    const follower = this.#byToken.get(to.slice(1));
    if (follower === undefined) return;
    // Flush batched votes first, to preserve the order. A linearizable read then receives the votes together with the
    // read index that it must wait for.
    this.#sendVotes(follower);
    if (message.kind === 'votes') return void follower.answer.push(message);
    if (message.kind === 'tip') {
      // A learner takes the answer to a probe as proof that it knows of all logs, so withhold it while some are missed.
      // A lost answer needs no record, because the learner asks again.
      if (message.id !== PROBE.id || follower.missed.size === 0)
        follower.link.write(encodeToLearner([message], position));
      return;
    }
    // Send the whole answer or nothing, because the final `fetched` message asserts that all requested votes preceded
    // it.
    const last =
      message.kind === 'fetched' && to.startsWith(MISSED) ? ({ ...message, kind: 'head' } as const) : message;
    const messages = last.kind === 'fetched' ? [...follower.answer.splice(0), last] : [last];
    if (!follower.link.write(encodeToLearner(messages, position))) this.#onLost(follower, messages);
  }

  /**
   * R17: ends all streams because their configuration is closed. Each learner gets the remaining votes, then the newest
   * configuration.
   */
  endAll(newest: Configuration): void {
    this.sendAll();
    for (const { link } of this.#byToken.values()) link.dismiss(newest);
  }

  onMembers(): void {
    const { chosen } = this.#ports.members();
    for (const { link } of this.#byToken.values()) link.onMembers();
    for (const follower of this.#byToken.values()) {
      const { list: before, group, missed } = follower;
      follower.list = chosen;
      // Send the head of each store that has just moved to this learner's group. If the store is idle, no vote would
      // tell the learner how long its log is.
      for (const { log } of [...before.placements, ...chosen.placements])
        if (follows(chosen, group, log) && !follows(before, group, log)) missed.add(log);
      this.#askHeads(follower);
    }
  }

  #onLost({ learner, missed }: Follower, messages: readonly (ToLearner | Ended)[]): void {
    const wasBehind = missed.size > 0;
    // Skip logs without slots. Clients can make a learner ask about arbitrary names, which would let `missed` grow
    // without bound.
    for (const each of messages) if (!('highest' in each) || each.highest >= 0) missed.add(each.log);
    if (!wasBehind && missed.size > 0) this.#ports.log.warn({ learner }, 'a learner is too slow for live votes');
    this.#ports.dropped(messages.length);
  }

  /**
   * Requests the heads of the logs that the learner missed, with a Fetch of zero slots. Going through the state machine
   * ensures that the answers report only durable state (R3).
   */
  #askHeads({ token, disk, link, missed }: Follower): void {
    let left = HEADS_AT_ONCE;
    for (const log of missed) {
      if (left-- === 0) return;
      missed.delete(log);
      const message = { kind: 'fetch', log, from: 0, to: 0, values: false } as const;
      link.post({ kind: 'learner', from: MISSED + token, disk, message });
    }
  }

  // ── from learners ────────────────────────────────────────────────────────────────────────────────────────────────────

  open(stream: Stream<Buffer>): Listener<Buffer> {
    let follower: Follower;
    const link: Link = new MemberStream(stream, this.#ports, {
      role: 'learner',
      decode: decodeFollowRequest,
      headerOf: ({ hello }) => hello?.header,
      frame: (frames) => (frames.length === 1 ? (frames[0] as Buffer) : Buffer.concat(frames)),
      bytesOf: (frame) => frame.length,
      encodeNotice: encodeFollowNotice,
      onAhead: (header) => {
        if (this.#ports.members().findRefusal({ role: 'learner', id: header.id }) === undefined)
          this.#ports.onOvertaken(header);
      },
      encodeWelcome: encodeFollowWelcome,
      check: ({ hello }) => this.#check(hello as FollowHello),
      greet: ({ hello }) => {
        follower = this.#admit(hello as FollowHello, link);
      },
      onFrame: ({ messages }) => {
        for (const message of messages) this.#onMessage(follower, message);
      },
      onDrained: () => this.#askHeads(follower),
      onClosed: () => {
        this.#byToken.delete(follower.token);
        this.#ports.log.info({ learner: follower.learner }, 'a learner is gone');
      },
    });
    return link;
  }

  /**
   * Throws if the learner's hello must be refused, or if this acceptor does not vote yet. Even in the latter case, the
   * learner's record of this acceptor is checked for a disk rollback (R5).
   */
  #check({ header, acceptor, learnerDisk, remembered, roster }: FollowHello): void {
    const { id: learner, incarnation } = header;
    const core = this.#ports.core();
    const refuse = (why: string): SynodError => new SynodError('FAILED_PRECONDITION', why);
    const running = [...this.#byToken.values()].find((each) => each.learner === learner && each.link.isAlive);
    // Refuse before the rollback check: the learner's record describes a different acceptor, and proves nothing about
    // this disk.
    if (acceptor !== core.id)
      throw refuse(
        `this is acceptor ${core.id}, and learner ${learner} has its address for acceptor ${acceptor}. DNS may be late. If this lasts, correct --acceptors there`,
      );
    if (running !== undefined && running.disk !== learnerDisk)
      throw refuse(
        `learner ${learner} is connected with disk ${running.disk}, and this is disk ${learnerDisk}: two processes have the same --id, or the one before has just gone`,
      );
    core.membership.admitLearner({ learner, remembered, roster });
    // A process started on a copy of a learner's data directory has the same disk id. Refuse it, or the slots that one
    // process reports as stored would be credited to the other.
    if (running !== undefined && running.incarnation !== incarnation)
      throw refuse(
        `learner ${learner} runs already, with the same disk, from ${running.link.peer}: two processes have the same --id, and one runs on a copy of the other's data directory`,
      );
  }

  /** Registers the stream of a learner. A learner has at most one stream, so an older one is aborted. */
  #admit(hello: FollowHello, link: Link): Follower {
    const { id: learner, incarnation } = hello.header;
    const { learnerDisk: disk, values, zone = '' } = hello;
    const before = [...this.#byToken.values()].find((each) => each.learner === learner);
    const why =
      before?.incarnation === incarnation
        ? 'it opened another stream'
        : 'another start of it connected while this one was silent';
    before?.link.fail(new SynodError('ABORTED', `learner ${learner}: ${why}`));

    const token = String(this.#next++);
    const [unsent, missed] = [new UnsentVotes(), new Set<string>()];
    const [group, list] = [groupOf(hello), this.#ports.members().chosen];
    const follower = { token, learner, disk, zone, group, list, incarnation, link, values, unsent, missed, answer: [] };
    this.#byToken.set(token, follower);
    link.post({ kind: 'learner-joined', from: ASKED + token, disk, learner });
    this.#ports.log.info({ learner, disk, values, peer: link.peer }, 'a learner connected');
    return follower;
  }

  #onMessage(follower: Follower, message: FromLearner): void {
    const { disk, link } = follower;
    const from = ASKED + follower.token;
    if (message.kind === 'wish') follower.values = message.values;
    else if (message.kind === 'awaited') {
      follower.unsent.onAwaited(message);
      if (follower.unsent.isDue) this.#sendVotes(follower);
    } else if (message.kind === 'tip?') link.post({ kind: 'question', from, message });
    else link.post({ kind: 'learner', from, disk, message });
  }
}
