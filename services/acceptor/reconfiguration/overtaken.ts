/**
 * An acceptor pauses when others know a configuration that it cannot reach (R17). Disks that went back to before a change could
 * otherwise choose values beside the present members.
 */
import type { Refusal } from '../../../shared/membership/refusals.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { Named } from '../../../shared/reconfiguration/peer.ts';

/** What a learner said holds for this long. It says it again with each try to connect. Milliseconds. */
const SAID_MS = 10_000;
/** In every change, some learner hears of it a moment before some acceptor. Only a longer pause is logged. Milliseconds. */
const USUAL_MS = 2_000;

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

  /** Why an acceptor that is in the configuration with this number pauses; undefined if it does not. */
  because(number: number): Refusal | undefined {
    const claim = this.#claim;
    const holds = claim !== undefined && claim.number > number && this.#ports.clock.now() - claim.at < SAID_MS;
    return holds ? { kind: 'overtaken', learner: claim.learner, theirs: claim.number, own: number } : undefined;
  }

  /** Whether a learner has said that it is in this configuration, which is therefore chosen. */
  isBy({ id }: Named): boolean {
    return this.#claim?.id === id;
  }

  /** A learner of this cluster is in the named configuration, and this acceptor in the earlier one with the number `own`. */
  byLearner(learner: number, { id, number }: Named, own: number): void {
    const at = this.#ports.clock.now();
    const before = this.because(own) === undefined ? undefined : this.#claim;
    const { since = at, isLogged = false } = before ?? {};
    this.#claim = { learner, id, number, since, at, isLogged };
    if (isLogged || at - since < USUAL_MS) return;
    this.#claim.isLogged = true;
    this.#ports.log.error(
      { learner, number, own },
      'a learner is in a later configuration, so this acceptor does not vote',
    );
  }
}
