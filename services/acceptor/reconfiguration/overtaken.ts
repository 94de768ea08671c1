/**
 * Pauses an acceptor while a learner reports a newer configuration that the acceptor does not know (R17). Without the
 * pause, disks restored to a state before a change could choose values in parallel with the current members.
 */
import type { Refusal } from '#shared/membership/refusals.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Named } from '#shared/reconfiguration/peer.ts';

/** How long a learner's report stays valid, in milliseconds. The learner repeats it with each attempt to connect. */
const REPORT_VALID_MS = 10_000;
/**
 * A pause is logged only once it exceeds this many milliseconds. Short pauses are normal, because some learner always
 * learns of a change before some acceptor.
 */
const LOG_AFTER_MS = 2_000;

interface Claim extends Named {
  readonly learner: number;
  readonly since: number;
  readonly at: number;
  isLogged: boolean;
}

export class Overtaken {
  readonly #ports: { readonly clock: Clock; readonly log: Log };
  #claim: Claim | undefined;

  constructor(ports: { readonly clock: Clock; readonly log: Log }) {
    this.#ports = ports;
  }

  /**
   * Returns the refusal if a learner has recently reported a configuration newer than `number`; otherwise undefined.
   */
  because(number: number): Refusal | undefined {
    const claim = this.#claim;
    const holds = claim !== undefined && claim.number > number && this.#ports.clock.now() - claim.at < REPORT_VALID_MS;
    return holds ? { kind: 'overtaken', learner: claim.learner, theirs: claim.number, own: number } : undefined;
  }

  /** Whether a learner has reported this configuration, which proves that it is chosen. */
  isBy({ id }: Named): boolean {
    return this.#claim?.id === id;
  }

  /**
   * Records that a learner reported the named configuration while this acceptor is still in the older one numbered
   * `own`.
   */
  byLearner(learner: number, { id, number }: Named, own: number): void {
    const at = this.#ports.clock.now();
    const before = this.because(own) === undefined ? undefined : this.#claim;
    const { since = at, isLogged = false } = before ?? {};
    this.#claim = { learner, id, number, since, at, isLogged };
    if (isLogged || at - since < LOG_AFTER_MS) return;
    this.#claim.isLogged = true;
    this.#ports.log.error(
      { learner, number, own },
      'a learner is in a later configuration, so this acceptor does not vote',
    );
  }
}
