/**
 * Another member of the cluster, as this process sees it: its address, connections to it, when it last answered, and why it does not.
 *
 * A stream to a member begins with a hello, and the member answers with a welcome that names it. If another member answers, the
 * address is wrong, and its messages count for nothing.
 */
import { SynodError, messageOf } from '../base/errors.ts';
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log.ts';
import { writeHeader, writeRole } from '../wire/codec/header.ts';
import type { Header } from '../wire/codec/header.ts';
import { encodePulse } from '../wire/codec/pulse.ts';
import type { pulseOf } from '../wire/codec/pulse.ts';
import { AcceptorServiceService } from '../wire/gen/synod/v1/acceptor_service.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '../wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../wire/gen/synod/v1/proposer_service.ts';
import type { Asked, Said } from './discovery/arrival.ts';
import type { Faults } from '../rpc/faults/faults.ts';
import { errorReader } from '../rpc/call-error.ts';
import { Channel } from '../rpc/link/channel.ts';
import type { ChannelTuning } from '../rpc/tuning.ts';
import type { Membership, MemberRole } from '../rpc/membership.ts';
import { PersistentStream } from '../rpc/link/persistent-stream.ts';
import type { PersistentStreamOptions } from '../rpc/link/persistent-stream.ts';
import { DEFAULT_TIMING } from '../base/timing.ts';
import type { Timing } from '../base/timing.ts';

export type { MemberRole } from '../rpc/membership.ts';

export interface MemberPorts {
  /** This process. */
  readonly header: Header;
  readonly log: Log;
  readonly clock: Clock;
  readonly timing?: Timing;
  readonly faults: Faults;
  readonly membership: Membership;
}

/** What a process of another role or cluster answers. */
const OF_OTHERS = new Set(['FAILED_PRECONDITION', 'PERMISSION_DENIED', 'UNAUTHENTICATED', 'UNIMPLEMENTED']);

export class Member {
  readonly role: MemberRole;
  readonly id: number;
  readonly address: string;
  readonly connection: Channel;
  readonly #ports: MemberPorts;
  readonly #tuning: ChannelTuning;
  readonly #connections: Channel[] = [];
  #heardAt: number | undefined;
  #roundTripUs: number | undefined;
  #trouble: string | undefined = 'not connected yet';
  /** The failure that the log names; undefined while it names none. */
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

  /** Makes another connection, for messages that must not wait behind those of the first. It ends with the member. */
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

  /** A stream that is opened again whenever it breaks. It begins with `start`. */
  stream<Message, Req, Res, Frame>(
    options: MemberStreamOptions<Message, Req, Res, Frame>,
  ): MemberStream<Message, Req, Res, Frame> {
    return new MemberStream(this, this.#ports, options);
  }

  /** Milliseconds since its last message; undefined before the first. */
  get heardMsAgo(): number | undefined {
    return this.#heardAt === undefined ? undefined : Math.max(0, this.#ports.clock.now() - this.#heardAt);
  }

  /** It has sent nothing for so long, not even an answer to a heartbeat. */
  isUnreachableFor(ms: number): boolean {
    return (this.heardMsAgo ?? 0) >= ms;
  }

  /** Why it cannot be used; undefined if nothing is wrong. */
  get trouble(): string | undefined {
    return this.#trouble;
  }

  /** To be called for each message from the member. */
  heard(): void {
    this.#heardAt = this.#ports.clock.now();
  }

  /** A frame that an acceptor sends back. */
  pulse(): Buffer {
    return encodePulse(Math.max(1, Math.round(this.#ports.clock.now() * 1_000)));
  }

  /** What was sent at this time has been answered. */
  answered(sentAt: number): void {
    this.#roundTripUs = Math.max(0, Math.round((this.#ports.clock.now() - sentAt) * 1_000));
  }

  /** The member answered as it should. */
  works(): void {
    this.#trouble = undefined;
    if (this.#logged === undefined) return;
    this.#logged = undefined;
    this.#ports.log.info(this.#who, `connected to ${this.#name}`);
  }

  /** A stream ended that had worked. Most are opened again at once, so the log hears of it only if that fails. */
  lost({ message }: SynodError): void {
    this.#roundTripUs = undefined;
    this.#trouble = message;
  }

  /** The member cannot be used. The log gets each kind of failure once; a refusal points to a wrong setting. */
  fails({ code, message }: SynodError): void {
    this.#trouble = message;
    if (this.#logged === code || this.#isClosed) return;
    this.#logged = code;
    const level = code === 'FAILED_PRECONDITION' || code === 'PERMISSION_DENIED' ? 'error' : 'warn';
    this.#ports.log[level]({ ...this.#who, error: message }, `not connected to ${this.#name}`);
  }

  /**
   * A single call failed. The name is looked up again if the connection is stuck; and now and then if it stands and the call was
   * refused, because somebody else may have the address that the member had.
   */
  lookAgain(error: unknown): void {
    const now = this.#ports.clock.now();
    const { callMs } = this.#ports.timing ?? DEFAULT_TIMING;
    if (error instanceof SynodError && OF_OTHERS.has(error.code) && now - this.#renewedAt >= callMs) {
      this.#renewedAt = now;
      this.connection.renew();
    } else this.connection.renewIfStuck();
  }

  /** The error for a call at this member's address that another member answered. */
  wrongAddress(from: Pick<Header, 'role' | 'id'>): SynodError {
    return new SynodError(
      'FAILED_PRECONDITION',
      `${from.role} ${from.id} answers at ${this.address}, the address given for ${this.#name} (${this.role === 'acceptor' ? 'by --acceptors, or for a change' : `--${this.role}s`})`,
    );
  }

  /** The row of `Status.links`. */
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

  /** The member's own `Status`, for `Arrival`. */
  asked(header: Header = this.#ports.header): Asked {
    return { role: this.role, id: this.id, status: (timeoutMs) => this.#status(header, timeoutMs) };
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.close();
  }

  #status(header: Header, timeoutMs: number): Promise<Said> {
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
  /** Decodes a message. One that cannot be decoded is logged and dropped. */
  readonly read: (message: Res) => Frame;
  /** The member that a welcome names. A frame with a second welcome is dropped. */
  readonly welcome: (frame: Frame) => Pick<Header, 'role' | 'id'> | undefined;
  /** Why the member that sent this welcome must not count, although its role and id are right. */
  readonly objection?: (frame: Frame) => SynodError | undefined;
  /** The heartbeat of a frame. A frame that holds nothing else goes no further. */
  readonly pulse?: (frame: Frame) => ReturnType<typeof pulseOf>;
  readonly onPulse?: (value: number) => void;
  /** The member sent its welcome. `onFrame` gets the same frame next. */
  readonly onUp?: (frame: Frame) => void;
  readonly onFrame?: (frame: Frame) => void;
  /** Gets every frame last that is not dropped, also one that comes before a welcome. */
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
      // The stream can be used once the member has sent its welcome.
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

  /** The right member answers on this stream. */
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

  /** Sends what waits, and ends the stream. */
  close(): void {
    this.#stream.close();
  }

  #onDown(reason: SynodError, refused: boolean): void {
    if (this.#isWelcome) this.#member.lost(reason);
    else this.#member.fails(reason);
    this.#isWelcome = false;
    this.#options.onDown(reason, refused);
  }

  #onMessage(message: Res): void {
    const { read, welcome, onUp, onFrame } = this.#options;
    this.#member.heard();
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
    if (heartbeat !== undefined && heartbeat.value > 0) this.#member.answered(heartbeat.value / 1_000);
    if (heartbeat !== undefined) this.#options.onPulse?.(heartbeat.value);
    if (heartbeat?.isAlone === true) return;
    // R14: a welcome costs work for every log, so only the first counts.
    if (from !== undefined && this.#isWelcome) return;
    if (from !== undefined && this.#isRight(from, frame)) {
      this.#isWelcome = true;
      this.#member.works();
      onUp?.(frame);
    }
    if (this.#isWelcome) onFrame?.(frame);
    this.#options.afterFrame?.(frame);
  }

  /** R9, R11: votes and digests count by member, so one member must not count as two. */
  #isRight(from: Pick<Header, 'role' | 'id'>, frame: Frame): boolean {
    const { role, id } = this.#member;
    const isMeant = from.role === role && from.id === id;
    const wrong = isMeant ? this.#options.objection?.(frame) : this.#member.wrongAddress(from);
    if (wrong !== undefined) this.#reject(wrong);
    return wrong === undefined;
  }

  #reject(why: SynodError): void {
    this.#isWelcome = false;
    this.#member.fails(why);
    // The member at this address may keep one stream per caller: this one would end the stream that is meant for it.
    this.#stream.startElsewhere();
  }
}
