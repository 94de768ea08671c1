/**
 * Sessions of proposers: the hot path. Frames become messages for the machine. Its answers between two syncs leave as one frame, in
 * which neighbouring votes form one range.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { SMALL_VALUE_BYTES } from '../../../shared/base/limits.ts';
import type { Core } from '../core.ts';
import { BALLOT_ZERO, formatBallot, isFast, ownedBy, sameBallot } from '../../../shared/paxos/ballot.ts';
import type { Owner } from '../../../shared/paxos/ballot.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import type { Accept, Accepted, FromAcceptor, Rejected, ToAcceptor } from '../../../shared/paxos/messages.ts';
import { StreamWriter } from '../../../shared/wire/stream-writer.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { Log } from '../../../shared/base/log.ts';
import {
  decodeSessionRequest,
  encodeFromAcceptor,
  encodeSessionNotice,
  encodeSessionWelcome,
} from '../../../shared/wire/codec/acceptor.ts';
import { checkHeader } from '../../../shared/wire/codec/header.ts';
import type { Expected, Header } from '../../../shared/wire/codec/header.ts';
import { Echo } from './echo.ts';
import { isLater, receiveFrames } from './frames.ts';
import type { AcceptorMetrics } from '../metrics.ts';
import type { Call, Listener, Stream } from '../../../shared/wire/calls.ts';

/** What the streams of proposers and of learners need from the acceptor. */
export interface StreamPorts {
  /** With the id of the newest configuration. */
  readonly expected: Expected;
  /** Its part in that configuration. Throws UNAVAILABLE if it has none. */
  readonly core: () => Core;
  /** That configuration; undefined while it is the first. */
  readonly later?: () => Configuration | undefined;
  /** The hello of a listed learner names a later one. */
  readonly onOvertaken?: (hello: Header) => void;
  /** Whether this start of a proposer answers at its listed address. Asked only if another start runs. Default: it is not known. */
  readonly isAtAddress?: (owner: Owner) => boolean;
  readonly metrics: AcceptorMetrics;
  readonly queueBytesMax: number;
  readonly log: Log;
  readonly clock: Clock;
}

interface Session {
  readonly token: string;
  readonly writer: StreamWriter<FromAcceptor, Buffer>;
  readonly stream: Stream<Buffer>;
  /** Known after the hello. */
  owner: Owner | undefined;
  configuration?: string;
  readonly echo: Echo;
  /** When its last frame came. */
  heardAt: number;
  closed: boolean;
}

export interface SessionStatus {
  readonly proposer: number;
  readonly peer: string;
  readonly queuedBytes: number;
  /** When its last frame came. */
  readonly heardAt: number;
}

/** Tokens of sessions begin with this. */
const SESSION = 's';
/** A proposer whose last frame is this recent is running: an idle one sends empty frames. Milliseconds. */
const HEARD_MS = 1_000;
/** The part of a session's queue that answers with large values may fill. The rest is for all other answers. */
const LARGE_PART = 0.75;

export class Sessions {
  readonly #ports: StreamPorts;
  readonly #byToken = new Map<string, Session>();
  readonly #byProposer = new Map<number, Session>();
  #next = 0;

  constructor(ports: StreamPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#byProposer.size;
  }

  *status(): IterableIterator<SessionStatus> {
    for (const [proposer, session] of this.#byProposer)
      yield { proposer, peer: session.stream.peer, queuedBytes: session.writer.queuedBytes, heardAt: session.heardAt };
  }

  /** True while this start of a proposer has a session. */
  has(owner: Owner): boolean {
    return this.#byProposer.get(owner.proposer)?.owner?.incarnation === owner.incarnation;
  }

  /** Serves one stream. */
  open(stream: Stream<Buffer>): Listener<Buffer> {
    const writer = new StreamWriter<FromAcceptor, Buffer>(stream, {
      frame: (messages) => encodeFromAcceptor(joinAccepted(messages)),
      bytesOf,
      queueBytesMax: this.#ports.queueBytesMax,
      onOverflow: (queued) => {
        // Answers may be lost, because a proposer sends again what is not answered. One that is this far behind should reconnect.
        this.#fail(session, tooSlow(queued));
      },
    });
    const session: Session = {
      token: `${SESSION}${this.#next++}`,
      writer,
      stream,
      owner: undefined,
      echo: new Echo(stream, this.#ports.clock),
      heardAt: -Infinity,
      closed: false,
    };
    this.#byToken.set(session.token, session);
    const onMessage = receiveFrames(this.#ports.clock, {
      isClosed: () => session.closed,
      mayWait: (bytes) => session.owner === undefined && isLater(decodeSessionRequest(bytes).hello),
      onFrame: (bytes) => {
        this.#onFrame(session, bytes);
      },
      onError: (error) => {
        this.#fail(session, error);
      },
    });
    const gone = (): void => {
      this.#close(session);
    };
    stream.onCancelled(gone);
    const onEnd = (): void => {
      writer.end();
      gone();
    };
    return { onMessage, onEnd };
  }

  /** R17: the configuration of all sessions is closed. They end with the newest one. */
  endAll(newest: Configuration): void {
    this.#byProposer.clear();
    for (const session of this.#byToken.values()) if (session.owner !== undefined) this.#dismiss(session, newest);
  }

  #dismiss(session: Session, newest: Configuration): void {
    this.#close(session);
    session.stream.send(encodeSessionNotice(newest));
    session.writer.end();
  }

  reply(token: string, message: FromAcceptor): void {
    const writer = this.#byToken.get(token)?.writer;
    // An answer to a session that has ended is lost, like any message.
    if (writer === undefined) return;
    // A few small requests can bring back many large votes at once. Losing some is better than ending the session for all logs.
    const bytes = bytesOf(message);
    const isTooMuch = writer.queuedBytes > 0 && writer.queuedBytes + bytes > LARGE_PART * this.#ports.queueBytesMax;
    if (bytes <= SMALL_VALUE_BYTES || !isTooMuch) writer.write(message);
  }

  #onFrame(session: Session, bytes: Buffer): void {
    const { hello, messages, pulse } = decodeSessionRequest(bytes);
    session.heardAt = this.#ports.clock.now();
    const newest = session.owner === undefined ? newerThan(hello, this.#ports, 'proposer', session.stream) : undefined;
    if (newest !== undefined) return this.#dismiss(session, newest);
    // Its configuration has closed, and it is about to be told.
    if (session.owner !== undefined && session.configuration !== this.#ports.expected.configuration) return;
    const owner = session.owner ?? this.#greet(session, hello);
    if (pulse !== undefined) session.echo.answer(pulse);
    for (const message of messages) checkOwner(message, owner);
    const core = this.#ports.core();
    for (const message of messages) {
      if (message.kind === 'accept' && core.isBusy) {
        core.noteBusy();
        session.writer.write(busy(message));
      } else core.post({ kind: 'proposer', from: session.token, owner, message });
    }
  }

  #greet(session: Session, hello: Header | undefined): Owner {
    const { log } = this.#ports;
    if (hello === undefined) throw new SynodError('INVALID_ARGUMENT', 'the first frame of a session needs a hello');
    const owner = ownerOf(hello, this.#ports.expected, session.stream);
    this.#ports.core().membership.admit();
    session.configuration = hello.configuration;
    const before = this.#byProposer.get(owner.proposer);
    const other = before?.owner?.incarnation === owner.incarnation ? undefined : before?.owner;
    // Two processes would take the session from each other without end. A start whose host vanished has closed nothing, but is silent.
    const isTaken = before !== undefined && other !== undefined && session.heardAt - before.heardAt < HEARD_MS;
    if (isTaken && this.#ports.isAtAddress?.(owner) !== true)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `proposer ${owner.proposer} runs already, as start ${other.incarnation.slice(0, 8)} from ${before.stream.peer}, ` +
          `and this is start ${owner.incarnation.slice(0, 8)}: two processes have the same --id`,
      );
    session.owner = owner;
    this.#byProposer.set(owner.proposer, session);
    if (before !== undefined) {
      // The earlier start of this proposer has ended or makes way, so it leads no log: its grace period ends here.
      if (other !== undefined) this.#ports.core().post({ kind: 'proposer-gone', owner: other });
      const what =
        other === undefined
          ? 'it opened another session'
          : `another start of it, ${owner.incarnation}, connected ${isTaken ? 'from the address that --proposers gives' : 'while this one was silent'}`;
      this.#fail(before, new SynodError('ABORTED', `proposer ${owner.proposer}: ${what}`, 'unknown'));
    }
    session.stream.send(encodeSessionWelcome(this.#ports.core().welcome()));
    log.info(
      { proposer: owner.proposer, incarnation: owner.incarnation, peer: session.stream.peer },
      'a proposer connected',
    );
    return owner;
  }

  #fail(session: Session, error: unknown): void {
    if (session.closed) return;
    this.#close(session);
    session.writer.close();
    session.stream.fail(error);
  }

  #close(session: Session): void {
    if (session.closed) return;
    session.closed = true;
    session.echo.stop();
    this.#byToken.delete(session.token);
    const { owner } = session;
    // If the session was replaced, its proposer is still connected.
    if (owner === undefined || this.#byProposer.get(owner.proposer) !== session) return;
    this.#byProposer.delete(owner.proposer);
    this.#ports.log.info({ proposer: owner.proposer, incarnation: owner.incarnation }, 'a proposer is gone');
    if (session.configuration === this.#ports.expected.configuration)
      this.#ports.core().post({ kind: 'proposer-gone', owner });
  }
}

/**
 * The newest configuration, if the hello of a stream names an earlier one (R17). Throws UNAVAILABLE if it names a later one, of which this
 * acceptor is about to hear.
 */
export function newerThan(
  hello: Header | undefined,
  { expected, later }: Pick<StreamPorts, 'expected' | 'later'>,
  role: Header['role'],
  call: Pick<Call, 'caller'>,
  onAhead?: () => void,
): Configuration | undefined {
  if (hello === undefined) return undefined;
  const newest = later?.();
  const { configurationNumber: number = 1 } = checkHeader(hello, { ...expected, hasChanged: true }, [role], call);
  const own = newest?.number ?? 1;
  if (number <= own) return number < own ? newest : undefined;
  onAhead?.();
  throw new SynodError('UNAVAILABLE', `this acceptor has not heard of configuration ${number} yet`);
}

/** The start of a proposer that a header names. Refuses other roles, clusters and configurations (R7). */
export function ownerOf(header: Header, expected: Expected, call: Pick<Call, 'caller'>): Owner {
  const { id, incarnation } = checkHeader(header, expected, ['proposer'], call);
  if (incarnation === undefined) throw new SynodError('INVALID_ARGUMENT', 'header.incarnation is missing');
  return { proposer: id, incarnation };
}

/** R2: only its owner may use a classic ballot. At a fast ballot any proposer may propose a value. */
export function checkOwner(message: ToAcceptor, owner: Owner): void {
  if (message.kind === 'tell' || message.kind === 'alive') return;
  const { ballot } = message;
  if (message.kind === 'accept' && isFast(ballot)) return;
  if (ownedBy(ballot, owner)) return;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `${message.kind}.ballot ${formatBallot(ballot)} does not belong to proposer ${owner.proposer} in its start ${owner.incarnation}`,
  );
}

/** The refusal of an Accept while too many bytes wait for the journal. The acceptor did not look at the log, so the answer has no facts about it. */
export function busy(accept: Accept): Rejected {
  const { log, ballot, first } = accept;
  const unknown = {
    promised: BALLOT_ZERO,
    state: 'open',
    leader: undefined,
    highest: -1,
    watermark: 0,
    floor: 0,
  } as const;
  return { kind: 'rejected', log, ballot, first, reason: 'busy', ...unknown };
}

export function tooSlow(queuedBytes: number): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `${queuedBytes} bytes wait for this stream and more do not fit (stream.queue.bytes); connect again and read faster`,
    'unknown',
  );
}

/** R14: joins neighbouring acknowledgements to ranges. */
export function joinAccepted(messages: readonly FromAcceptor[]): readonly FromAcceptor[] {
  if (messages.length < 2) return messages;
  const out: FromAcceptor[] = [];
  let last: Accepted | undefined;
  for (const message of messages) {
    if (message.kind === 'accepted' && last?.log === message.log && last.first + last.count === message.first) {
      // At a fast ballot each acknowledgement names its value.
      if (sameBallot(last.ballot, message.ballot) && !isFast(message.ballot)) {
        last = { ...last, count: last.count + message.count };
        out[out.length - 1] = last;
        continue;
      }
    }
    last = message.kind === 'accepted' ? message : undefined;
    out.push(message);
  }
  return out;
}

function bytesOf(message: FromAcceptor): number {
  if (message.kind === 'rejected') return 128 + (message.voted?.length ?? 0);
  if (message.kind !== 'promised') return 128;
  let bytes = 128;
  for (const vote of message.votes) bytes += 64 + vote.batch.bytes.length;
  return bytes;
}
