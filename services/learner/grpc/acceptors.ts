/** The streams to all acceptors. Their messages go to the node, which decides what counts. */
import { PROBE } from '../../../shared/paxos/messages.ts';
import type { Acceptors } from '../acceptors.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import { FOR_VALUES } from '../../../shared/rpc/tuning.ts';
import { Member } from '../../../shared/host/member.ts';
import type { MemberPorts, MemberStream } from '../../../shared/host/member.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';
import { decodeFollowResponse, encodeFollowHello, encodeFromLearner } from '../../../shared/wire/codec/learner.ts';
import type { FollowFrame, FromLearner } from '../../../shared/wire/codec/learner.ts';
import { pulseOf } from '../../../shared/wire/codec/pulse.ts';
import { AcceptorServiceService } from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';
import { raw } from '../../../shared/wire/raw.ts';

export interface AcceptorStreamsPorts {
  readonly learnerDisk: string;
  readonly zone: string | undefined;
  readonly group: string | undefined;
  /** The node's part, which is created after this one. */
  readonly acceptors: () => Acceptors;
  /** Counts the slots of votes that came from an acceptor. */
  readonly onVotes: (acceptor: number, slots: number) => void;
  /** Whether the learner would go on in a configuration that an acceptor names (R17). */
  readonly isNewer: (told: Configuration) => boolean;
  /** It is to go on in this one now. */
  readonly onConfiguration: (newest: Configuration) => void;
}

export interface AcceptorStream {
  readonly member: Member;
  readonly stream: MemberStream<FromLearner, Buffer, Buffer, FollowFrame>;
}

const QUEUE_BYTES = 32 * 1024 * 1024;
/** When one acceptor has closed a configuration, the others have this long to send their last votes. Milliseconds. */
const LAST_VOTES_MS = 100;

export class AcceptorStreams {
  readonly #host: MemberPorts;
  readonly #ports: AcceptorStreamsPorts;
  /** By position in the configuration. */
  links: readonly AcceptorStream[];
  /** The acceptors that have closed the configuration, as a set of positions, and the end of the wait for the others. */
  #closing: { acceptors: number; readonly cancel: () => void } | undefined;

  /** `header`: names the configuration. */
  constructor(addresses: ReadonlyMap<number, string>, header: Header, host: MemberPorts, ports: AcceptorStreamsPorts) {
    this.#host = host;
    this.#ports = ports;
    this.links = [...addresses].map(([id, address], position) => this.#link(id, address, position, header));
  }

  start(): void {
    for (const { stream } of this.links) stream.start();
  }

  /** Ends all streams, and begins those to the acceptors of a later configuration. */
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

  /** Why an acceptor cannot be reached; undefined if it can. */
  trouble(acceptor: number): string | undefined {
    return this.links[acceptor]?.member.trouble;
  }

  /** Without the last votes of the other acceptors, slots that are chosen would have to be voted for again. */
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
        acceptors().pulsed(position, value);
      },
      welcome: ({ welcome }) => (welcome === undefined ? undefined : { role: 'acceptor', id: welcome.acceptor }),
      onDown: (reason) => {
        acceptors().lost(position, reason.message);
      },
      onFrame: (frame) => {
        acceptors().heard(position, frame);
        // R5: votes of an acceptor that contradicts itself do not count.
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
