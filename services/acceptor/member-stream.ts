/**
 * What the streams of proposers and of learners have in common: a hello that binds the stream to one configuration (R17),
 * heartbeats that are sent back, and one byte window for all that waits to be sent (R14).
 */
import type { Clock } from '../../shared/base/clock.ts';
import { SynodError } from '../../shared/base/errors.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Timing } from '../../shared/base/timing.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import type { ClusterMembers } from '../../shared/membership/member-list.ts';
import type { AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import type { Listener, Stream } from '../../shared/wire/calls.ts';
import { checkHeader, type Expected, type Header } from '../../shared/wire/codec/header.ts';
import type { Welcome } from '../../shared/wire/codec/introduction.ts';
import { encodePulse, type Pulsed } from '../../shared/wire/codec/pulse.ts';
import { StreamWriter, type StreamWriterOptions } from '../../shared/wire/stream-writer.ts';
import type { Core } from './core.ts';
import type { ListedMembers } from './members/listed.ts';

/** What the streams need from the acceptor. */
export interface StreamPorts {
  /** With the id of the newest configuration. */
  readonly expected: Expected;
  /** That configuration; undefined while it is the first. */
  readonly later: () => Configuration | undefined;
  /** The acceptor in that configuration. Throws UNAVAILABLE if it is no member of it. */
  readonly core: () => Core;
  readonly members: () => Pick<ListedMembers, 'chosen' | 'findRefusal'>;
  readonly windowBytes: number;
  readonly timing: Timing;
  readonly clock: Clock;
  readonly log: Log;
  /** As that of `StreamWriter`. */
  readonly defer?: (flush: () => void) => void;
}

/** What differs between the two kinds of streams. */
export interface Protocol<Frame, Message> extends Pick<
  StreamWriterOptions<Message, Buffer>,
  'frame' | 'bytesOf' | 'onDrained'
> {
  readonly role: 'proposer' | 'learner';
  readonly decode: (bytes: Buffer) => Frame;
  readonly headerOf: (first: Frame) => Header | undefined;
  readonly encodeNotice: (newest: Configuration) => Buffer;
  readonly encodeWelcome: (welcome: Welcome | undefined, members: ClusterMembers | undefined) => Buffer;
  /** The hello names a configuration that this acceptor has not heard of. */
  readonly onAhead?: (header: Header) => void;
  /** Throws unless the acceptor takes part. It comes first, because the record of a learner counts even if that learner is refused (R5). */
  readonly check: (first: Frame) => void;
  /** Lets a member of the list in, or throws. */
  readonly greet: (first: Frame, header: Header) => void;
  readonly onFrame: (frame: Frame) => void;
  /** Only after `greet` has succeeded. */
  readonly onClosed: () => void;
}

export class MemberStream<Frame extends Pulsed, Message> implements Listener<Buffer> {
  /** When its last frame came. */
  heardAt = -Infinity;
  readonly #stream: Stream<Buffer>;
  readonly #ports: StreamPorts;
  readonly #protocol: Protocol<Frame, Message>;
  readonly #writer: StreamWriter<Message, Buffer>;
  #state:
    | { readonly kind: 'new' | 'closed' }
    | { readonly kind: 'early'; readonly refusal: SynodError }
    | { readonly kind: 'open' } = { kind: 'new' };
  /** The id of the configuration that its hello named. */
  #configuration: string | undefined;
  /** The id of the member, from its hello. */
  #id = 0;
  #cancelTimer = (): void => undefined;

  constructor(stream: Stream<Buffer>, ports: StreamPorts, protocol: Protocol<Frame, Message>) {
    this.#stream = stream;
    this.#ports = ports;
    this.#protocol = protocol;
    const { windowBytes: queueBytesMax, defer } = ports;
    this.#writer = new StreamWriter(stream, {
      ...protocol,
      queueBytesMax,
      ...(defer && { defer }),
      onOverflow: () => undefined,
    });
    stream.onCancelled(() => this.#close());
  }

  get peer(): string {
    return this.#stream.peer;
  }

  get queuedBytes(): number {
    return this.#writer.queuedBytes;
  }

  onMessage(bytes: Buffer): void {
    const state = this.#state;
    if (state.kind === 'closed') return;
    // Its sender does not wait for the welcome.
    if (state.kind === 'early') return this.fail(state.refusal);
    this.heardAt = this.#ports.clock.now();
    const frame = this.#protocol.decode(bytes);
    if (state.kind === 'new') this.#onHello(frame, this.heardAt);
    else this.#onFrame(frame);
  }

  onEnd(): void {
    this.#close();
    this.#writer.end();
  }

  /** False if the window is full, and the message is lost. */
  write(message: Message): boolean {
    return this.#writer.write(message);
  }

  /** R17: an event is handled only in the configuration of its stream, which may have closed a moment ago. */
  post(event: AcceptorEvent): void {
    if (this.#isCurrent) this.#ports.core().post(event);
  }

  /** R17: the configuration of the stream is closed. It ends with what waits, and then with the newest configuration. */
  dismiss(newest: Configuration): void {
    this.#close();
    this.#writer.end(this.#protocol.encodeNotice(newest));
  }

  /** R18: a new list of members is chosen. The stream of a member that has left it ends. */
  onMembers(): void {
    const refusal = this.#findRefusal();
    if (refusal === undefined) this.#sendMembers(undefined);
    else this.fail(refusal);
  }

  /** The list goes past the window, because nobody would ask for it again. */
  #sendMembers(welcome: Welcome | undefined): void {
    const { chosen } = this.#ports.members();
    this.#stream.send(this.#protocol.encodeWelcome(welcome, chosen.number === 0 ? undefined : chosen));
  }

  #findRefusal(): SynodError | undefined {
    return this.#ports.members().findRefusal({ role: this.#protocol.role, id: this.#id });
  }

  /** Whether the member still sends. A start whose host has vanished closes nothing, but one that runs sends a frame every tick. */
  get isHeard(): boolean {
    return this.#ports.clock.now() - this.heardAt < 3 * this.#ports.timing.tickMs;
  }

  fail(error: unknown): void {
    this.#close();
    this.#writer.close();
    this.#stream.fail(error);
  }

  get #isCurrent(): boolean {
    return this.#configuration === this.#ports.expected.configuration;
  }

  #onFrame(frame: Frame): void {
    if (!this.#isCurrent) return;
    if (frame.pulse !== undefined) this.#echo(frame.pulse);
    this.#protocol.onFrame(frame);
  }

  /**
   * Members hear of a new configuration some syncs before its acceptors vote. A refusal would cost them a warning and a random
   * wait, so their hello is tried again for a while. Each try counts: a learner's record must be seen before any vote (R5).
   */
  #onHello(frame: Frame, since: number): void {
    const { clock, timing } = this.#ports;
    const header = this.#protocol.headerOf(frame);
    try {
      if (header === undefined) throw new SynodError('INVALID_ARGUMENT', 'the first frame of a stream needs a hello');
      const newest = this.#newerThan(header);
      if (newest !== undefined) return this.dismiss(newest);
      this.#configuration = checkHeader(
        header,
        this.#ports.expected,
        [this.#protocol.role],
        this.#stream,
      ).configuration;
      this.#protocol.check(frame);
      this.#id = header.id;
      const refusal = this.#findRefusal();
      if (refusal !== undefined) throw refusal;
      this.#protocol.greet(frame, header);
      this.#sendMembers(this.#ports.core().welcome());
      this.#state = { kind: 'open' };
      this.#onFrame(frame);
    } catch (error) {
      const waitedMs = clock.now() - since;
      const mayWait =
        this.#state.kind !== 'open' && (header?.configurationNumber ?? 1) > 1 && waitedMs < 3 * timing.roundMs;
      if (!mayWait || !(error instanceof SynodError) || error.code !== 'UNAVAILABLE') return this.fail(error);
      this.#state = { kind: 'early', refusal: error };
      this.#cancelTimer = clock.after(2 + waitedMs / 20, () => this.#onHello(frame, since));
    }
  }

  /** The newest configuration, if the hello names an earlier one. Throws UNAVAILABLE if it names a later one. */
  #newerThan(header: Header): Configuration | undefined {
    checkHeader(header, { ...this.#ports.expected, hasChanged: true }, [this.#protocol.role], this.#stream);
    const newest = this.#ports.later();
    const [theirs, own] = [header.configurationNumber ?? 1, newest?.number ?? 1];
    if (theirs <= own) return theirs < own ? newest : undefined;
    this.#protocol.onAhead?.(header);
    throw new SynodError('UNAVAILABLE', `this acceptor has not heard of configuration ${theirs} yet`);
  }

  /** A heartbeat says nothing of the acceptor's state, so it waits for no sync. While none comes, the acceptor sends its own. */
  #echo(heartbeat: number): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#ports.clock.after(1.5 * this.#ports.timing.tickMs, () => this.#echo(0));
    if (this.#stream.unsentBytes === 0) this.#stream.send(encodePulse(heartbeat));
  }

  #close(): void {
    const wasOpen = this.#state.kind === 'open';
    this.#state = { kind: 'closed' };
    this.#cancelTimer();
    if (wasOpen) this.#protocol.onClosed();
  }
}
