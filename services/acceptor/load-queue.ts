/**
 * Limits how many old votes are read at a time (R14). Senders take turns. A load leaves the queue when its sender has given up: otherwise
 * the queue fills with requests that were repeated since, and those that somebody waits for are late as well.
 */
import { FairQueue } from '../../shared/base/fair-queue.ts';
import type { AcceptorEffect } from '../../shared/paxos/acceptor/acceptor.ts';
import type { VoteRange } from '../../shared/paxos/messages.ts';
import type { Load } from './loads.ts';

type Asked = Extract<AcceptorEffect, { kind: 'load' }>;

const READS_MAX = 8;
/** One read takes no further load once its loads have so many bytes. */
const READ_BYTES = 4 * 1024 * 1024;
/** Nor once it has so many: each load looks at all votes of its log that the read finds. */
const READ_LOADS = 1_024;
/**
 * Nor once it goes to so many places of the journal; a piece spans about 1 MiB at most. A read that has begun is not given up: its loads
 * would all be asked for again, and a slow disk might never finish one. So it must be short.
 */
const READ_PLACES = 256;
/** How long a load waits for its read. Proposers and learners ask again soon, an heir only when its call has ended. Milliseconds. */
const WAIT_MS = { usual: 2_000, handOver: 10_000 };

export interface LoadQueuePorts {
  readonly now: () => number;
  /** As that of the journal: positions with the same result are one place. */
  readonly fetchedWith: (position: number) => number;
  /** The votes that each load asks for, by its id. */
  readonly read: (loads: readonly Load[]) => Promise<Map<number, VoteRange[]>>;
  /** Without votes: the load was given up. */
  readonly onLoaded: (id: number, votes: VoteRange[] | undefined) => void;
  readonly onFatal: (error: unknown) => void;
}

export class LoadQueue {
  readonly #ports: LoadQueuePorts;
  readonly #waiting = new FairQueue<{ readonly load: Asked; readonly until: number }>();
  #reads = 0;

  constructor(ports: LoadQueuePorts) {
    this.#ports = ports;
  }

  push(load: Asked): void {
    const ms = load.sender === 'hand-over' ? WAIT_MS.handOver : WAIT_MS.usual;
    this.#waiting.push(load.sender, { load, until: this.#ports.now() + ms });
  }

  /** Gives up what has waited too long, and begins the reads that have room. Call it at the end of each turn. */
  goOn(): void {
    if (this.#waiting.length === 0) return;
    const now = this.#ports.now();
    for (const { load } of this.#waiting.drain(({ until }) => until <= now)) this.#ports.onLoaded(load.id, undefined);
    while (this.#reads < READS_MAX && this.#waiting.peek() !== undefined) this.#read(this.#next());
  }

  #next(): Load[] {
    const loads: Load[] = [];
    const places = new Set<number>();
    for (let bytes = 0; bytes < READ_BYTES && loads.length < READ_LOADS && places.size < READ_PLACES;) {
      const load = this.#waiting.shift()?.load;
      if (load === undefined) break;
      loads.push(load);
      bytes += load.bytes;
      // An heir needs all logs (R17). Shorter reads would only go through the same places more often.
      if (load.sender !== 'hand-over') for (const { first } of load.pieces) places.add(this.#ports.fetchedWith(first));
    }
    return loads;
  }

  /** What it brings begins a turn, at whose end the next read begins. */
  #read(loads: readonly Load[]): void {
    this.#reads++;
    this.#ports.read(loads).then((found) => {
      this.#reads--;
      for (const [id, votes] of found) this.#ports.onLoaded(id, votes);
    }, this.#ports.onFatal);
  }
}
