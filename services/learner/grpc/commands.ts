/**
 * Commands on their way to proposers. Each log in use has a stream of its own, because a call for each command would cost several times as
 * much; a log that nobody uses has none.
 */
import type { SynodClient } from '../../../shared/client/client.ts';
import { ClientError, isStranger } from '../../../shared/client/errors.ts';
import type { ProposeStream } from '../../../shared/client/propose-stream.ts';
import { sleep } from '../../../shared/client/retry.ts';
import type { Clock } from '../../../shared/base/clock.ts';

/** What goes beyond this is sent with a call for each command, so that proposers need not keep thousands of streams. */
const STREAMS_MAX = 100;

/** A learner that is cut off waits only this long for a connection, so that its refusal comes within one attempt of a client. Milliseconds. */
const CUT_OFF_MS = 1_000;
const LOOK_MS = 100;

interface Open {
  readonly stream: ProposeStream;
  isUsed: boolean;
}

/**
 * An error of the learner's own client, for the learner's caller. The learner closes that client when it stops, and proposers refuse it if it has
 * other settings. Neither is the caller's doing; the outcome says whether it may try another learner.
 */
export function forCaller(error: unknown): unknown {
  if (error instanceof ClientError && isStranger(error))
    return new ClientError('UNAVAILABLE', `proposers refuse this learner: ${error.message}`, error.outcome, {
      cause: error,
    });
  if (!(error instanceof ClientError) || error.code !== 'CANCELLED') return error;
  return new ClientError('UNAVAILABLE', 'this learner is stopping', error.outcome, { cause: error });
}

export class Commands {
  readonly #client: SynodClient;
  readonly #isCutOff: () => boolean;
  readonly #clock: Clock;
  readonly #open = new Map<string, Open>();

  /** `isCutOff`: whether this learner has reached no proposer for a while. */
  constructor(client: SynodClient, isCutOff: () => boolean, clock: Clock) {
    this.#client = client;
    this.#isCutOff = isCutOff;
    this.#clock = clock;
  }

  /** Resolves with the slot once the command is chosen. Rejects with a ClientError that says whether the outcome is known. */
  propose(log: string, command: Uint8Array, timeoutMs: number): Promise<{ readonly slot: number }> {
    const sent = this.#isCutOff()
      ? this.#connected(timeoutMs).then((leftMs) => this.#send(log, command, leftMs))
      : this.#send(log, command, timeoutMs);
    return sent.catch((error: unknown) => {
      throw forCaller(error);
    });
  }

  /** Like `propose`, but without a stream, so that a signal can end the call. Its errors are the client's: see `forCaller`. */
  async call(
    log: string,
    command: Uint8Array,
    options: { timeoutMs: number; signal?: AbortSignal },
  ): Promise<{ readonly slot: number }> {
    const timeoutMs = this.#isCutOff() ? await this.#connected(options.timeoutMs) : options.timeoutMs;
    return this.#client.propose(log, command, { ...options, timeoutMs });
  }

  /** Waits before sending, because a command that is sent and then given up has an unknown outcome. Resolves with the time left. */
  async #connected(timeoutMs: number): Promise<number> {
    const began = this.#clock.now();
    const waitedMs = (): number => this.#clock.now() - began;
    while (this.#isCutOff()) {
      if (waitedMs() >= Math.min(timeoutMs / 2, CUT_OFF_MS))
        throw new ClientError(
          'UNAVAILABLE',
          'this learner can call no proposer: check that one runs, its --proposers, and firewalls',
          'none',
        );
      await sleep(this.#clock, LOOK_MS, undefined);
    }
    return Math.max(1, Math.round(timeoutMs - waitedMs()));
  }

  async #send(log: string, command: Uint8Array, timeoutMs: number): Promise<{ readonly slot: number }> {
    let open = this.#open.get(log);
    if (open === undefined && this.#open.size >= STREAMS_MAX) return this.#client.propose(log, command, { timeoutMs });
    if (open === undefined || open.stream.isClosed) {
      open = { stream: this.#client.proposeStream(log), isUsed: true };
      this.#open.set(log, open);
    }
    open.isUsed = true;
    return open.stream.propose(command, timeoutMs);
  }

  /** Closes the streams that nobody has used since the last call. */
  closeUnused(): void {
    for (const [log, open] of this.#open)
      if (open.isUsed || open.stream.unanswered > 0) open.isUsed = false;
      else {
        open.stream.close();
        this.#open.delete(log);
      }
  }
}
