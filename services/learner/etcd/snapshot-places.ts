import { untakenOf } from '../grpc/streaming.ts';

/** Of a store at one learner (R14). Each snapshot puts all leases, users and roles into its stream at once. */
export const SNAPSHOTS_MAX = 8;

/** The streams that get a snapshot. One caller has at most half of the places, and gives some up for callers that have fewer. */
export class SnapshotPlaces {
  /** The oldest first. */
  readonly #callers = new Map<object, string>();

  get taken(): number {
    return this.#callers.size;
  }

  /** Whether the stream has got a place, perhaps that of another one. */
  take(stream: object, caller: string): boolean {
    const own = this.#takenBy(caller);
    if (own >= SNAPSHOTS_MAX / 2) return false;
    if (this.#callers.size >= SNAPSHOTS_MAX && !this.#makeRoom(own)) return false;
    this.#callers.set(stream, caller);
    return true;
  }

  giveBack(stream: object): void {
    this.#callers.delete(stream);
  }

  #takenBy(caller: string): number {
    return [...this.#callers.values()].filter((each) => each === caller).length;
  }

  /**
   * Ends a snapshot that waits for its caller: one that is overdue, or else the newest of a caller that would still have as many as the
   * newcomer. The first rule alone would not help against callers that open theirs again in time.
   */
  #makeRoom(own: number): boolean {
    const waiting = [...this.#callers].filter(([stream]) => untakenOf(stream) !== undefined);
    const [loser] =
      waiting.find(([stream]) => untakenOf(stream)?.isOverdue()) ??
      waiting.findLast(([, caller]) => this.#takenBy(caller) > own + 1) ??
      [];
    if (loser === undefined) return false;
    this.giveBack(loser);
    untakenOf(loser)?.giveUp(
      'snapshots.max',
      `another snapshot needs its place: snapshots.max is ${String(SNAPSHOTS_MAX)}. Ask again, one at a time, and read faster`,
    );
    return true;
  }
}
