/**
 * Streams of learners: durable votes, at once where somebody waits for them and otherwise in batches, and answers to the
 * learners' requests.
 *
 * A learner whose window is full loses messages, but never a part of an answer. When it has caught up, it gets the heads
 * of the logs concerned, and fetches the missing votes from the journal (R14).
 */
import { SynodError } from '../../shared/base/errors.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import { follows, groupOf } from '../../shared/membership/groups.ts';
import type { Placed } from '../../shared/membership/groups.ts';
import { learnerBit, PROBE, type Ended, type Tip, type ToLearner, type Votes } from '../../shared/paxos/messages.ts';
import type { Listener, Stream } from '../../shared/wire/calls.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import {
  decodeFollowRequest,
  encodeFollowNotice,
  encodeFollowWelcome,
  encodeToLearner,
} from '../../shared/wire/codec/learner.ts';
import type { FollowHello, FromLearner } from '../../shared/wire/codec/learner.ts';
import { MemberStream, type StreamPorts } from './member-stream.ts';
import { UnsentVotes } from './unsent-votes.ts';

export interface FollowerPorts extends StreamPorts {
  /** The hello of a listed learner names a later configuration than this acceptor knows. */
  readonly onOvertaken: (hello: Header) => void;
  /** So many messages did not fit into a window. */
  readonly dropped: (count: number) => void;
}

type Link = MemberStream<ReturnType<typeof decodeFollowRequest>, Buffer>;

interface Follower {
  readonly token: string;
  readonly learner: number;
  readonly disk: string;
  readonly zone: string;
  readonly group: string;
  /** The list of members by which it gets votes. */
  list: Placed;
  readonly incarnation: string | undefined;
  readonly link: Link;
  /** Whether it wants values with live votes. */
  values: boolean;
  readonly unsent: UnsentVotes;
  /** The logs of which it has lost something. */
  readonly missed: Set<string>;
  /** The votes of an answer to a Fetch, until the answer is complete. */
  readonly answer: Votes[];
}

export type FollowerStatus = Pick<Follower, 'learner' | 'disk' | 'zone' | 'group'> &
  Pick<Link, 'peer' | 'queuedBytes' | 'heardAt'>;

/** Before a follower's token: for its own requests, and for the heads of the logs that it has missed. */
const ASKED = 'f';
const MISSED = 'h';
const HEADS_AT_ONCE = 1_000;
/** How long votes gather that nobody waits for. Well below a learner's `gapMs`, or it would ask for them. Milliseconds. */
const GATHER_MS = 50;

export class Followers {
  readonly #ports: FollowerPorts;
  readonly #byToken = new Map<string, Follower>();
  #next = 0;
  /** The journal position that the published votes depend on. */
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
      const { peer, queuedBytes, heardAt } = link;
      yield { learner, disk, zone, group, peer, queuedBytes, heardAt };
    }
  }

  /** The learners that are connected, and still send. */
  working(): number[] {
    return [...this.#byToken.values()].flatMap(({ learner, link }) => (link.isHeard ? learner : []));
  }

  // ── to learners ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Live votes leave at once where they are awaited, and so before the answer to the proposer. */
  publish(votes: Votes, position: number, awaitedBy = 0): void {
    this.#position = position;
    for (const follower of this.#byToken.values()) {
      if (!follows(follower.list, follower.group, votes.log)) continue;
      follower.unsent.add(votes, (awaitedBy & learnerBit(follower.learner)) !== 0);
      if (follower.unsent.isDue) this.#sendVotes(follower);
      else this.#cancelTimer ??= this.#ports.clock.after(GATHER_MS, () => this.sendAll());
    }
  }

  /** Sends also the votes that nobody waits for. */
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

  /** Answers one learner. */
  reply(to: string, message: ToLearner | Tip | Ended, position: number): void {
    const follower = this.#byToken.get(to.slice(1));
    if (follower === undefined) return;
    // Votes that were published earlier must arrive earlier. So a read gets the votes with the end of the log.
    this.#sendVotes(follower);
    if (message.kind === 'votes') return void follower.answer.push(message);
    if (message.kind === 'tip') {
      // The answer to a probe tells the learner that it has heard of all logs. It asks again for what it does not get.
      if (message.id !== PROBE.id || follower.missed.size === 0)
        follower.link.write(encodeToLearner([message], position));
      return;
    }
    // A whole answer or nothing, because `fetched` states that all votes came before it.
    const last =
      message.kind === 'fetched' && to.startsWith(MISSED) ? ({ ...message, kind: 'head' } as const) : message;
    const messages = last.kind === 'fetched' ? [...follower.answer.splice(0), last] : [last];
    if (!follower.link.write(encodeToLearner(messages, position))) this.#onLost(follower, messages);
  }

  /** R17: the configuration of all streams is closed. They get its last votes first. */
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
      // A store that moves to this learner may be idle, so no vote would tell it how far the log reaches.
      for (const { log } of [...before.placements, ...chosen.placements])
        if (follows(chosen, group, log) && !follows(before, group, log)) missed.add(log);
      this.#askHeads(follower);
    }
  }

  #onLost({ learner, missed }: Follower, messages: readonly (ToLearner | Ended)[]): void {
    const wasBehind = missed.size > 0;
    // Clients can have a learner ask for any name, so a log without slots is not remembered.
    for (const each of messages) if (!('highest' in each) || each.highest >= 0) missed.add(each.log);
    if (!wasBehind && missed.size > 0) this.#ports.log.warn({ learner }, 'a learner is too slow for live votes');
    this.#ports.dropped(messages.length);
  }

  /** A Fetch of no slots gets the head of a log. It goes through the acceptor, so that R3 holds for the answer. */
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

  /** Throws unless this acceptor takes part. What the learner remembers of it counts even while it does not vote yet (R5). */
  #check({ header, acceptor, learnerDisk, remembered, roster }: FollowHello): void {
    const { id: learner, incarnation } = header;
    const core = this.#ports.core();
    const refuse = (why: string): SynodError => new SynodError('FAILED_PRECONDITION', why);
    const running = [...this.#byToken.values()].find((each) => each.learner === learner && each.link.isHeard);
    // Its record is about another acceptor, and says nothing against this one.
    if (acceptor !== core.id)
      throw refuse(
        `this is acceptor ${core.id}, and learner ${learner} has its address for acceptor ${acceptor}. DNS may be late. If this lasts, correct --acceptors there`,
      );
    if (running !== undefined && running.disk !== learnerDisk)
      throw refuse(
        `learner ${learner} is connected with disk ${running.disk}, and this is disk ${learnerDisk}: two processes have the same --id, or the one before has just gone`,
      );
    core.membership.admitLearner({ learner, remembered, roster });
    // A copy of a data directory has the same disk id, and what one process holds must not count for the other.
    if (running !== undefined && running.incarnation !== incarnation)
      throw refuse(
        `learner ${learner} runs already, with the same disk, from ${running.link.peer}: two processes have the same --id, and one runs on a copy of the other's data directory`,
      );
  }

  /** A learner has one stream, and the newer one counts. */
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
