/**
 * Streams of learners: every vote as soon as it is durable, and answers to the learners' requests.
 *
 * The votes of one burst are encoded once with values and once without, and all learners get the same buffers. A learner whose
 * window is full loses messages, but never a part of an answer. When it has caught up, it gets the heads of the logs concerned,
 * and fetches the missing votes from the journal (R14).
 */
import { SynodError } from '../../shared/base/errors.ts';
import { MACHINE_LOG_PREFIX } from '../../shared/machine/machines.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import { isFast, sameBallot } from '../../shared/paxos/ballot.ts';
import { PROBE, type Ended, type Tip, type ToLearner, type Votes } from '../../shared/paxos/messages.ts';
import type { Listener, Stream } from '../../shared/wire/calls.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import {
  decodeFollowRequest,
  encodeFollowNotice,
  encodeFollowWelcome,
  encodeToLearner,
} from '../../shared/wire/codec/learner.ts';
import type { FollowHello, FromLearner } from '../../shared/wire/codec/learner.ts';
import type { ListedLearners } from './listed-learners.ts';
import { MemberStream, type StreamPorts } from './member-stream.ts';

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
  readonly incarnation: string | undefined;
  readonly link: Link;
  /** Whether it wants values with live votes. */
  values: boolean;
  /** The logs of which it has lost something. */
  readonly missed: Set<string>;
  /** The votes of an answer to a Fetch, until the answer is complete. */
  readonly answer: Votes[];
}

export interface FollowerStatus
  extends Pick<Follower, 'learner' | 'disk'>, Pick<Link, 'peer' | 'queuedBytes' | 'heardAt'> {
  /** Why its disk does not count for `trim.holders`. */
  readonly doubt?: string | undefined;
}

/** Before a follower's token: for its own requests, and for the heads of the logs that it has missed. */
const ASKED = 'f';
const MISSED = 'h';
const HEADS_AT_ONCE = 1_000;
/** Bytes of votes in one frame; a single batch of any size fits. */
const FRAME_BYTES = 1024 * 1024;
/** Live votes leave at most this often, unless a frame is full. The sender of a command waits for a learner. Milliseconds. */
const GATHER_MS = { values: 5, commands: 1 };

export class Followers {
  readonly #ports: FollowerPorts;
  readonly #learners: ListedLearners;
  readonly #byToken = new Map<string, Follower>();
  #next = 0;
  /** Durable votes that are not sent yet, and the journal position that they depend on. */
  #votes: Votes[] = [];
  #votesBytes = 0;
  #position = -1;
  #gatherMs = GATHER_MS.values;
  #sentAt = -Infinity;
  #timer: { readonly at: number; readonly cancel: () => void } | undefined;

  constructor(ports: FollowerPorts, learners: ListedLearners) {
    this.#ports = ports;
    this.#learners = learners;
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

  *status(): IterableIterator<FollowerStatus> {
    for (const { learner, disk, link } of this.#byToken.values()) {
      const { peer, queuedBytes, heardAt } = link;
      yield { learner, disk, peer, queuedBytes, heardAt, doubt: this.#learners.doubt(learner) };
    }
  }

  // ── to learners ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Adds live votes to those that leave with the next `flush`. */
  publish(votes: Votes, position: number): void {
    if (this.#byToken.size === 0) return;
    this.#votes.push(votes);
    this.#votesBytes += votes.batch?.bytes.length ?? 0;
    this.#position = position;
    if (votes.log.startsWith(MACHINE_LOG_PREFIX)) this.#gatherMs = GATHER_MS.commands;
    if (this.#votesBytes >= FRAME_BYTES) this.#sendVotes();
  }

  /** One message for each vote and learner would cost more than all the rest of a proposal, so votes may gather a moment. */
  flush(): void {
    const at = this.#sentAt + this.#gatherMs;
    if (this.#votes.length === 0 || this.#timer?.at === at) return;
    const { clock } = this.#ports;
    if (at <= clock.now()) return this.#sendVotes();
    this.#timer?.cancel();
    this.#timer = { at, cancel: clock.after(at - clock.now(), () => this.#sendVotes()) };
  }

  #sendVotes(): void {
    const votes = this.#votes;
    if (votes.length === 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#sentAt = this.#ports.clock.now();
    [this.#votes, this.#votesBytes, this.#gatherMs] = [[], 0, GATHER_MS.values];
    let full: Buffer | undefined;
    let bare: Buffer | undefined;
    for (const follower of this.#byToken.values()) {
      const frame = follower.values
        ? (full ??= encodeToLearner(votes, this.#position))
        : (bare ??= encodeToLearner(withoutValues(votes), this.#position));
      if (!follower.link.write(frame)) this.#onLost(follower, votes);
    }
  }

  /** Answers one learner. */
  reply(to: string, message: ToLearner | Tip | Ended, position: number): void {
    const follower = this.#byToken.get(to.slice(1));
    if (follower === undefined) return;
    // Votes that were published earlier must arrive earlier.
    this.#sendVotes();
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
    this.#sendVotes();
    for (const { link } of this.#byToken.values()) link.dismiss(newest);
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
        if (this.#learners.doubt(header.id) === undefined) this.#ports.onOvertaken(header);
      },
      greet: ({ hello }) => {
        follower = this.#admit(hello as FollowHello, link);
        stream.send(encodeFollowWelcome(this.#ports.core().welcome()));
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

  /** A learner has one stream, and the newer one counts. */
  #admit(hello: FollowHello, link: Link): Follower {
    const { clock, timing, log } = this.#ports;
    const { id: learner, incarnation } = hello.header;
    const { learnerDisk: disk, values } = hello;
    const before = [...this.#byToken.values()].find((each) => each.learner === learner);
    // A start whose host vanished closes nothing, but falls silent. One that runs sends a probe every tick.
    const isRunning = before !== undefined && clock.now() - before.link.heardAt < 3 * timing.tickMs;
    this.#learners.admit(hello, this.#ports.core(), isRunning ? { ...before, peer: before.link.peer } : undefined);
    const why =
      before?.incarnation === incarnation
        ? 'it opened another stream'
        : 'another start of it connected while this one was silent';
    before?.link.fail(new SynodError('ABORTED', `learner ${learner}: ${why}`));

    const token = String(this.#next++);
    const follower = { token, learner, disk, incarnation, link, values, missed: new Set<string>(), answer: [] };
    this.#byToken.set(token, follower);
    const reason = this.#learners.doubt(learner);
    link.post({
      kind: 'learner-joined',
      from: ASKED + token,
      disk,
      learner: reason === undefined ? learner : undefined,
    });
    log.info({ learner, disk, values, peer: link.peer }, 'a learner connected');
    if (reason !== undefined) log.warn({ learner, reason }, 'the disk of a learner does not count for trim.holders');
    return follower;
  }

  #onMessage(follower: Follower, message: FromLearner): void {
    const { learner, disk, link } = follower;
    const from = ASKED + follower.token;
    if (message.kind === 'wish') follower.values = message.values;
    else if (message.kind === 'tip?') link.post({ kind: 'question', from, message });
    else if (message.kind === 'fetch' || this.#learners.doubt(learner) === undefined)
      link.post({ kind: 'learner', from, disk, message });
  }
}

/** At classic ballots neighbours form one range; at fast ballots each vote keeps the identity of its value (R9). */
function withoutValues(votes: readonly Votes[]): Votes[] {
  const out: Votes[] = [];
  for (const vote of votes) {
    const last = out.at(-1);
    const isNext = last?.log === vote.log && last.first + last.count === vote.first && !isFast(vote.ballot);
    if (isNext && sameBallot(last.ballot, vote.ballot))
      out[out.length - 1] = { ...vote, first: last.first, count: last.count + vote.count, batch: undefined };
    else out.push({ ...vote, batch: undefined });
  }
  return out;
}
