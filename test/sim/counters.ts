/**
 * An independent model of the counters state machine. The first learner to apply a slot advances the model; every
 * learner, also after a restart, must produce the model's result.
 */
import type { CounterCommand, CounterResult } from '#shared/machine/counters.ts';

export class CounterModel {
  readonly #values = new Map<string, number>();
  readonly #results = new Map<number, string>();
  #last = -1;

  /**
   * Checks the result that a learner got for the command in `slot`. Returns the expected result if it differs,
   * otherwise undefined.
   */
  check(slot: number, command: Uint8Array, result: Uint8Array): string | undefined {
    if (slot > this.#last) {
      this.#last = slot;
      this.#results.set(slot, JSON.stringify(this.#apply(JSON.parse(text(command)) as CounterCommand)));
    }
    const expected = this.#results.get(slot) ?? 'nothing: no learner applied it before';
    return expected === text(result) ? undefined : expected;
  }

  /** The slot of the last command, and all counters after it, by name. */
  get state(): { readonly last: number; readonly counters: readonly { name: string; value: number }[] } {
    const counters = [...this.#values].map(([name, value]) => ({ name, value }));
    return { last: this.#last, counters: counters.sort((a, b) => (a.name < b.name ? -1 : 1)) };
  }

  #apply(command: CounterCommand): CounterResult {
    if ('clear' in command) {
      const names = [...this.#values.keys()].filter((name) => name.startsWith(command.clear));
      for (const name of names) this.#values.delete(name);
      return { done: true, value: names.length };
    }
    const name = 'add' in command ? command.add : command.set;
    const before = this.#values.get(name) ?? 0;
    const after = 'add' in command ? before + command.by : command.to;
    const isRefused =
      'add' in command
        ? command.atLeast !== undefined && after < command.atLeast
        : command.from !== undefined && command.from !== before;
    if (isRefused) return { done: false, value: before };
    this.#values.set(name, after);
    return { done: true, value: after };
  }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
