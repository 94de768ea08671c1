/**
 * Controls when a connection's socket is read. Reading pauses while earlier data waits for the scheduler, and while the
 * client is not reading its responses.
 */
import type { Socket } from 'node:net';
import { readInto } from './socket.ts';

export interface InputPorts {
  /** Runs `step` now or in a later tick. `isShort` is true if only a few bytes are waiting. */
  readonly schedule: (step: () => void, isShort: boolean) => void;
  /** Processes leftover data and then `chunk`, for a limited time. Returns true if all data was processed. */
  readonly read: (chunk: Buffer) => boolean;
  /** Whether too much response data is waiting for the client to read it. */
  readonly isClogged: () => boolean;
  /** Called when the client has closed its side and all its data has been processed. */
  readonly onEnd: () => void;
}

const SHORT_BYTES = 4 * 1024;
const NOTHING = Buffer.alloc(0);

export class Input {
  readonly #socket: Socket;
  readonly #ports: InputPorts;
  #chunk: Buffer = NOTHING;
  /** `waiting` means that received data is waiting for the scheduler. */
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

  /** Pauses or resumes the socket, according to the current state. */
  steer(): void {
    if (this.#state === 'reading') return;
    if (this.#state === 'waiting' || this.#ports.isClogged()) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  readonly #onBytes = (bytes: Buffer): void => {
    // Node may deliver more data even after the socket was paused.
    if (this.#state === 'waiting') this.#chunk = Buffer.concat([this.#chunk, bytes]);
    else {
      this.#chunk = bytes;
      this.#state = 'waiting';
      this.#ports.schedule(this.#step, bytes.length <= SHORT_BYTES);
      if (this.#chunk === bytes) this.#chunk = Buffer.from(bytes);
    }
    // Check the state again, because `schedule` may have run the step synchronously.
    if (this.#isWaiting) this.#socket.pause();
  };

  readonly #step = (): void => {
    const chunk = this.#chunk;
    this.#chunk = NOTHING;
    this.#state = 'reading';
    const isDone = this.#ports.read(chunk);
    this.#state = isDone ? 'idle' : 'waiting';
    // Node may emit `end` while data is still waiting. That event was ignored, so report it now.
    if (isDone && this.#socket.readableEnded) this.#ports.onEnd();
    if (isDone) this.steer();
    else this.#ports.schedule(this.#step, false);
  };

  /** Whether the client has closed its side and all its data has been processed. */
  get hasEnded(): boolean {
    return this.#state === 'idle' && this.#socket.readableEnded;
  }
}
