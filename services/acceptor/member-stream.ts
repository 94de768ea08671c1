/**
 * The acceptor's end of a stream from a proposer or learner. It handles what both kinds share: the hello that binds the
 * stream to one configuration (R17), echoing heartbeats, and a send queue bounded in bytes (R14).
 */
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import { checkHeader, type Expected, type Header } from '#shared/wire/codec/header.ts';
import type { Welcome } from '#shared/wire/codec/introduction.ts';
import { encodePulse, type Pulsed } from '#shared/wire/codec/pulse.ts';
import { StreamWriter, type StreamWriterOptions } from '#shared/wire/stream-writer.ts';
import type { Core } from './core.ts';
import type { ListedMembers } from './members/listed.ts';

/** What the streams need from the acceptor. */
export interface StreamPorts {
  /** The cluster name and the id of the newest configuration, which a hello must match. */
  readonly expected: Expected;
  /** Returns the newest configuration; undefined while the cluster is still in its first. */
  readonly later: () => Configuration | undefined;
  /** Returns the acceptor's core in the newest configuration. Throws UNAVAILABLE if it is not a member of that one. */
  readonly core: () => Core;
  readonly members: () => Pick<ListedMembers, 'chosen' | 'findRefusal'>;
  readonly windowBytes: number;
  readonly timing: Timing;
  readonly clock: Clock;
  readonly log: Log;
  /** Schedules the flush of queued messages; passed on to `StreamWriter`. */
  readonly defer?: (flush: () => void) => void;
}

/** The codec and handlers that differ between proposer streams and learner streams. */
export interface Protocol<Frame, Message> extends Pick<
  StreamWriterOptions<Message, Buffer>,
  'frame' | 'bytesOf' | 'onDrained'
> {
  readonly role: 'proposer' | 'learner';
  readonly decode: (bytes: Buffer) => Frame;
  readonly headerOf: (first: Frame) => Header | undefined;
  readonly encodeNotice: (newest: Configuration) => Buffer;
  readonly encodeWelcome: (welcome: Welcome | undefined, members: ClusterMembers | undefined) => Buffer;
  /** Called when the hello names a configuration newer than any that this acceptor knows. */
  readonly onAhead?: (header: Header) => void;
  /**
   * Throws unless the acceptor may vote. It runs before the list of members is checked, because even a learner that is
   * refused can prove that this disk was rolled back (R5).
   */
  readonly check: (first: Frame) => void;
  /** Registers the stream once its sender has passed the check against the list of members. May throw to refuse it. */
  readonly greet: (first: Frame, header: Header) => void;
  readonly onFrame: (frame: Frame) => void;
  /** Called when the stream closes, but only if `greet` had succeeded. */
  readonly onClosed: () => void;
}

export class MemberStream<Frame extends Pulsed, Message> implements Listener<Buffer> {
  /** When the last frame arrived. */
  lastFrameAt = -Infinity;
  readonly #stream: Stream<Buffer>;
  readonly #ports: StreamPorts;
  readonly #protocol: Protocol<Frame, Message>;
  readonly #writer: StreamWriter<Message, Buffer>;
  #state:
    | { readonly kind: 'new' | 'closed' }
    | { readonly kind: 'early'; readonly refusal: SynodError }
    | { readonly kind: 'open' } = { kind: 'new' };
  /** The id of the configuration that the hello named. */
  #configuration: string | undefined;
  /** The id of the proposer or learner, from its hello. */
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
    // The hello is still being retried (see `#onHello`), and the sender did not wait for the welcome. Further frames
    // are not buffered, so refuse the stream now.
    if (state.kind === 'early') return this.fail(state.refusal);
    this.lastFrameAt = this.#ports.clock.now();
    const frame = this.#protocol.decode(bytes);
    if (state.kind === 'new') this.#onHello(frame, this.lastFrameAt);
    else this.#onFrame(frame);
  }

  onEnd(): void {
    this.#close();
    this.#writer.end();
  }

  /** Queues a message. Returns false, and drops the message, if the send queue is full. */
  write(message: Message): boolean {
    return this.#writer.write(message);
  }

  /** R17: posts an event to the core, or drops it if the stream's configuration has closed in the meantime. */
  post(event: AcceptorEvent): void {
    if (this.#isCurrent) this.#ports.core().post(event);
  }

  /**
   * R17: ends the stream because its configuration is closed. Sends the queued messages first, then the newest
   * configuration.
   */
  dismiss(newest: Configuration): void {
    this.#close();
    this.#writer.end(this.#protocol.encodeNotice(newest));
  }

  /** R18: sends the newly chosen list of members, or ends the stream if its sender is no longer allowed to connect. */
  onMembers(): void {
    const refusal = this.#findRefusal();
    if (refusal === undefined) this.#sendMembers(undefined);
    else this.fail(refusal);
  }

  /**
   * Sends the list of members directly, bypassing the bounded queue: if it were dropped, nothing would request it
   * again.
   */
  #sendMembers(welcome: Welcome | undefined): void {
    const { chosen } = this.#ports.members();
    this.#stream.send(this.#protocol.encodeWelcome(welcome, chosen.number === 0 ? undefined : chosen));
  }

  #findRefusal(): SynodError | undefined {
    return this.#ports.members().findRefusal({ role: this.#protocol.role, id: this.#id });
  }

  /**
   * Whether a frame arrived within the last three ticks. A running member sends one every tick, whereas a vanished host
   * leaves its connection open but silent.
   */
  get isAlive(): boolean {
    return this.#ports.clock.now() - this.lastFrameAt < 3 * this.#ports.timing.tickMs;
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
   * Validates the hello and opens the stream. Proposers and learners learn of a new configuration a few syncs before
   * its acceptors can vote. A refusal would cost them a warning and a random backoff, so an UNAVAILABLE hello is
   * retried here for a while. Each retry runs all checks again, because a learner's record of this disk must be
   * examined before the first vote (R5).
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

  /**
   * Returns the newest configuration if the hello names an older one. Throws UNAVAILABLE if the hello names a newer
   * one.
   */
  #newerThan(header: Header): Configuration | undefined {
    checkHeader(header, { ...this.#ports.expected, hasChanged: true }, [this.#protocol.role], this.#stream);
    const newest = this.#ports.later();
    const [theirs, own] = [header.configurationNumber ?? 1, newest?.number ?? 1];
    if (theirs <= own) return theirs < own ? newest : undefined;
    this.#protocol.onAhead?.(header);
    throw new SynodError('UNAVAILABLE', `this acceptor has not heard of configuration ${theirs} yet`);
  }

  /**
   * Echoes a heartbeat. The echo reveals no acceptor state, so it does not wait for a sync. If heartbeats stop
   * arriving, a timer keeps sending heartbeat 0.
   */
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
