/** In-memory calls and streams for unit tests and the simulator. The test acts as the client. */
import type { BidiHandler, Call, Listener, Stream } from '#shared/wire/calls.ts';
import type { Caller } from '#shared/wire/codec/header.ts';

export interface CallFacts {
  readonly caller?: Caller;
  readonly hasCertificate?: boolean;
  readonly peer?: string;
  readonly source?: string;
  readonly timeoutMs?: number;
  readonly metadata?: Readonly<Record<string, string>>;
}

export class MemoryCall implements Call {
  readonly caller: Caller | undefined;
  readonly hasCertificate: boolean;
  readonly peer: string;
  readonly source: string;
  timeoutMs: number;
  isCancelled = false;
  readonly #metadata: CallFacts['metadata'];
  readonly #onCancelled = new Set<() => void>();
  #onStopping: (() => void) | undefined;

  constructor(facts: CallFacts = {}) {
    this.caller = facts.caller;
    this.hasCertificate = facts.hasCertificate ?? false;
    this.peer = facts.peer ?? 'client:1';
    this.source = facts.source ?? this.peer;
    this.timeoutMs = facts.timeoutMs ?? Infinity;
    this.#metadata = facts.metadata;
  }

  /** The number of `onCancelled` callbacks that are registered. */
  get listeners(): number {
    return this.#onCancelled.size;
  }

  metadata(name: string): string | undefined {
    return this.#metadata?.[name];
  }

  onCancelled(callback: () => void): void {
    if (this.isCancelled) callback();
    else this.#onCancelled.add(callback);
  }

  offCancelled(callback: () => void): void {
    this.#onCancelled.delete(callback);
  }

  onStopping(callback: () => void): void {
    this.#onStopping = callback;
  }

  /** Cancels the call, as a client would. */
  cancel(): void {
    if (this.isCancelled) return;
    this.isCancelled = true;
    for (const callback of this.#onCancelled) callback();
  }

  /** Notifies the handler that the server is shutting down. */
  stop(): void {
    this.#onStopping?.();
  }
}

export interface StreamFacts<Res> extends CallFacts {
  /**
   * If false, the client consumes messages only when the test calls `read`, and one unread message fills the stream.
   * Default true.
   */
  readonly isReading?: boolean;
  /** If set, this callback gets the messages that the client consumes, and `received` stays empty. */
  readonly onReceived?: (message: Res) => void;
}

export class MemoryStream<Res, Req = never> extends MemoryCall implements Stream<Res> {
  onDrain: (() => void) | undefined;
  isReading: boolean;
  isPaused = false;
  /** `received` has the messages that the client has consumed, and `unsent` those that still wait for it. */
  readonly received: Res[] = [];
  readonly unsent: Res[] = [];
  /** How the handler has ended the stream. */
  ending: 'ended' | 'failed' | undefined;
  error: unknown;
  readonly #receive: (message: Res) => void;
  readonly #unheard: (() => void | Promise<void>)[] = [];
  /** For each piece given to `sendPiece`, the length of its whole message. */
  readonly #lengths = new Map<unknown, number>();
  readonly #pieces: Uint8Array[] = [];
  #listener: Listener<Req> | undefined;

  constructor(facts: StreamFacts<Res> = {}) {
    super(facts);
    this.isReading = facts.isReading ?? true;
    this.#receive = facts.onReceived ?? ((message) => this.received.push(message));
  }

  /** The size of the waiting messages. A message that is not a byte array counts as one byte. */
  get unsentBytes(): number {
    return this.unsent.reduce((sum, each) => sum + (each instanceof Uint8Array ? each.length : 1), 0);
  }

  send(message: Res): boolean {
    if (this.isCancelled || this.ending !== undefined) return false;
    if (this.isReading && this.unsent.length === 0) this.#take(message);
    else this.unsent.push(message);
    return this.unsent.length === 0;
  }

  /** Sends part of a message of `length` bytes. The client receives the pieces joined into one message. */
  sendPiece(piece: Uint8Array, length: number): boolean {
    this.#lengths.set(piece, length);
    return this.send(piece as Res);
  }

  end(): void {
    if (this.isCancelled) return;
    this.ending = 'ended';
    if (this.unsent.length === 0) this.cancel();
  }

  readonly fail = (error: unknown): void => {
    if (this.isCancelled) return;
    this.ending = 'failed';
    this.error = error;
    this.unsent.length = 0;
    this.cancel();
  };

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    this.#deliver();
  }

  // The methods below act as the client.

  open(handler: BidiHandler<Req, Res>): this {
    this.#attempt(() => void (this.#listener = handler(this)));
    return this;
  }

  write(message: Req): void {
    this.#unheard.push(() => this.#listener?.onMessage(message));
    this.#deliver();
  }

  /** Ends the client's side of the stream. */
  close(): void {
    this.#unheard.push(() => this.#listener?.onEnd());
    this.#deliver();
  }

  /** Consumes all waiting messages. */
  read(): void {
    if (this.unsent.length === 0) return;
    for (const message of this.unsent.splice(0)) this.#take(message);
    if (this.ending === 'ended') this.cancel();
    else this.#attempt(() => this.onDrain?.());
  }

  #take(message: Res): void {
    const length = this.#lengths.get(message);
    if (length === undefined) {
      if (this.#pieces.length > 0) throw new Error('a message came between the pieces of another');
      return this.#receive(message);
    }
    this.#lengths.delete(message);
    this.#pieces.push(message as Uint8Array);
    if (this.#pieces.reduce((sum, piece) => sum + piece.length, 0) >= length)
      this.#receive(Buffer.concat(this.#pieces.splice(0)) as Res);
  }

  #deliver(): void {
    while (!this.isPaused && this.#unheard.length > 0) this.#attempt(this.#unheard.shift());
  }

  #attempt(work: (() => void | Promise<void>) | undefined): void {
    if (this.isCancelled) return;
    try {
      const result = work?.();
      if (result instanceof Promise) result.catch(this.fail);
    } catch (error) {
      this.fail(error);
    }
  }
}
