/** When the socket of a connection is read: not while what came before waits for the scheduler, and not while the client takes no answers. */
import type { Socket } from 'node:net';

export interface InputPorts {
  /** Calls back now, or in a later tick. */
  readonly schedule: (step: () => void) => void;
  /** Handles what is left from before, and then `chunk`, until this moment of `performance.now()`. Returns whether it is done. */
  readonly read: (chunk: Buffer, until: number) => boolean;
  /** Whether too much waits for the caller. */
  readonly isClogged: () => boolean;
  /** The caller sends no more, and everything that it sent is handled. */
  readonly onEnd: () => void;
}

/** A call may come in 14 bytes, and one read may bring thousands. Other work may go first after so long. */
const STEP_MS = 1;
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
    socket.on('data', (chunk: Buffer) => {
      this.#chunk = chunk;
      this.#state = 'waiting';
      ports.schedule(this.#step);
      this.steer();
    });
    socket.on('end', () => {
      if (this.#state === 'idle') ports.onEnd();
    });
  }

  /** Pauses the socket, or lets it go on. */
  steer(): void {
    if (this.#state === 'reading') return;
    if (this.#state === 'waiting' || this.#ports.isClogged()) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  readonly #step = (): void => {
    const chunk = this.#chunk;
    this.#chunk = NOTHING;
    this.#state = 'reading';
    const isDone = this.#ports.read(chunk, performance.now() + STEP_MS);
    this.#state = isDone ? 'idle' : 'waiting';
    // Node also tells of the end while the socket is paused.
    if (isDone && this.#socket.readableEnded) this.#ports.onEnd();
    if (isDone) this.steer();
    else this.#ports.schedule(this.#step);
  };

  /** Whether the caller sends no more, and nothing that it sent waits for the scheduler. */
  get hasEnded(): boolean {
    return this.#state === 'idle' && this.#socket.readableEnded;
  }
}
