/**
 * A message of a few bytes can make a role go through thousands of votes, slots or proposals, and one frame can hold thousands of
 * messages. So each sender gets a limited time in a turn (R14). Its further messages in that turn are lost, although its stream
 * stays open. So limit only messages that are asked for or sent again after a timeout.
 */

/** Nothing is counted until a turn has lasted this long. From then on, each sender gets the same amount of time. Milliseconds. */
const SHARE_MS = 250;

export class TurnTime {
  #began: number | undefined;
  readonly #spent = new Map<number, number>();
  #last: { readonly sender: number; readonly at: number } | undefined;

  /** Call before each event. Returns false if it is to be dropped. `sender`: undefined for events that must not be lost, which all pass. */
  admits(sender: number | undefined, now: number): boolean {
    if (now - (this.#began ??= now) < SHARE_MS) return true;
    const last = this.#last;
    if (last !== undefined) this.#spent.set(last.sender, (this.#spent.get(last.sender) ?? 0) + now - last.at);
    this.#last = sender === undefined ? undefined : { sender, at: now };
    return sender === undefined || (this.#spent.get(sender) ?? 0) < SHARE_MS;
  }

  endTurn(): void {
    this.#began = undefined;
    this.#last = undefined;
    if (this.#spent.size > 0) this.#spent.clear();
  }
}
