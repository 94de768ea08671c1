/** The gRPC streams to all acceptors. Their frames go to the node's `Acceptors`, which decides whose votes count. */
import { PROBE } from '#shared/paxos/messages.ts';
import type { Acceptors } from '../acceptors.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts, MemberStream } from '#shared/host/member.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { decodeFollowResponse, encodeFollowHello, encodeFromLearner } from '#shared/wire/codec/learner.ts';
import type { FollowFrame, FromLearner } from '#shared/wire/codec/learner.ts';
import { pulseOf } from '#shared/wire/codec/pulse.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { raw } from '#shared/wire/raw.ts';

export interface AcceptorStreamsPorts {
  readonly learnerDisk: string;
  readonly zone: string | undefined;
  readonly group: string | undefined;
  /** Returns the node's `Acceptors`. This is a function because the node is constructed after these streams. */
  readonly acceptors: () => Acceptors;
  /** Called with an acceptor's id and the number of slots in its votes, for metrics. */
  readonly onVotes: (acceptor: number, slots: number) => void;
  /** Whether a configuration that an acceptor has sent is newer than this learner's (R17). */
  readonly isNewer: (received: Configuration) => boolean;
  /** Called when the learner must switch to a newer configuration. */
  readonly onConfiguration: (newest: Configuration) => void;
}

export interface AcceptorStream {
  readonly member: Member;
  readonly stream: MemberStream<FromLearner, Buffer, Buffer, FollowFrame>;
}

const QUEUE_BYTES = 32 * 1024 * 1024;
/**
 * After one acceptor has closed a configuration, how long the others have to send their last votes, in milliseconds.
 */
const LAST_VOTES_MS = 100;

export class AcceptorStreams {
  readonly #host: MemberPorts;
  readonly #ports: AcceptorStreamsPorts;
  /** One stream for each acceptor, by its position in the configuration. */
  links: readonly AcceptorStream[];
  /**
   * During a reconfiguration: a bit set of the acceptors that have closed the old configuration, and a function that
   * cancels the wait for the others.
   */
  #closing: { acceptors: number; readonly cancel: () => void } | undefined;

  /** `header` identifies this learner and its configuration to the acceptors. */
  constructor(addresses: ReadonlyMap<number, string>, header: Header, host: MemberPorts, ports: AcceptorStreamsPorts) {
    this.#host = host;
    this.#ports = ports;
    this.links = [...addresses].map(([id, address], position) => this.#link(id, address, position, header));
  }

  start(): void {
    for (const { stream } of this.links) stream.start();
  }

  /** Closes all streams, and opens new ones to the acceptors of a newer configuration. */
  reconnect(addresses: ReadonlyMap<number, string>, header: Header): void {
    this.close();
    this.links = [...addresses].map(([id, address], position) => this.#link(id, address, position, header));
    this.start();
  }

  close(): void {
    this.#closing?.cancel();
    this.#closing = undefined;
    for (const { member, stream } of this.links) {
      stream.close();
      member.close();
    }
  }

  send(acceptor: number, message: FromLearner): boolean {
    return this.links[acceptor]?.stream.send(message) ?? false;
  }

  /** Returns why an acceptor cannot be reached, or undefined if it can. */
  trouble(acceptor: number): string | undefined {
    return this.links[acceptor]?.member.trouble;
  }

  /**
   * Handles an acceptor's notice of a newer configuration. The switch waits briefly for the other acceptors, because
   * without their last votes, slots that are already chosen would have to be voted on again.
   */
  #onClosed(position: number, newest: Configuration): void {
    const { acceptors, isNewer, onConfiguration } = this.#ports;
    if (!isNewer(newest)) return;
    this.links[position]?.stream.close();
    const goOn = (): void => {
      onConfiguration(newest);
    };
    const closing = (this.#closing ??= { acceptors: 0, cancel: this.#host.clock.after(LAST_VOTES_MS, goOn) });
    closing.acceptors |= 1 << position;
    if ((acceptors().connected & ~closing.acceptors) === 0) goOn();
  }

  #link(id: number, address: string, position: number, header: Header): AcceptorStream {
    const { learnerDisk, zone, group, acceptors, onVotes } = this.#ports;
    const member = new Member('acceptor', id, address, this.#host, FOR_VALUES);
    const stream: AcceptorStream['stream'] = member.stream({
      method: raw(AcceptorServiceService.follow),
      hello: () => encodeFollowHello({ header, learnerDisk, zone, group, ...acceptors().hello(position) }),
      frame: (messages) => {
        const frame = encodeFromLearner(messages);
        return messages.includes(PROBE) ? Buffer.concat([frame, member.pulse()]) : frame;
      },
      bytesOf: (message) => 32 + ('log' in message ? message.log.length : 0),
      queueBytesMax: QUEUE_BYTES,
      read: decodeFollowResponse,
      pulse: pulseOf,
      onPulse: (value) => {
        acceptors().onPulse(position, value);
      },
      welcome: ({ welcome }) => (welcome === undefined ? undefined : { role: 'acceptor', id: welcome.acceptor }),
      onDown: (reason) => {
        acceptors().onStreamEnd(position, reason.message);
      },
      onFrame: (frame) => {
        acceptors().onFrame(position, frame);
        // R5: do not count the votes of an acceptor that failed the disk checks.
        if (acceptors().all[position]?.state !== 'heard') return;
        for (const message of frame.messages) if (message.kind === 'votes') onVotes(id, message.count);
      },
      afterFrame: ({ configuration }) => {
        if (configuration !== undefined) this.#onClosed(position, configuration);
      },
    });
    return { member, stream };
  }
}
