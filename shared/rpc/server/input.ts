/** When the socket of a connection is read: not while what came before waits for its turn, and not while the caller takes no answers. */
import type { Socket } from 'node:net';
import type { Work } from './turns.ts';

export interface InputPorts {
  readonly inTurn: (work: Work) => void;
  /** Handles what is left from before, and then `chunk`, as `Work` does. */
  readonly read: (chunk: Buffer, until: number) => boolean;
  /** Whether too much waits for the caller. */
  readonly isClogged: () => boolean;
  /** The caller sends no more, and everything that it sent is handled. */
  readonly onEnd: () => void;
}

const NOTHING = Buffer.alloc(0);

export class Input {
  readonly #socket: Socket;
  readonly #ports: InputPorts;
  #chunk: Buffer = NOTHING;
  /** `waiting`: something that came waits for its turn. */
  #state: 'idle' | 'reading' | 'waiting' = 'idle';

  constructor(socket: Socket, ports: InputPorts) {
    this.#socket = socket;
    this.#ports = ports;
    socket.on('data', (chunk: Buffer) => {
      this.#chunk = chunk;
      this.#state = 'waiting';
      ports.inTurn(this.#work);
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

  readonly #work: Work = (until) => {
    const chunk = this.#chunk;
    this.#chunk = NOTHING;
    this.#state = 'reading';
    const isDone = this.#ports.read(chunk, until);
    this.#state = isDone ? 'idle' : 'waiting';
    // Node also tells of the end while the socket is paused.
    if (isDone && this.#socket.readableEnded) this.#ports.onEnd();
    this.steer();
    return isDone;
  };

  /** Whether the caller sends no more, and nothing that it sent waits for its turn. */
  get hasEnded(): boolean {
    return this.#state === 'idle' && this.#socket.readableEnded;
  }
}
