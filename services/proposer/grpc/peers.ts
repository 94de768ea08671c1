/**
 * Streams between proposers. Each proposer opens two connections to every other one: one for heartbeats and its list of
 * led logs, and one for forwarded proposals and their answers. So large proposals never delay a heartbeat.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Forward, PeerMessage } from '#shared/paxos/peers.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberStream } from '#shared/host/member.ts';
import { checkHeader } from '#shared/wire/codec/header.ts';
import type { Expected, Header } from '#shared/wire/codec/header.ts';
import { decodePeerFrame, encodePeerHello, encodePeerMessages } from '#shared/wire/codec/peers.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import { PeerServiceService } from '#shared/wire/gen/synod/v1/peer_service.ts';
import { raw } from '#shared/wire/raw.ts';
import { QUEUE_BYTES, VALUE_QUEUE_BYTES } from './acceptors.ts';
import type { LinkPorts } from './acceptors.ts';
import type { Call, Listener, Stream } from '#shared/wire/calls.ts';

type PeerStream = MemberStream<PeerMessage, Buffer, Buffer, ReturnType<typeof decodePeerFrame>>;

interface Peer {
  readonly member: Member;
  readonly heartbeats: PeerStream;
  readonly forwarding: PeerStream;
  /** The incarnation that last answered at the peer's listed address. */
  incarnation: string | undefined;
  /** The time since which the peer's heartbeats have been arriving although the forwarding stream to it is down. */
  uncallableSince: number | undefined;
}

/**
 * An incarnation counts as running if it has sent a message within this many milliseconds, which is ten default
 * heartbeat intervals.
 */
const ALIVE_MS = 1_000;
/**
 * Milliseconds that the forwarding stream may be down before the peer's heartbeats are ignored. This exceeds a
 * connection attempt that hangs (2.5 s) plus the pause before the next one.
 */
const UNCALLABLE_MS = 4_000;

export class PeerLinks {
  readonly #ports: LinkPorts;
  readonly #expected: Expected;
  readonly #peers = new Map<number, Peer>();
  /** The streams that each peer has open to this proposer. */
  readonly #inbound = new Map<number, Set<Stream<Buffer>>>();
  /** For each peer, the latest incarnation that opened a stream to this proposer, and the time of its last message. */
  readonly #starts = new Map<number, { readonly incarnation: string; receivedAt: number }>();

  constructor(members: ReadonlyMap<number, string>, ports: LinkPorts) {
    this.#ports = ports;
    this.#expected = ports.header;
    for (const [id, address] of members) if (id !== ports.header.id) this.#peers.set(id, this.#peer(id, address));
  }

  /** The ids of the known peers. */
  get known(): number[] {
    return [...this.#peers.keys()];
  }

  start(): void {
    for (const peer of this.#peers.values()) start(peer);
  }

  /**
   * Adds a peer, or moves it to another address. If `address` is undefined, the peer is removed. This proposer itself
   * is ignored.
   */
  place(id: number, address: string | undefined): void {
    if (id === this.#ports.header.id) return;
    const before = this.#peers.get(id);
    if (before !== undefined) close(before);
    this.#peers.delete(id);
    if (address === undefined) {
      this.#ports.post({ kind: 'peer-forgotten', peer: id });
      return;
    }
    const peer = this.#peer(id, address);
    this.#peers.set(id, peer);
    this.#ports.post({ kind: 'peer-listed', peer: id });
    start(peer);
  }

  /** Whether a stream to or from the peer is open. */
  answers(id: number): boolean {
    return this.#peers.get(id)?.heartbeats.up === true || (this.#inbound.get(id)?.size ?? 0) > 0;
  }

  send(to: number, message: PeerMessage): void {
    const peer = this.#peers.get(to);
    if (peer === undefined) return;
    switch (message.kind) {
      case 'forward':
        if (peer.forwarding.queuedBytes > VALUE_QUEUE_BYTES || !peer.forwarding.send(message))
          this.#notForwarded(to, message);
        return;
      case 'forwarded':
      case 'finish':
        peer.forwarding.send(message);
        return;
      default:
        peer.heartbeats.send(message);
    }
  }

  /** Serves either stream of a peer. Apart from the welcome, only the peer sends messages on it. */
  serve(stream: Stream<Buffer>): Listener<Buffer> {
    let from: number | undefined;
    let sender: Header | undefined;
    let isGone = false;
    const welcome = encodePeerHello(this.#ports.header);
    const gone = (): void => {
      if (from !== undefined) this.#inbound.get(from)?.delete(stream);
      isGone = true;
    };
    const onMessage = (frame: Buffer): void => {
      if (isGone) return;
      try {
        const { hello, messages } = decodePeerFrame(frame);
        if (from === undefined) {
          from = this.#greet(hello, stream);
          this.#inbound.getOrInsert(from, new Set()).add(stream);
          stream.send(welcome);
        }
        sender ??= hello;
        this.#onFrame(from, sender?.incarnation);
        for (const message of messages) this.#receive(from, message);
      } catch (error) {
        gone();
        stream.fail(error);
      }
    };
    stream.onCancelled(gone);
    return { onMessage, onEnd: () => stream.end() };
  }

  /** Returns the other proposers, for the readiness check that they reach this process. */
  others(): StatusSource[] {
    return [...this.#peers.values()].map(({ member }) => member.statusSource());
  }

  links(): Link[] {
    return [...this.#peers.values()].map(({ member, heartbeats, forwarding }) =>
      member.link(heartbeats.up && forwarding.up, heartbeats.queuedBytes + forwarding.queuedBytes),
    );
  }

  close(): void {
    for (const peer of this.#peers.values()) close(peer);
  }

  #greet(hello: ReturnType<typeof decodePeerFrame>['hello'], call: Call): number {
    if (hello === undefined)
      throw new SynodError('INVALID_ARGUMENT', 'the first frame of a stream between proposers needs a hello');
    const { id, incarnation = '' } = checkHeader(hello, this.#expected, ['proposer'], call);
    if (id === this.#ports.header.id)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `this is proposer ${id} itself: two processes have the same --id, or --proposers or DNS gives its address for another proposer`,
      );
    if (!this.#peers.has(id))
      throw new SynodError(
        'UNAVAILABLE',
        `proposer ${id} is not known here yet: it is not on the list of members, or DNS has not named it`,
      );
    const now = this.#ports.clock.now();
    const other = this.#starts.get(id);
    // An incarnation that has gone silent does not count as running, even if its streams are still open: the peer may
    // have restarted at another address.
    const isRunning =
      other !== undefined && (this.#inbound.get(id)?.size ?? 0) > 0 && now - other.receivedAt < ALIVE_MS;
    // If two processes run with the same id, the one at the listed address wins, whichever connected first.
    if (isRunning && other.incarnation !== incarnation && this.#peers.get(id)?.incarnation !== incarnation)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `proposer ${id} runs already, as start ${other.incarnation.slice(0, 8)}, and this is start ${incarnation.slice(0, 8)}: ` +
          'two processes have the same --id',
      );
    this.#starts.set(id, { incarnation, receivedAt: now });
    const peer = this.#peers.get(id);
    // Reset the timer for a new incarnation. The old one's last heartbeats may have arrived after its port was closed,
    // and started the timer.
    if (peer !== undefined && other?.incarnation !== incarnation) peer.uncallableSince = undefined;
    return id;
  }

  /**
   * Records that a frame has arrived from a peer. Throws ABORTED if another incarnation of that peer has connected
   * since.
   */
  #onFrame(id: number, incarnation = ''): void {
    const start = this.#starts.get(id);
    if (start?.incarnation !== incarnation)
      throw new SynodError('ABORTED', `proposer ${id}: another start of it has connected`);
    this.#peers.get(id)?.member.recordMessage();
    start.receivedAt = this.#ports.clock.now();
  }

  #receive(from: number, message: PeerMessage): void {
    if (message.kind === 'heartbeat' && message.proposer !== from)
      throw new SynodError('INVALID_ARGUMENT', `proposer ${from} sent a heartbeat of proposer ${message.proposer}`);
    // Ignore the heartbeats and log lists of a peer that cannot be called. Its list is requested again once its
    // heartbeats count.
    if ((message.kind === 'heartbeat' || message.kind === 'led-change') && this.#isUncallable(from)) return;
    this.#ports.post({ kind: 'peer', from, message });
  }

  /**
   * Whether the forwarding stream to a peer has been down for too long. Such a peer must count as dead even if its
   * heartbeats arrive. Otherwise proposals would wait for it to lead, and it would never receive them.
   */
  #isUncallable(id: number): boolean {
    const peer = this.#peers.get(id);
    if (peer === undefined || peer.forwarding.up) return false;
    const now = this.#ports.clock.now();
    peer.uncallableSince ??= now;
    return now - peer.uncallableSince >= UNCALLABLE_MS;
  }

  /**
   * Posts a refusal on the peer's behalf for a proposal that could not be sent, so that it does not wait for a timeout.
   */
  #notForwarded(to: number, { id, incarnation, log }: Forward): void {
    const answer = {
      kind: 'refused',
      code: 'UNAVAILABLE',
      message: `proposer ${to}, which leads log "${log}", cannot be reached`,
      outcome: 'none',
      leader: undefined,
    } as const;
    this.#ports.post({
      kind: 'peer',
      from: to,
      message: { kind: 'forwarded', id, incarnation, answer },
      isMadeHere: true,
    });
  }

  #peer(id: number, address: string): Peer {
    const member = new Member('proposer', id, address, this.#ports);
    const open = (method: 'heartbeats' | 'forwarding', connection = member.connection): PeerStream =>
      member.stream({
        connection,
        method: raw(PeerServiceService[method]),
        hello: () => encodePeerHello(this.#ports.header),
        frame: encodePeerMessages,
        bytesOf,
        queueBytesMax: QUEUE_BYTES,
        read: decodePeerFrame,
        welcome: (frame) => frame.hello,
        onUp: ({ hello }) => {
          peer.incarnation = hello?.incarnation;
          if (method === 'forwarding') peer.uncallableSince = undefined;
        },
        onDown: (_reason, refused) => {
          // If the peer has a stream open to this proposer, it is running. The refusal is then a stale error, which the
          // connection repeats until its next attempt.
          const isGone = refused && (this.#inbound.get(id)?.size ?? 0) === 0;
          this.#ports.post({ kind: 'peer-down', peer: id, refused: isGone });
        },
      });
    const peer: Peer = {
      member,
      heartbeats: open('heartbeats'),
      forwarding: open('forwarding', member.connect()),
      incarnation: undefined,
      uncallableSince: undefined,
    };
    return peer;
  }
}

function start({ heartbeats, forwarding }: Peer): void {
  heartbeats.start();
  forwarding.start();
}

function close({ heartbeats, forwarding, member }: Peer): void {
  heartbeats.close();
  forwarding.close();
  member.close();
}

function bytesOf(message: PeerMessage): number {
  switch (message.kind) {
    case 'forward':
      return 80 + message.log.length + message.entries.bytes.length;
    case 'forwarded':
      return 120 + 400 * (message.answer.rest?.length ?? 0);
    case 'led-change':
      return 80 + 120 * (message.added.length + message.removed.length);
    default:
      return 120;
  }
}
