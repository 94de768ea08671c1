/** Answers the pulses of one stream (`SessionResponse.pulse`). A pulse says nothing of the acceptor's state, so it waits for no sync. */
import type { Clock } from '../../../shared/base/clock.ts';
import { encodePulse } from '../../../shared/wire/codec/pulse.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

/** After so long without a pulse, the acceptor sends its own. Milliseconds. */
const OWN_MS = 1_500;

export class Echo {
  readonly #stream: Stream<Buffer>;
  readonly #clock: Clock;
  #cancel = (): void => undefined;

  constructor(stream: Stream<Buffer>, clock: Clock) {
    this.#stream = stream;
    this.#clock = clock;
  }

  answer(pulse: number): void {
    this.#cancel();
    this.#cancel = this.#clock.after(OWN_MS, () => {
      this.answer(0);
    });
    // R14: none is added for a peer that does not read.
    if (this.#stream.unsentBytes === 0) this.#stream.send(encodePulse(pulse));
  }

  stop(): void {
    this.#cancel();
  }
}
