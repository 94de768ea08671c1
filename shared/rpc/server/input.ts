/** When the socket of a connection is read: not while what came before waits for the scheduler, and not while the client takes no answers. */
import type { Socket } from 'node:net';
import { readInto } from './socket.ts';

export interface InputPorts {
  /** Calls back now, or in a later tick. `isShort`: only a few bytes wait. */
  readonly schedule: (step: () => void, isShort: boolean) => void;
  /** Handles what is left from before, and then `chunk`, for a short time. Returns whether it is done. */
  readonly read: (chunk: Buffer) => boolean;
  /** Whether too much waits for the caller. */
  readonly isClogged: () => boolean;
  /** The caller sends no more, and everything that it sent is handled. */
  readonly onEnd: () => void;
}

const SHORT_BYTES = 4 * 1024;
const NOTHING = Buffer.alloc(0);

export class Input {
  readonly #socket: Socket;
  readonly #ports: InputPorts;
  #chunk: Buffer = NOTHING;
  /** `waiting`: something that came waits for the scheduler. */
  #state: 'idle' | 'reading' | 'waiting' = 'idle';

  constructor(socket: Socket, ports: InputPorts) {
    this.#socket = socket;
    this.#ports = ports;
    readInto(socket, this.#onBytes);
    socket.on('end', () => {
      if (this.#state === 'idle') ports.onEnd();
    });
  }

  get #isWaiting(): boolean {
    return this.#state === 'waiting';
  }

  /** Pauses the socket, or lets it go on. */
  steer(): void {
    if (this.#state === 'reading') return;
    if (this.#state === 'waiting' || this.#ports.isClogged()) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  readonly #onBytes = (bytes: Buffer): void => {
    // Node may read on although the socket is paused.
    if (this.#state === 'waiting') this.#chunk = Buffer.concat([this.#chunk, bytes]);
    else {
      this.#chunk = bytes;
      this.#state = 'waiting';
      this.#ports.schedule(this.#step, bytes.length <= SHORT_BYTES);
      if (this.#chunk === bytes) this.#chunk = Buffer.from(bytes);
    }
    // The step may have run meanwhile.
    if (this.#isWaiting) this.#socket.pause();
  };

  readonly #step = (): void => {
    const chunk = this.#chunk;
    this.#chunk = NOTHING;
    this.#state = 'reading';
    const isDone = this.#ports.read(chunk);
    this.#state = isDone ? 'idle' : 'waiting';
    // Node also tells of the end while the socket is paused.
    if (isDone && this.#socket.readableEnded) this.#ports.onEnd();
    if (isDone) this.steer();
    else this.#ports.schedule(this.#step, false);
  };

  /** Whether the caller sends no more, and nothing that it sent waits for the scheduler. */
  get hasEnded(): boolean {
    return this.#state === 'idle' && this.#socket.readableEnded;
  }
}
