/**
 * The streams of connected proposers ("sessions"), which are the hot path. Incoming frames become events for the
 * acceptor. All replies released by one sync leave as one frame, with consecutive votes merged into ranges. A reply
 * that does not fit into the send queue is dropped, and the proposer retries.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { formatBallot, isFast, ownedBy, sameBallot, type Owner } from '#shared/paxos/ballot.ts';
import type { FromAcceptor, ToAcceptor } from '#shared/paxos/messages.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import {
  decodeSessionRequest,
  encodeFromAcceptor,
  encodeSessionNotice,
  encodeSessionWelcome,
} from '#shared/wire/codec/acceptor.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { MemberStream, type StreamPorts } from './member-stream.ts';

type Link = MemberStream<ReturnType<typeof decodeSessionRequest>, FromAcceptor>;

interface Session {
  /** Identifies this session as the recipient of the state machine's replies. */
  readonly token: string;
  readonly owner: Owner;
  readonly zone: string;
  readonly link: Link;
}

interface SessionStatus extends Pick<Link, 'peer' | 'queuedBytes' | 'lastFrameAt'> {
  readonly proposer: number;
  readonly zone: string;
}

export class Sessions {
  readonly #ports: StreamPorts;
  readonly #isAtAddress: (owner: Owner) => boolean;
  readonly #byToken = new Map<string, Session>();
  #next = 0;

  /**
   * `isAtAddress` returns whether this incarnation of a proposer answers at its listed address. It is called only if
   * another incarnation with the same id is running.
   */
  constructor(ports: StreamPorts, isAtAddress: (owner: Owner) => boolean = () => false) {
    this.#ports = ports;
    this.#isAtAddress = isAtAddress;
  }

  get size(): number {
    return this.#byToken.size;
  }

  *status(): Generator<SessionStatus> {
    for (const { owner, zone, link } of this.#byToken.values())
      yield {
        proposer: owner.proposer,
        zone,
        peer: link.peer,
        queuedBytes: link.queuedBytes,
        lastFrameAt: link.lastFrameAt,
      };
  }

  /** Returns the ids of the connected proposers that have sent something recently. */
  working(): number[] {
    return [...this.#byToken.values()].flatMap(({ owner, link }) => (link.isAlive ? owner.proposer : []));
  }

  open(stream: Stream<Buffer>): Listener<Buffer> {
    let session: Session;
    const link: Link = new MemberStream(stream, this.#ports, {
      role: 'proposer',
      decode: decodeSessionRequest,
      headerOf: ({ hello }) => hello,
      frame: (messages) => encodeFromAcceptor(joinAccepted(messages)),
      bytesOf,
      encodeNotice: encodeSessionNotice,
      encodeWelcome: encodeSessionWelcome,
      check: () => this.#ports.core().membership.admit(),
      greet: ({ zone = '' }, header) => {
        session = { token: `s${this.#next++}`, owner: ownerOf(header), zone, link };
        this.#admit(session);
      },
      onFrame: ({ messages }) => {
        const { token: from, owner } = session;
        for (const message of messages) checkOwner(message, owner);
        for (const message of messages) link.post({ kind: 'proposer', from, owner, message });
      },
      onClosed: () => this.#onClosed(session),
    });
    return link;
  }

  reply(token: string, message: FromAcceptor): void {
    this.#byToken.get(token)?.link.write(message);
  }

  /** R17: ends all sessions because their configuration is closed, and sends each proposer the newest one. */
  endAll(newest: Configuration): void {
    for (const { link } of this.#byToken.values()) link.dismiss(newest);
  }

  onMembers(): void {
    for (const { link } of this.#byToken.values()) link.onMembers();
  }

  /** Registers a session. A proposer has at most one, so an older session is aborted. */
  #admit(session: Session): void {
    const { owner, link } = session;
    const before = [...this.#byToken.values()].find((each) => each.owner.proposer === owner.proposer);
    if (before?.owner.incarnation === owner.incarnation) {
      // The same process has reconnected. Unregister the old session before failing it, so that the proposer is not
      // reported as gone and keeps its leadership grace period.
      this.#byToken.delete(before.token);
      before.link.fail(new SynodError('ABORTED', `proposer ${owner.proposer}: it opened another session`, 'unknown'));
    } else if (before !== undefined) this.#displace(before, session);
    this.#byToken.set(session.token, session);
    this.#ports.log.info({ ...owner, peer: link.peer }, 'a proposer connected');
  }

  /**
   * Replaces the session of another incarnation of the same proposer, if that one has gone silent or the new one
   * answers at the listed address. Otherwise throws, because two running processes would take the session from each
   * other for ever.
   */
  #displace(before: Session, { owner }: Session): void {
    const isRunning = this.#ports.clock.now() - before.link.lastFrameAt < 2 * this.#ports.timing.tickMs;
    if (isRunning && !this.#isAtAddress(owner))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `proposer ${owner.proposer} runs already, as start ${before.owner.incarnation.slice(0, 8)} from ${before.link.peer}, ` +
          `and this is start ${owner.incarnation.slice(0, 8)}: two processes have the same --id`,
      );
    const how = isRunning ? 'from the address that --proposers gives' : 'while this one was silent';
    const what = `another start of it, ${owner.incarnation}, connected ${how}`;
    before.link.fail(new SynodError('ABORTED', `proposer ${owner.proposer}: ${what}`, 'unknown'));
  }

  #onClosed({ token, owner, link }: Session): void {
    if (!this.#byToken.delete(token)) return;
    this.#ports.log.info({ ...owner }, 'a proposer is gone');
    link.post({ kind: 'proposer-gone', owner });
  }
}

/** The start of a proposer that a header names. */
export function ownerOf({ id, incarnation }: Header): Owner {
  if (incarnation === undefined) throw new SynodError('INVALID_ARGUMENT', 'header.incarnation is missing');
  return { proposer: id, incarnation };
}

/**
 * R2: throws unless the message's ballot belongs to its sender. The exception is an Accept at a fast ballot, which any
 * proposer may send.
 */
export function checkOwner(message: ToAcceptor, owner: Owner): void {
  if (message.kind === 'tell' || message.kind === 'alive') return;
  const { ballot } = message;
  if (ownedBy(ballot, owner) || (message.kind === 'accept' && isFast(ballot))) return;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `${message.kind}.ballot ${formatBallot(ballot)} does not belong to proposer ${owner.proposer} in its start ${owner.incarnation}`,
  );
}

/**
 * Merges `accepted` replies for consecutive slots into one range. Replies at a fast ballot stay separate, because each
 * identifies its value.
 */
function joinAccepted(messages: readonly FromAcceptor[]): readonly FromAcceptor[] {
  const out: FromAcceptor[] = [];
  for (const message of messages) {
    const last = out.at(-1);
    if (
      message.kind === 'accepted' &&
      last?.kind === 'accepted' &&
      last.log === message.log &&
      last.first + last.count === message.first &&
      sameBallot(last.ballot, message.ballot) &&
      !isFast(message.ballot)
    )
      out[out.length - 1] = { ...last, count: last.count + message.count };
    else out.push(message);
  }
  return out;
}

function bytesOf(message: FromAcceptor): number {
  if (message.kind === 'promised') return message.votes.reduce((sum, { batch }) => sum + 64 + batch.bytes.length, 128);
  return 128 + ('voted' in message ? (message.voted?.length ?? 0) : 0);
}
