/**
 * Streams between proposers. Each proposer calls every other one and sends what it has to say on two connections:
 * heartbeats and its list of led logs on one, proposals and their answers on the other. So large proposals never delay
 * a heartbeat.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import type { Forward, PeerMessage } from '../../../shared/paxos/peers.ts';
import type { StatusSource } from '../../../shared/host/discovery/arrival.ts';
import { Member } from '../../../shared/host/member.ts';
import type { MemberStream } from '../../../shared/host/member.ts';
import { checkHeader } from '../../../shared/wire/codec/header.ts';
import type { Expected, Header } from '../../../shared/wire/codec/header.ts';
import { decodePeerFrame, encodePeerHello, encodePeerMessages } from '../../../shared/wire/codec/peers.ts';
import type { Link } from '../../../shared/wire/gen/synod/v1/common.ts';
import { PeerServiceService } from '../../../shared/wire/gen/synod/v1/peer_service.ts';
import { raw } from '../../../shared/wire/raw.ts';
import { QUEUE_BYTES, VALUE_QUEUE_BYTES } from './acceptors.ts';
import type { LinkPorts } from './acceptors.ts';
import type { Call, Listener, Stream } from '../../../shared/wire/calls.ts';

type PeerStream = MemberStream<PeerMessage, Buffer, Buffer, ReturnType<typeof decodePeerFrame>>;

interface Peer {
  readonly member: Member;
  readonly heartbeats: PeerStream;
  readonly forwarding: PeerStream;
  /** The start that answered last at its address. */
  incarnation: string | undefined;
  /** Since when its heartbeats come although nothing can be forwarded to it. */
  uncallableSince: number | undefined;
}

/** A proposer whose last message is this recent is alive: heartbeats are ten times as frequent. Milliseconds. */
const ALIVE_MS = 1_000;
/** Longer than an attempt to connect that hangs (2.5 s) and the pause before the next one. Milliseconds. */
const UNCALLABLE_MS = 4_000;

export class PeerLinks {
  readonly #ports: LinkPorts;
  readonly #expected: Expected;
  readonly #peers = new Map<number, Peer>();
  /** The streams that each peer has open here. */
  readonly #inbound = new Map<number, Set<Stream<Buffer>>>();
  /** The newest start of each peer that opened a stream here, and the time of its last message. */
  readonly #starts = new Map<number, { readonly incarnation: string; receivedAt: number }>();

  constructor(members: ReadonlyMap<number, string>, ports: LinkPorts) {
    this.#ports = ports;
    this.#expected = ports.header;
    for (const [id, address] of members) if (id !== ports.header.id) this.#peers.set(id, this.#peer(id, address));
  }

  /** Their ids. */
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

  /** Whether the peer takes messages, or sends some itself. */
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

  /** The other proposers, which should find this start. */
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
    // A start that was cut off does not count as running: the next one may be at another address.
    const isRunning =
      other !== undefined && (this.#inbound.get(id)?.size ?? 0) > 0 && now - other.receivedAt < ALIVE_MS;
    // Of two that run, the one at the listed address is meant, whichever came first.
    if (isRunning && other.incarnation !== incarnation && this.#peers.get(id)?.incarnation !== incarnation)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `proposer ${id} runs already, as start ${other.incarnation.slice(0, 8)}, and this is start ${incarnation.slice(0, 8)}: ` +
          'two processes have the same --id',
      );
    this.#starts.set(id, { incarnation, receivedAt: now });
    const peer = this.#peers.get(id);
    // The last heartbeats of an earlier start may have come after its port was closed.
    if (peer !== undefined && other?.incarnation !== incarnation) peer.uncallableSince = undefined;
    return id;
  }

  /** Throws ABORTED if another start has taken the place of this one. */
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
    // Its list of logs is asked for again once a heartbeat counts.
    if ((message.kind === 'heartbeat' || message.kind === 'led-change') && this.#isUncallable(from)) return;
    this.#ports.post({ kind: 'peer', from, message });
  }

  /**
   * Such a peer must count as unreachable. Otherwise proposals would wait for it to lead, and it would never hear of them.
   */
  #isUncallable(id: number): boolean {
    const peer = this.#peers.get(id);
    if (peer === undefined || peer.forwarding.up) return false;
    const now = this.#ports.clock.now();
    peer.uncallableSince ??= now;
    return now - peer.uncallableSince >= UNCALLABLE_MS;
  }

  /** The proposal was not sent. It is refused at once, because no answer can come. */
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
          // If the peer has a stream open here, it runs, and the refusal is an old one that a connection repeats until
          // it tries again.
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
