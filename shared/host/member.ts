/**
 * This process's view of another member of the cluster: its address, the connections to it, when it last responded, and
 * its last error.
 *
 * A stream to a member begins with a hello, and the member responds with a welcome that contains its role and id. If a
 * different member responds, the address is wrong, and the messages on that stream are ignored.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import { writeHeader, writeRole } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { encodePulse } from '#shared/wire/codec/pulse.ts';
import type { pulseOf } from '#shared/wire/codec/pulse.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { StatusSource, MemberStatus } from './discovery/arrival.ts';
import type { Faults } from '#shared/rpc/faults/faults.ts';
import { errorReader } from '#shared/rpc/call-error.ts';
import { Channel } from '#shared/rpc/link/channel.ts';
import type { ChannelTuning } from '#shared/rpc/tuning.ts';
import type { Membership, MemberRole } from '#shared/rpc/membership.ts';
import { PersistentStream } from '#shared/rpc/link/persistent-stream.ts';
import type { PersistentStreamOptions } from '#shared/rpc/link/persistent-stream.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';

export type { MemberRole } from '#shared/rpc/membership.ts';

export interface MemberPorts {
  /** The identity of this process. */
  readonly header: Header;
  readonly log: Log;
  readonly clock: Clock;
  readonly timing?: Timing;
  readonly faults: Faults;
  readonly membership: Membership;
}

/** Error codes that suggest that a process of another role or cluster is at the member's address. */
const WRONG_PROCESS_CODES = new Set(['FAILED_PRECONDITION', 'PERMISSION_DENIED', 'UNAUTHENTICATED', 'UNIMPLEMENTED']);

export class Member {
  readonly role: MemberRole;
  readonly id: number;
  readonly address: string;
  readonly connection: Channel;
  readonly #ports: MemberPorts;
  readonly #tuning: ChannelTuning;
  readonly #connections: Channel[] = [];
  #lastMessageAt: number | undefined;
  #roundTripUs: number | undefined;
  #trouble: string | undefined = 'not connected yet';
  /** The code of the last failure that was logged, so that it is not logged again. Undefined while the member works. */
  #logged: SynodError['code'] | undefined;
  #renewedAt = -Infinity;
  #isClosed = false;

  constructor(role: MemberRole, id: number, address: string, ports: MemberPorts, tuning: ChannelTuning = {}) {
    this.role = role;
    this.id = id;
    this.address = address;
    this.#ports = ports;
    this.#tuning = tuning;
    this.connection = this.connect();
  }

  /** Opens another connection, for messages that must not queue behind those on the first. `close` closes it too. */
  connect(): Channel {
    const connection = new Channel(this.address, {
      fromStatus: errorReader(this.address, this.role),
      ...this.#tuning,
      ...this.#ports.membership.towards(this.role, this.id),
      ...this.#ports.faults.towards(this.role, this.id),
    });
    this.#connections.push(connection);
    return connection;
  }

  /** Creates a stream that reopens itself whenever it breaks. Call its `start` to open it. */
  stream<Message, Req, Res, Frame>(
    options: MemberStreamOptions<Message, Req, Res, Frame>,
  ): MemberStream<Message, Req, Res, Frame> {
    return new MemberStream(this, this.#ports, options);
  }

  /** Milliseconds since the last message from the member. Undefined before the first one. */
  get heardMsAgo(): number | undefined {
    return this.#lastMessageAt === undefined ? undefined : Math.max(0, this.#ports.clock.now() - this.#lastMessageAt);
  }

  /**
   * Whether the member has sent nothing for `ms` milliseconds, not even a heartbeat reply. False before its first
   * message.
   */
  isUnreachableFor(ms: number): boolean {
    return (this.heardMsAgo ?? 0) >= ms;
  }

  /** Why the member cannot be used at present. Undefined if nothing is wrong. */
  get trouble(): string | undefined {
    return this.#trouble;
  }

  /** Call this for each message received from the member. */
  recordMessage(): void {
    this.#lastMessageAt = this.#ports.clock.now();
  }

  /**
   * Returns a heartbeat frame with the current time in microseconds. An acceptor echoes it, which gives the round-trip
   * time.
   */
  pulse(): Buffer {
    return encodePulse(Math.max(1, Math.round(this.#ports.clock.now() * 1_000)));
  }

  /** Records the round-trip time of a message that was sent at `sentAt` and has just been answered. */
  recordRoundTrip(sentAt: number): void {
    this.#roundTripUs = Math.max(0, Math.round((this.#ports.clock.now() - sentAt) * 1_000));
  }

  /** Records that the member responded correctly, and logs the recovery if a failure was logged before. */
  recordSuccess(): void {
    this.#trouble = undefined;
    if (this.#logged === undefined) return;
    this.#logged = undefined;
    this.#ports.log.info(this.#who, `connected to ${this.#name}`);
  }

  /** Records the end of a stream that had worked. This is not logged, because most streams reopen immediately. */
  recordDisconnect({ message }: SynodError): void {
    this.#roundTripUs = undefined;
    this.#trouble = message;
  }

  /**
   * Records that the member cannot be used. Repeats of the same error code are not logged. A refusal is logged as an
   * error, because it points to a wrong setting.
   */
  recordFailure({ code, message }: SynodError): void {
    this.#trouble = message;
    if (this.#logged === code || this.#isClosed) return;
    this.#logged = code;
    const level = code === 'FAILED_PRECONDITION' || code === 'PERMISSION_DENIED' ? 'error' : 'warn';
    this.#ports.log[level]({ ...this.#who, error: message }, `not connected to ${this.#name}`);
  }

  /**
   * Call this after a failed unary call. It resolves the name again and reconnects if the connection is stuck. It also
   * does so, at most once per `callMs`, if the call was refused, because another process may have taken over the
   * member's old address.
   */
  reconnectAfterFailure(error: unknown): void {
    const now = this.#ports.clock.now();
    const { callMs } = this.#ports.timing ?? DEFAULT_TIMING;
    if (error instanceof SynodError && WRONG_PROCESS_CODES.has(error.code) && now - this.#renewedAt >= callMs) {
      this.#renewedAt = now;
      this.connection.renew();
    } else this.connection.renewIfStuck();
  }

  /** Returns the error to report when a different member (`from`) responds at this member's address. */
  wrongAddress(from: Pick<Header, 'role' | 'id'>): SynodError {
    return new SynodError(
      'FAILED_PRECONDITION',
      `${from.role} ${from.id} answers at ${this.address}, the address given for ${this.#name} (${this.role === 'acceptor' ? 'by --acceptors, or for a change' : `--${this.role}s`})`,
    );
  }

  /** Returns this member's entry in `Status.links`. */
  link(connected: boolean, queuedBytes = 0): Link {
    const { heardMsAgo } = this;
    return {
      role: writeRole(this.role),
      id: this.id,
      address: this.address,
      connected,
      heardMsAgo: heardMsAgo === undefined ? undefined : Math.round(heardMsAgo),
      queuedBytes,
      roundTripUs: connected ? this.#roundTripUs : undefined,
    };
  }

  /** Returns a handle with which discovery can call this member's `Status`. */
  statusSource(header: Header = this.#ports.header): StatusSource {
    return { role: this.role, id: this.id, status: (timeoutMs) => this.#status(header, timeoutMs) };
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.close();
  }

  #status(header: Header, timeoutMs: number): Promise<MemberStatus> {
    const request = { header: writeHeader(header) };
    switch (this.role) {
      case 'acceptor':
        return this.connection.unary(AcceptorServiceService.status, request, { timeoutMs });
      case 'proposer':
        return this.connection.unary(ProposerServiceService.status, request, { timeoutMs });
      case 'learner':
        return this.connection.unary(LearnerServiceService.status, request, { timeoutMs });
    }
  }

  get #name(): string {
    return `${this.role} ${this.id}`;
  }

  get #who(): object {
    return { [this.role]: this.id, address: this.address };
  }
}

export interface MemberStreamOptions<Message, Req, Res, Frame> extends Pick<
  PersistentStreamOptions<Message, Req, Res>,
  'method' | 'hello' | 'frame' | 'bytesOf' | 'queueBytesMax' | 'onDown'
> {
  /** Default: the member's first connection. */
  readonly connection?: Channel;
  /** Decodes a received message. If this throws, the error is logged and the message dropped. */
  readonly read: (message: Res) => Frame;
  /** Returns the sender's role and id if the frame is a welcome. A second welcome on the same stream is dropped. */
  readonly welcome: (frame: Frame) => Pick<Header, 'role' | 'id'> | undefined;
  /**
   * An extra check of a welcome that has the right role and id. Returns an error if the member must be rejected anyway.
   */
  readonly objection?: (frame: Frame) => SynodError | undefined;
  /** Extracts the heartbeat from a frame. A frame that holds only a heartbeat is not passed to `onFrame`. */
  readonly pulse?: (frame: Frame) => ReturnType<typeof pulseOf>;
  readonly onPulse?: (value: number) => void;
  /** Called when the member's welcome is accepted. `onFrame` gets the same frame next. */
  readonly onUp?: (frame: Frame) => void;
  readonly onFrame?: (frame: Frame) => void;
  /** Called last for every frame that is not dropped, including frames that arrive before the welcome. */
  readonly afterFrame?: (frame: Frame) => void;
}

export class MemberStream<Message, Req, Res, Frame> {
  readonly #member: Member;
  readonly #log: Log;
  readonly #options: MemberStreamOptions<Message, Req, Res, Frame>;
  readonly #stream: PersistentStream<Message, Req, Res>;
  #isWelcome = false;

  constructor(
    member: Member,
    { log, clock, timing = DEFAULT_TIMING }: MemberPorts,
    options: MemberStreamOptions<Message, Req, Res, Frame>,
  ) {
    this.#member = member;
    this.#log = log;
    this.#options = options;
    this.#stream = new PersistentStream<Message, Req, Res>({
      connection: member.connection,
      ...options,
      clock,
      timing,
      // An open transport is not enough: `onUp` is called only when the member's welcome arrives.
      onUp: () => undefined,
      onDown: (reason, refused) => {
        this.#onDown(reason, refused);
      },
      onMessage: (message) => {
        this.#onMessage(message);
      },
      onOverflow: (queued) => {
        log.warn({ [member.role]: member.id, queued }, 'a member reads too slowly: its stream is opened again');
      },
    });
  }

  /** Whether the stream is open and the expected member has sent its welcome. */
  get up(): boolean {
    return this.#isWelcome && this.#stream.up;
  }

  get queuedBytes(): number {
    return this.#stream.queuedBytes;
  }

  start(): void {
    this.#stream.start();
  }

  /** Sends a message. Returns false, and sends nothing, if the stream is not up or its queue is full. */
  send(message: Message): boolean {
    return this.#isWelcome && this.#stream.send(message);
  }

  /** Sends the queued messages and ends the stream. */
  close(): void {
    this.#stream.close();
  }

  #onDown(reason: SynodError, refused: boolean): void {
    if (this.#isWelcome) this.#member.recordDisconnect(reason);
    else this.#member.recordFailure(reason);
    this.#isWelcome = false;
    this.#options.onDown(reason, refused);
  }

  #onMessage(message: Res): void {
    const { read, welcome, onUp, onFrame } = this.#options;
    this.#member.recordMessage();
    let frame: Frame;
    let from: ReturnType<typeof welcome>;
    try {
      frame = read(message);
      from = welcome(frame);
    } catch (error) {
      if (error instanceof SynodError && error.reason === 'other-protocol') return this.#reject(error);
      const { role, id } = this.#member;
      this.#log.error({ [role]: id, error: messageOf(error) }, 'a message of a member cannot be read and is dropped');
      return;
    }
    const heartbeat = this.#options.pulse?.(frame);
    if (heartbeat !== undefined && heartbeat.value > 0) this.#member.recordRoundTrip(heartbeat.value / 1_000);
    if (heartbeat !== undefined) this.#options.onPulse?.(heartbeat.value);
    if (heartbeat?.isAlone === true) return;
    // R14: handling a welcome costs work for every log, so repeated welcomes are ignored.
    if (from !== undefined && this.#isWelcome) return;
    if (from !== undefined && this.#acceptsWelcome(from, frame)) {
      this.#isWelcome = true;
      this.#member.recordSuccess();
      onUp?.(frame);
    }
    if (this.#isWelcome) onFrame?.(frame);
    this.#options.afterFrame?.(frame);
  }

  /**
   * R9, R11: rejects the stream unless the welcome is from the expected member. Votes and digests are counted per
   * member, so one member that answers at two addresses must not be counted twice.
   */
  #acceptsWelcome(from: Pick<Header, 'role' | 'id'>, frame: Frame): boolean {
    const { role, id } = this.#member;
    const isMeant = from.role === role && from.id === id;
    const wrong = isMeant ? this.#options.objection?.(frame) : this.#member.wrongAddress(from);
    if (wrong !== undefined) this.#reject(wrong);
    return wrong === undefined;
  }

  #reject(why: SynodError): void {
    this.#isWelcome = false;
    this.#member.recordFailure(why);
    // Drop this stream. The member that really is at this address may allow only one stream per caller, so this stream
    // would displace our proper stream to it.
    this.#stream.startElsewhere();
  }
}
