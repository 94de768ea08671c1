/** Answers the pulses of one stream (`SessionResponse.pulse`). A pulse says nothing of the acceptor's state, so it waits for no sync. */
import type { Clock } from '../../../shared/base/clock.ts';
import { encodePulse } from '../../../shared/wire/codec/pulse.ts';

/** After so long without a pulse, the acceptor sends its own. Milliseconds. */
const OWN_MS = 1_500;

interface Writable {
  write(frame: Buffer, done: () => void): unknown;
}

export class Echo {
  readonly #stream: Writable;
  readonly #clock: Clock;
  #isWriting = false;
  #cancel = (): void => undefined;

  constructor(stream: Writable, clock: Clock) {
    this.#stream = stream;
    this.#clock = clock;
  }

  answer(pulse: number): void {
    this.#cancel();
    this.#cancel = this.#clock.after(OWN_MS, () => {
      this.answer(0);
    });
    // R14: at most one waits for a peer that does not read.
    if (this.#isWriting) return;
    this.#isWriting = true;
    this.#stream.write(encodePulse(pulse), () => {
      this.#isWriting = false;
    });
  }

  stop(): void {
    this.#cancel();
  }
}
