/**
 * Phase 2 of a campaign whose promises are too large to keep (R14). It proposes again what phase 1 found in the slots that a quorum has
 * reported, and nothing above them (R10). Once they are chosen the watermark rises, so the promises of the next campaign are smaller.
 */
import type { Ballot } from '../ballot.ts';
import type { Accepted } from '../messages.ts';
import type { Phase1 } from '../phase1.ts';
import { countVote, newFlights, recovered, transferMs, type Flight } from './flights.ts';
import { sendTo, type Context } from './types.ts';

export class CampaignPart {
  /** The slot after its last one. */
  readonly end: number;
  readonly #ctx: Context;
  readonly #log: string;
  readonly #ballot: Ballot;
  readonly #watermark: number;
  readonly #flights: readonly Flight[];
  readonly #since: number;

  /** Sends the slots from the watermark of `phase1` up to `end`. */
  constructor(ctx: Context, log: string, phase1: Phase1, end: number) {
    const { ballot, watermark } = phase1;
    this.end = end;
    this.#ctx = ctx;
    this.#log = log;
    this.#ballot = ballot;
    this.#watermark = watermark;
    this.#since = ctx.now;
    this.#flights = newFlights(ctx, ballot, watermark, recovered(ctx, log, phase1.choose(watermark, end)));
    for (const flight of this.#flights) this.#send(undefined, flight);
  }

  /** True when all of its slots are chosen. */
  onAccepted(acceptor: number, message: Accepted): boolean {
    countVote(this.#ctx, this.#flights, acceptor, message);
    return this.#flights.every(({ voters }) => this.#ctx.quorum.isPhase2(voters));
  }

  /** Sends again what lacks votes. False when its time is over. */
  onTick(): boolean {
    const { now, options, quorum } = this.#ctx;
    const slackMs = transferMs(this.#flights);
    if (now - this.#since >= 2 * options.timeoutMs + slackMs) return false;
    for (const flight of this.#flights) {
      if (now - flight.sentAt < options.resendMs + slackMs) continue;
      flight.sentAt = now;
      for (let acceptor = 0; acceptor < quorum.size; acceptor++)
        if ((flight.voters & (1 << acceptor)) === 0) this.#send(acceptor, flight);
    }
    return true;
  }

  #send(to: number | undefined, { first, batch }: Flight): void {
    sendTo(this.#ctx, to, {
      kind: 'accept',
      log: this.#log,
      ballot: this.#ballot,
      first,
      batch,
      watermark: this.#watermark,
    });
  }
}
