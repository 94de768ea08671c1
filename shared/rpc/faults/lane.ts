/**
 * One direction of one call under fault injection. Items are delivered in order.
 *
 * Once a lane has lost an item, it drops all later ones, so the receiver sees a prefix of the stream and never a gap.
 * The protocol relies on streams being ordered and lossless.
 */
import type { Clock } from '#shared/base/clock.ts';
import type { FaultTable, Peer, Direction } from './table.ts';

export interface Item {
  readonly deliver: () => void;
  /** Called if the item is dropped. */
  readonly lose?: () => void;
  /** The approximate memory that the item uses while it is delayed, in bytes. */
  readonly bytes: number;
  /** False for headers, stream ends and statuses. A random `drop` fault spares these, but a `cut` drops them too. */
  readonly isMessage: boolean;
}

export interface LanePorts {
  readonly table: FaultTable;
  readonly clock: Clock;
  readonly peer: Peer;
  readonly direction: Direction;
  /** Called when this lane drops its first item. `cut` is false if the loss was random. */
  readonly onLost: (cut: boolean) => void;
  readonly count: (what: 'dropped' | 'delayed') => void;
}

interface Held {
  readonly item: Item;
  readonly at: number;
}

/** With this many bytes delayed in a lane, `hasRoom` becomes false, which holds the sender back. */
const HELD_BYTES_MAX = 4 * 1024 * 1024;
/** The bytes that each delayed item is charged in addition to its own. */
const ITEM_BYTES = 256;

export class Lane {
  readonly #ports: LanePorts;
  readonly #held: Held[] = [];
  #heldBytes = 0;
  #lost = false;
  #cancelTimer: (() => void) | undefined;

  constructor(ports: LanePorts) {
    this.#ports = ports;
  }

  /** Whether this lane has dropped an item. If so, it drops all further ones. */
  get lost(): boolean {
    return this.#lost;
  }

  /** Whether the lane can take more delayed items. */
  get hasRoom(): boolean {
    return this.#heldBytes < HELD_BYTES_MAX;
  }

  /** Delivers, delays or drops an item, according to the active faults. */
  send(item: Item): 'delivered' | 'held' | 'lost' {
    const { table, peer, direction, clock } = this.#ports;
    if (this.#lost) return this.#lose(item, false);
    const verdict = table.judge(peer, direction);
    if (verdict.kind === 'lose' && (verdict.cut || item.isMessage)) return this.#lose(item, verdict.cut);
    const ms = verdict.kind === 'hold' ? verdict.ms : 0;
    const last = this.#held[this.#held.length - 1];
    if (ms === 0 && last === undefined) {
      item.deliver();
      return 'delivered';
    }
    // An item must not overtake an earlier one, even if its own delay is shorter.
    this.#held.push({ item, at: Math.max(clock.now() + ms, last?.at ?? 0) });
    this.#heldBytes += item.bytes + ITEM_BYTES;
    if (item.isMessage) this.#ports.count('delayed');
    this.#arm();
    return 'held';
  }

  /** Call this when the faults change. If no delay applies any more, all delayed items are released immediately. */
  review(): void {
    const { table, peer, direction } = this.#ports;
    if (this.#held.length > 0 && !table.delays(peer, direction)) this.#release(Infinity);
  }

  /** Discards the delayed items. */
  close(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#held.length = 0;
    this.#heldBytes = 0;
  }

  #arm(): void {
    const first = this.#held[0];
    if (this.#cancelTimer !== undefined || first === undefined) return;
    const { clock } = this.#ports;
    this.#cancelTimer = clock.after(Math.max(0, first.at - clock.now()), () => {
      this.#cancelTimer = undefined;
      this.#release(clock.now());
    });
  }

  /** Delivers the items that are due by `until`. If a cut began while they were delayed, they are dropped instead. */
  #release(until: number): void {
    const { table, peer, direction } = this.#ports;
    for (let first = this.#held[0]; first !== undefined && first.at <= until; first = this.#held[0]) {
      this.#held.shift();
      this.#heldBytes -= first.item.bytes + ITEM_BYTES;
      if (this.#lost || table.cuts(peer, direction)) this.#lose(first.item, true);
      else first.item.deliver();
    }
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#arm();
  }

  #lose(item: Item, cut: boolean): 'lost' {
    if (item.isMessage) this.#ports.count('dropped');
    const isFirst = !this.#lost;
    this.#lost = true;
    item.lose?.();
    if (isFirst) this.#ports.onLost(cut);
    return 'lost';
  }
}
