/**
 * Brings what is applied in memory to the disk: one transaction and one sync at a time. After a failure nothing may be applied or answered
 * any more, because memory is ahead of a disk whose contents are unknown (R4).
 */
import { SynodError, messageOf } from '../base/errors.ts';
import type { RowBuffer } from './buffer.ts';
import { StoreDamage } from './damage.ts';
import type { LogEntry } from './head.ts';

export interface SaverPorts {
  readonly buffer: RowBuffer;
  /** More slots of a log are durable. */
  readonly onHeld: (entry: LogEntry) => void;
  /** Called once, with the first failure. */
  readonly onFailed: (error: Error) => void;
}

export class Saver {
  readonly #ports: SaverPorts;
  /** Logs with applied slots that are not durable yet. */
  #unheld = new Set<LogEntry>();
  #running: Promise<number> | undefined;
  /** The save after the running one: everybody who asks meanwhile shares it. */
  #next: Promise<number> | undefined;
  #failed: Error | undefined;

  constructor(ports: SaverPorts) {
    this.#ports = ports;
  }

  /** Throws the first failure, if there was one. */
  assertSound(): void {
    if (this.#failed !== undefined) throw this.#failed;
  }

  get hasFailed(): boolean {
    return this.#failed !== undefined;
  }

  /** More slots of the log are applied. */
  touch(entry: LogEntry): void {
    this.#unheld.add(entry);
  }

  /** Resolves when everything that was applied before the call is durable, with the number of slots of the last transaction. */
  save(): Promise<number> {
    // The next one is to begin, although the running one may be over already: there must never be two.
    if (this.#next !== undefined) return this.#next;
    if (this.#running === undefined) return this.#start();
    this.#next = this.#running.then(() => this.#start());
    return this.#next;
  }

  /** The store cannot be used any more, and its owner is told. */
  fail(failure: Error): void {
    if (this.#failed !== undefined) return;
    this.#failed = failure;
    this.#ports.onFailed(failure);
  }

  /** Nothing is saved any more. */
  end(reason: Error): void {
    this.#failed ??= reason;
  }

  #start(): Promise<number> {
    this.#next = undefined;
    const running = this.#run().finally(() => {
      this.#running = undefined;
    });
    this.#running = running;
    return running;
  }

  async #run(): Promise<number> {
    this.assertSound();
    const { buffer, onHeld } = this.#ports;
    const marks = [...this.#unheld].map((entry) => ({ entry, next: entry.next }));
    this.#unheld.clear();
    await this.#try(buffer.commit(), 'written');
    await this.#try(buffer.flush(), 'synced');
    let slots = 0;
    for (const { entry, next } of marks) {
      if (next <= entry.held) continue;
      slots += next - entry.held;
      entry.held = next;
      onHeld(entry);
    }
    return slots;
  }

  async #try(work: Promise<void>, what: string): Promise<void> {
    try {
      await work;
    } catch (error) {
      const text = `the learner's store could not be ${what}: ${messageOf(error)}`;
      const failure = new SynodError('DATA_LOSS', text, 'unknown', error);
      // Another start does not repair damage, and the owner must know that.
      this.fail(error instanceof StoreDamage ? error : failure);
      throw failure;
    }
  }
}
