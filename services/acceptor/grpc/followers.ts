/**
 * Streams of learners: every vote as soon as it is durable, and answers to the learners' requests.
 *
 * The votes of one burst are encoded once with values and once without, and all learners get the same buffers. A learner that reads
 * too slowly loses live votes, but never a part of an answer. The acceptor keeps a list of the logs concerned. When the learner's
 * queue is empty, it gets the heads of these logs, and fetches the missing votes from the journal (R14).
 */
import { assertNever } from '../../../shared/base/assert.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { MACHINE_LOG_PREFIX } from '../../../shared/machine/machines.ts';
import { PROBE } from '../../../shared/paxos/messages.ts';
import type { AcceptorEvent } from '../../../shared/paxos/acceptor/acceptor.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import type { Ended, Head, Tip, ToLearner, Votes } from '../../../shared/paxos/messages.ts';
import { FETCHES_MAX } from '../../../shared/paxos/fetches.ts';
import { StreamWriter } from '../../../shared/wire/stream-writer.ts';
import { checkHeader } from '../../../shared/wire/codec/header.ts';
import {
  decodeFollowRequest,
  encodeFollowNotice,
  encodeFollowWelcome,
  encodeToLearner,
} from '../../../shared/wire/codec/learner.ts';
import type { FollowHello, FromLearner } from '../../../shared/wire/codec/learner.ts';
import { DirtyLogs } from './dirty-logs.ts';
import { Echo } from './echo.ts';
import { inTurns, isLater, receiveFrames } from './frames.ts';
import type { ListedLearners } from './listed-learners.ts';
import { newerThan } from './sessions.ts';
import type { StreamPorts } from './sessions.ts';
import { withoutValues } from './without-values.ts';
import type { Listener, Stream } from '../../../shared/wire/calls.ts';

interface Greeted {
  readonly learner: number;
  readonly disk: string;
}

interface Follower {
  readonly token: string;
  readonly stream: Stream<Buffer>;
  /** Writes encoded frames, several at once if they wait. */
  readonly writer: StreamWriter<Buffer, Buffer>;
  greeted: Greeted | undefined;
  /** The id of the configuration that its hello named. */
  configuration?: string;
  /** Known after the hello, if the learner names one. */
  incarnation: string | undefined;
  readonly echo: Echo;
  /** Takes the messages of a frame. */
  readonly take: (messages: readonly FromLearner[]) => void;
  /** When its last frame came. */
  heardAt: number;
  values: boolean;
  /** Logs with votes that did not fit into the queue. */
  readonly dirty: DirtyLogs;
  /** The votes of an answer to Fetch, until the answer is complete. */
  answer: Votes[];
  fetches: number;
  closed: boolean;
}

export interface FollowerStatus extends Greeted {
  readonly peer: string;
  readonly queuedBytes: number;
  /** When its last frame came. */
  readonly heardAt: number;
  /** Why its disk does not count for `trim.holders`. */
  readonly doubt?: string | undefined;
}

/** Prefixes of tokens: for requests of a learner, and for the heads that it gets after it was too slow. */
export const FOLLOW = 'f';
export const HEAD = 'h';
/** Bytes of votes in one frame; a single batch of any size fits. */
const FRAME_BYTES = 1024 * 1024;
/** Live votes go to learners at most this often, unless a frame is full. Milliseconds. */
const GATHER_MS = 5;
/** The same while there are some for a state machine: whoever sent the command waits until a learner has applied it. */
const COMMANDS_GATHER_MS = 1;
/** A learner whose last frame is this recent is running: it sends a probe every second. Milliseconds. */
const HEARD_MS = 3_000;
/** R14: each stream has a queue. A learner needs one, but those that were cut are not seen to end for a while. */
const STREAMS_MAX = 2;

export class Followers {
  readonly #ports: StreamPorts;
  readonly #learners: ListedLearners;
  readonly #byToken = new Map<string, Follower>();
  #next = 0;
  /** Durable votes that are not sent yet, and the journal position that they depend on. */
  #votes: Votes[] = [];
  #votesBytes = 0;
  #hasCommands = false;
  #position = -1;
  #flushedAt = -Infinity;
  #timer: NodeJS.Timeout | undefined;

  constructor(ports: StreamPorts, learners: ListedLearners) {
    this.#ports = ports;
    this.#learners = learners;
  }

  get size(): number {
    return this.#byToken.size;
  }

  get behind(): number {
    let behind = 0;
    for (const { dirty } of this.#byToken.values()) if (dirty.size > 0) behind++;
    return behind;
  }

  /** The learner whose stream a token names. */
  learnerOf(token: string): number | undefined {
    return this.#byToken.get(token.slice(1))?.greeted?.learner;
  }

  *status(): IterableIterator<FollowerStatus> {
    for (const { greeted, stream, writer, heardAt } of this.#byToken.values())
      if (greeted !== undefined)
        yield {
          ...greeted,
          peer: stream.peer,
          queuedBytes: writer.queuedBytes,
          heardAt,
          doubt: this.#learners.doubt(greeted.learner),
        };
  }

  /** Serves one stream. It may be refused only after the hello, because the learner's record of this acceptor counts before the acceptor is ready. */
  open(stream: Stream<Buffer>): Listener<Buffer> {
    const writer = new StreamWriter<Buffer, Buffer>(stream, {
      frame: (frames) => (frames.length === 1 ? (frames[0] as Buffer) : Buffer.concat(frames)),
      bytesOf: (frame) => frame.length,
      queueBytesMax: this.#ports.queueBytesMax,
      // The callers of `write` handle failed writes.
      onOverflow: () => {
        this.#ports.log.warn({ learner: follower.greeted?.learner }, 'a learner is too slow for live votes');
      },
      onDrained: () => {
        this.#askHeads(follower);
      },
    });
    const follower: Follower = {
      token: String(this.#next++),
      stream,
      writer,
      greeted: undefined,
      incarnation: undefined,
      echo: new Echo(stream, this.#ports.clock),
      take: inTurns(stream, {
        onMessage: (message) => {
          if (!follower.closed && follower.greeted !== undefined) this.#onMessage(follower, follower.greeted, message);
        },
        onError: (error) => {
          this.#fail(follower, error);
        },
      }),
      heardAt: -Infinity,
      values: false,
      dirty: new DirtyLogs(),
      answer: [],
      fetches: 0,
      closed: false,
    };
    const onMessage = receiveFrames(this.#ports.clock, {
      isClosed: () => follower.closed,
      mayWait: (bytes) => follower.greeted === undefined && isLater(decodeFollowRequest(bytes).hello?.header),
      onFrame: (bytes) => {
        this.#onFrame(follower, bytes);
      },
      onError: (error) => {
        this.#fail(follower, error);
      },
    });
    const gone = (): void => {
      this.#close(follower);
    };
    stream.onCancelled(gone);
    const onEnd = (): void => {
      writer.end();
      gone();
    };
    return { onMessage, onEnd };
  }

  #fail(follower: Follower, error: unknown): void {
    this.#close(follower);
    follower.writer.close();
    follower.stream.fail(error);
  }

  /** R17: the configuration of all streams is closed. They get its last votes, and end with the newest one. */
  endAll(newest: Configuration): void {
    this.#flush();
    for (const follower of this.#byToken.values()) this.#dismiss(follower, newest);
  }

  #dismiss(follower: Follower, newest: Configuration): void {
    this.#close(follower);
    // If its queue is full, it is told on its next stream.
    follower.writer.write(encodeFollowNotice(newest));
    follower.writer.end();
  }

  /** R17: a message is handled only in the configuration of its stream, which may have closed a moment ago. */
  #post({ configuration }: Follower, event: AcceptorEvent): void {
    if (configuration === this.#ports.expected.configuration) this.#ports.core().post(event);
  }

  /** Adds live votes to those that leave with the next `flush`. */
  publish(votes: Votes, position: number): void {
    if (this.#byToken.size === 0) return;
    this.#votes.push(votes);
    this.#votesBytes += votes.batch?.bytes.length ?? 0;
    this.#hasCommands ||= votes.log.startsWith(MACHINE_LOG_PREFIX);
    this.#position = position;
    if (this.#votesBytes >= FRAME_BYTES) this.#flush();
  }

  /**
   * Sends the waiting votes at once, but at most every few milliseconds: one message per vote and learner would cost more than the rest of a
   * single proposal.
   */
  flush(): void {
    if (this.#votes.length === 0 || (this.#timer !== undefined && !this.#hasCommands)) return;
    const early = this.#flushedAt + (this.#hasCommands ? COMMANDS_GATHER_MS : GATHER_MS) - performance.now();
    if (early <= 0) return this.#flush();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#flush();
    }, early);
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#votes.length === 0) return;
    this.#flushedAt = performance.now();
    const votes = this.#votes;
    this.#votes = [];
    this.#votesBytes = 0;
    this.#hasCommands = false;
    let full: Buffer | undefined;
    let bare: Buffer | undefined;
    for (const follower of this.#byToken.values()) {
      if (follower.greeted === undefined) continue;
      const frame = follower.values
        ? (full ??= encodeToLearner(votes, this.#position))
        : (bare ??= encodeToLearner(withoutValues(votes), this.#position));
      if (follower.writer.write(frame)) continue;
      for (const { log } of votes) follower.dirty.add(log);
      this.#ports.metrics.dropped(votes.length);
    }
  }

  /** Answers one learner. `to` is the token of its request. */
  reply(to: string, message: ToLearner | Tip | Ended, position: number): void {
    const follower = this.#byToken.get(to.slice(1));
    if (follower === undefined) return;
    // Votes that were published earlier must arrive earlier.
    this.#flush();
    switch (message.kind) {
      case 'votes':
        follower.answer.push(message);
        return;
      case 'fetched':
        return to.startsWith(HEAD)
          ? this.#write(follower, { ...message, kind: 'head' }, position)
          : this.#endFetch(follower, message, position);
      case 'head':
      case 'ended':
        return this.#write(follower, message, position);
      case 'tip':
        // The answer to a probe tells the learner that it has heard of all logs. If it is not sent, or does not fit, the learner asks again.
        if (message.id !== PROBE.id || follower.dirty.size === 0)
          follower.writer.write(encodeToLearner([message], position));
        return;
      default:
        assertNever(message);
    }
  }

  /** Sends a whole answer or nothing, because `fetched` states that all votes came before it. */
  #endFetch(follower: Follower, fetched: ToLearner & { kind: 'fetched' }, position: number): void {
    const votes = follower.answer;
    follower.answer = [];
    follower.fetches--;
    if (follower.writer.write(encodeToLearner([...votes, fetched], position))) return;
    follower.dirty.onLost(fetched);
    this.#ports.metrics.dropped(votes.length + 1);
  }

  #write(follower: Follower, head: Head | Ended, position: number): void {
    if (follower.writer.write(encodeToLearner([head], position))) return;
    follower.dirty.onLost(head);
    this.#ports.metrics.dropped(1);
  }

  #onFrame(follower: Follower, bytes: Buffer): void {
    const { hello, messages, pulse } = decodeFollowRequest(bytes);
    follower.heardAt = this.#ports.clock.now();
    const newest = follower.greeted === undefined && hello !== undefined ? this.#newerThan(hello, follower) : undefined;
    if (newest !== undefined) return this.#dismiss(follower, newest);
    if (follower.greeted === undefined) this.#greet(follower, hello);
    if (pulse !== undefined) follower.echo.answer(pulse);
    follower.take(messages);
  }

  #newerThan(hello: FollowHello, { stream }: Follower): Configuration | undefined {
    return newerThan(hello.header, this.#ports, 'learner', stream, () => {
      if (this.#learners.doubt(hello.header.id) === undefined) this.#ports.onOvertaken?.(hello.header);
    });
  }

  #greet(follower: Follower, hello: FollowHello | undefined): void {
    if (hello === undefined) throw new SynodError('INVALID_ARGUMENT', 'the first frame of a follower needs a hello');
    const { header, learnerDisk, values, remembered, acceptor } = hello;
    const { id, incarnation } = checkHeader(header, this.#ports.expected, ['learner'], follower.stream);
    const core = this.#ports.core();
    const own = core.welcome().acceptor;
    // Its record is about another acceptor, and says nothing against this one.
    if (acceptor !== own)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `this is acceptor ${own}, and learner ${id} has its address for acceptor ${acceptor}. DNS may be late. If this lasts, correct --acceptors there`,
      );
    const greeted = { learner: id, disk: learnerDisk };
    this.#requireOneDisk(greeted);
    core.membership.admitLearner({ learner: id, remembered, roster: hello.roster });
    this.#learners.requireNamed(id, core.machine.learners);
    this.#endOtherStarts(id, incarnation);
    follower.greeted = greeted;
    follower.configuration = header.configuration;
    follower.incarnation = incarnation;
    follower.values = values;
    follower.stream.send(encodeFollowWelcome(core.welcome()));
    this.#byToken.set(follower.token, follower);
    const reason = this.#learners.doubt(id);
    const learner = reason === undefined ? id : undefined;
    core.post({ kind: 'learner-joined', from: FOLLOW + follower.token, disk: learnerDisk, learner });
    this.#ports.log.info({ learner: id, disk: learnerDisk, values, peer: follower.stream.peer }, 'a learner connected');
    if (reason !== undefined)
      this.#ports.log.warn({ learner: id, reason }, 'the disk of a learner does not count for trim.holders');
    this.#endOldStreams(id);
  }

  #endOldStreams(learner: number): void {
    const streams = [...this.#byToken.values()].filter((each) => each.greeted?.learner === learner);
    for (const old of streams.slice(0, -STREAMS_MAX))
      this.#fail(old, new SynodError('ABORTED', `learner ${learner} has opened newer streams`));
  }

  #requireOneDisk({ learner, disk }: Greeted): void {
    for (const { greeted } of this.#byToken.values())
      if (greeted?.learner === learner && greeted.disk !== disk)
        throw new SynodError(
          'FAILED_PRECONDITION',
          `learner ${learner} is connected with disk ${greeted.disk}, and this is disk ${disk}: two processes have the same --id, or the one before has just gone`,
        );
  }

  /**
   * A copy of a learner's folder has the same disk id, and what one process holds must not count for the other. A start whose host vanished
   * has closed nothing, but is silent.
   */
  #endOtherStarts(learner: number, incarnation: string | undefined): void {
    const name = `learner ${learner}`;
    for (const other of this.#byToken.values()) {
      if (other.greeted?.learner !== learner || other.incarnation === incarnation) continue;
      if (this.#ports.clock.now() - other.heardAt < HEARD_MS)
        throw new SynodError(
          'FAILED_PRECONDITION',
          `${name} runs already, with the same disk, from ${other.stream.peer}: two processes have the same --id, and one runs on a copy of the other's folder`,
        );
      this.#fail(other, new SynodError('ABORTED', `${name}: another start of it connected while this one was silent`));
    }
  }

  #onMessage(follower: Follower, { learner, disk }: Greeted, message: FromLearner): void {
    const from = FOLLOW + follower.token;
    switch (message.kind) {
      case 'wish':
        follower.values = message.values;
        return;
      case 'tip?':
        return this.#post(follower, { kind: 'question', from, message });
      case 'fetch':
        if (follower.fetches >= FETCHES_MAX) return this.#ports.metrics.fetchRefused();
        follower.fetches++;
        return this.#post(follower, { kind: 'learner', from, disk, message });
      case 'held':
      case 'ended':
        if (this.#learners.doubt(learner) === undefined) this.#post(follower, { kind: 'learner', from, disk, message });
        return;
      default:
        return assertNever(message);
    }
  }

  /** Requests the heads of logs by fetching no slots. The request goes through the machine, so that R3 holds for the answer. */
  #askHeads(follower: Follower): void {
    const { dirty, greeted, token } = follower;
    if (dirty.size === 0 || greeted === undefined || follower.closed) return;
    for (const log of dirty.takePage()) {
      const message = { kind: 'fetch', log, from: 0, to: 0, values: false } as const;
      this.#post(follower, { kind: 'learner', from: HEAD + token, disk: greeted.disk, message });
    }
  }

  #close(follower: Follower): void {
    if (follower.closed) return;
    follower.closed = true;
    follower.echo.stop();
    this.#byToken.delete(follower.token);
    if (follower.greeted !== undefined)
      this.#ports.log.info({ learner: follower.greeted.learner }, 'a learner is gone');
  }
}
