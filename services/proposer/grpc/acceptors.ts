/**
 * The proposer's streams to the acceptors, one for each.
 *
 * A message to all acceptors is encoded once, and every stream gets the same buffer. Accepts are dropped for a stream
 * whose queue is too long: Paxos tolerates lost messages, and the core resends those that still matter.
 */
import { messageOf } from '#shared/base/errors.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import type { ToAcceptor } from '#shared/paxos/messages.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts, MemberStream } from '#shared/host/member.ts';
import { decodeSessionResponse, encodeSessionHello, encodeToAcceptor } from '#shared/wire/codec/acceptor.ts';
import { joinFrames } from '#shared/wire/codec/framing.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { pulseOf } from '#shared/wire/codec/pulse.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import { raw } from '#shared/wire/raw.ts';
import { WINDOW_BYTES } from '../window.ts';

export interface LinkPorts extends MemberPorts {
  readonly post: (event: ProposerEvent) => void;
  /** Called when an acceptor reports a newer configuration than the one that this proposer uses (R17). */
  readonly onConfiguration?: (newest: Configuration) => void;
  /** Called when an acceptor sends its member list, which may be older than one from another acceptor (R18). */
  readonly onMembers?: (members: ClusterMembers) => void;
  readonly zone?: string | undefined;
}

interface AcceptorLink {
  readonly position: number;
  readonly member: Member;
  readonly stream: MemberStream<Buffer, Buffer, Buffer, ReturnType<typeof decodeSessionResponse>>;
}

/**
 * The bytes that a stream may queue: this proposer's window and those of two peers that forward to it. Beyond that,
 * only messages without values are queued, up to `QUEUE_BYTES`.
 */
export const VALUE_QUEUE_BYTES = 3 * WINDOW_BYTES;
export const QUEUE_BYTES = 4 * WINDOW_BYTES;
/** Maximum bytes of the messages that are combined into one frame, which must stay below `LIMITS.messageBytesMax`. */
const FRAME_BYTES = 1024 * 1024;
/**
 * Milliseconds between heartbeats to an acceptor, which measure the round trip. After two missed heartbeats, an
 * acceptor lets another incarnation of this proposer replace its stream.
 */
const PULSE_MS = 1_000;
/**
 * Milliseconds without a reply to heartbeats after which an acceptor counts as unreachable. A broken connection takes
 * much longer to close.
 */
const UNREACHABLE_MS = 3 * PULSE_MS;

export class AcceptorLinks {
  readonly #ports: LinkPorts;
  readonly #links: readonly AcceptorLink[];
  /** The messages queued in this turn, in order. */
  #gathered: { readonly to: number | undefined; readonly message: ToAcceptor }[] = [];
  #stopPulses: (() => void) | undefined;

  /** `addresses` must be sorted by acceptor id, because that order defines each acceptor's position. */
  constructor(addresses: ReadonlyMap<number, string>, ports: LinkPorts) {
    this.#ports = ports;
    this.#links = [...addresses].map(([id, address], position) => this.#link(id, address, position));
  }

  start(): void {
    for (const { stream } of this.#links) stream.start();
    this.#stopPulses = everyBeat(this.#ports.clock, PULSE_MS, () => {
      for (const { member, stream } of this.#links) stream.send(member.pulse());
    });
  }

  /** The id of the acceptor at each position. */
  get ids(): number[] {
    return this.#links.map(({ member }) => member.id);
  }

  /** Queues a message until the end of the turn. If `to` is undefined, it goes to all acceptors. */
  send(to: number | undefined, message: ToAcceptor): void {
    this.#gathered.push({ to, message });
  }

  /** Sends the messages queued in this turn. Consecutive messages with the same recipients share a frame. */
  flush(): void {
    if (this.#gathered.length === 0) return;
    const gathered = this.#gathered;
    this.#gathered = [];
    let run: ToAcceptor[] = [];
    let bytes = 0;
    for (let i = 0; i < gathered.length; i++) {
      const item = gathered[i];
      const next = gathered[i + 1];
      if (item === undefined) break;
      run.push(item.message);
      bytes += sizeOf(item.message);
      const joins = next !== undefined && next.to === item.to;
      if (joins && bytes + sizeOf(next.message) <= FRAME_BYTES) continue;
      this.#transmit(item.to, run, bytes);
      run = [];
      bytes = 0;
    }
  }

  /** Bit mask of the positions of the connected acceptors. */
  get connected(): number {
    let mask = 0;
    for (const { stream, position } of this.#links) if (stream.up) mask |= 1 << position;
    return mask;
  }

  /** Like `connected`, without those that have stopped answering heartbeats. */
  get responsive(): number {
    let mask = this.connected;
    for (const { member, position } of this.#links)
      if (member.isUnreachableFor(UNREACHABLE_MS)) mask &= ~(1 << position);
    return mask;
  }

  /**
   * Asks the connected acceptors whether a log exists. Resolves to true if any has it, to false if enough of them do
   * not, and to undefined if too few reply. `isEnough` gets the bit mask of the acceptors that have replied.
   */
  knows(log: string, isEnough: (positions: number) => boolean, timeoutMs: number): Promise<boolean | undefined> {
    const header = writeHeader(this.#ports.header);
    const request = { header, log, after: '', limit: 1, all: true };
    return new Promise((resolve) => {
      let answered = 0;
      const asked = this.#links
        .filter(({ stream }) => stream.up)
        .map(async ({ member, position }) => {
          try {
            const { logs } = await member.connection.unary(AcceptorServiceService.logs, request, { timeoutMs });
            answered |= 1 << position;
            if (logs.length > 0) resolve(true);
            else if (isEnough(answered)) resolve(false);
          } catch (error) {
            this.#ports.log.debug(
              { acceptor: member.id, error: messageOf(error) },
              'an acceptor did not answer whether it has a log',
            );
          }
        });
      void Promise.all(asked).then(() => {
        resolve(undefined);
      });
    });
  }

  /** Returns one line for each acceptor that has a connection problem, with the reason. */
  troubles(): string[] {
    return this.#links.flatMap(({ member: { id, trouble } }) =>
      trouble === undefined ? [] : [`acceptor ${id}: ${trouble}`],
    );
  }

  links(): Link[] {
    return this.#links.map(({ member, stream }) => member.link(stream.up, stream.queuedBytes));
  }

  close(): void {
    this.#stopPulses?.();
    for (const { member, stream } of this.#links) {
      stream.close();
      member.close();
    }
  }

  #transmit(to: number | undefined, messages: readonly ToAcceptor[], bytes: number): void {
    let frame: Buffer | undefined;
    for (const { position, stream } of this.#links) {
      // Skip a stream that is down. The core resends pending messages when it gets `acceptor-up`.
      if ((to ?? position) !== position || !stream.up) continue;
      if (stream.queuedBytes + bytes <= VALUE_QUEUE_BYTES) stream.send((frame ??= encodeToAcceptor(messages)));
      else stream.send(encodeToAcceptor(messages.filter(({ kind }) => kind !== 'accept')));
    }
  }

  #link(id: number, address: string, position: number): AcceptorLink {
    const { log, post } = this.#ports;
    const member = new Member('acceptor', id, address, this.#ports);
    const stream: AcceptorLink['stream'] = member.stream({
      method: raw(AcceptorServiceService.session),
      hello: () => encodeSessionHello(this.#ports.header, this.#ports.zone),
      frame: joinFrames,
      bytesOf: (frame: Buffer) => frame.length,
      queueBytesMax: QUEUE_BYTES,
      read: decodeSessionResponse,
      pulse: pulseOf,
      welcome: ({ welcome }) => (welcome === undefined ? undefined : { role: 'acceptor', id: welcome.acceptor }),
      onUp: ({ welcome }) => {
        log.info({ acceptor: id, disk: welcome?.disk, start: welcome?.start }, 'an acceptor is connected');
        post({ kind: 'acceptor-up', acceptor: position });
      },
      onDown: () => {
        post({ kind: 'acceptor-down', acceptor: position });
      },
      onFrame: ({ messages, members }) => {
        if (members !== undefined) this.#ports.onMembers?.(members);
        for (const message of messages) post({ kind: 'acceptor', from: position, message });
      },
      afterFrame: ({ configuration }) => {
        if (configuration !== undefined) this.#ports.onConfiguration?.(configuration);
      },
    });
    return { position, member, stream };
  }
}

function sizeOf(message: ToAcceptor): number {
  return 100 + (message.kind === 'accept' ? message.batch.bytes.length : 0);
}
