/**
 * Empty acceptors build a first roster only if nobody remembers their cluster (R17). Retired acceptors that come back with empty disks and
 * the first settings know none of the present members. The learners do, so enough of them must answer.
 */
import { SynodError } from '../../base/errors.ts';
import type { Configuration } from '../../paxos/membership/configuration.ts';
import type { Introduction } from '../../paxos/membership/introduction.ts';
import { followedByLearner, rememberedByLearner, TOO_FEW_LEARNERS_ANSWER } from '../../paxos/membership/refusals.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Contacts } from './contacts.ts';

/** The newest configuration that a learner knows; `first`: none has followed any acceptors, or none is listed; `silent`: too few answer. */
export type LearnersSay = Remembered | 'first' | 'silent';

/** Of the first configuration, a learner says only that it has followed it. */
type Remembered = (Configuration | { readonly number: 1; readonly members?: undefined }) & { readonly learner: number };

/**
 * What the listed learners say together. A learner with an empty disk knows no configuration either, so `holders` (`trim.holders`)
 * must say so: a cluster outlives the loss of fewer learner disks (R5). `isFixed`: the list names all learners, which DNS need not.
 */
export function saidTogether(told: readonly LearnersSay[], holders: number, isFixed: boolean): LearnersSay {
  const [newest] = told.filter((each) => typeof each !== 'string').sort((a, b) => b.number - a.number);
  const needed = isFixed ? Math.min(holders, told.length) : holders;
  return newest ?? (told.filter((each) => each === 'first').length >= needed ? 'first' : 'silent');
}

export interface FoundingPorts {
  readonly clock: Clock;
  /** Resolves soon, and never rejects. */
  readonly askLearners?: () => Promise<LearnersSay>;
}

/** What the learners said holds for this long. Milliseconds. */
const SAID_MS = 2_000;

/** An empty acceptor builds a roster with others that have none, and takes over a pending one that names its disk. */
function leadsToRoster(own: Introduction, { roster }: Introduction): boolean {
  if (own.roster.kind !== 'none') return false;
  return roster.kind === 'none' || (roster.kind === 'pending' && roster.disks.get(own.acceptor) === own.disk);
}

export class Founding {
  readonly #contacts: Pick<Contacts, 'ask'>;
  readonly #ports: FoundingPorts;
  readonly #bootstrap: boolean;
  #asked: Promise<void> | undefined;
  #askAt = -Infinity;
  /** It holds for this start, also when the learner is gone. */
  #remembered: Remembered | undefined;
  #isSilent = false;

  constructor(contacts: Pick<Contacts, 'ask'>, ports: FoundingPorts, bootstrap = true) {
    this.#bootstrap = bootstrap;
    this.#contacts = contacts;
    this.#ports = ports;
  }

  /**
   * Rejects what another acceptor has told, if it could lead this one to a roster that the learners do not allow. A roster needs every
   * acceptor, so one that hears an objection is enough. `isFormed`: whether this acceptor knows a configuration by now.
   */
  async check(own: Introduction, told: Introduction, isFormed: () => boolean): Promise<void> {
    if (!leadsToRoster(own, told)) return;
    if (this.#ports.clock.now() >= this.#askAt) this.#asked = this.#ask();
    await this.#asked;
    // If the cluster has formed meanwhile, that is the one which the learners name.
    if (isFormed()) return;
    const known = this.#remembered;
    if (known?.members !== undefined)
      throw new SynodError('FAILED_PRECONDITION', rememberedByLearner(known, known.learner));
    // An acceptor that neither builds a roster nor takes one over need not heed objections to one.
    if (!this.#bootstrap) return;
    if (known !== undefined) throw new SynodError('FAILED_PRECONDITION', followedByLearner(known.learner));
    if (this.#isSilent) throw new SynodError('UNAVAILABLE', TOO_FEW_LEARNERS_ANSWER);
  }

  async #ask(): Promise<void> {
    this.#askAt = Infinity;
    const said = (await this.#ports.askLearners?.()) ?? 'first';
    this.#isSilent = said === 'silent';
    // Learners often start a moment later, so after silence the next introduction asks again.
    this.#askAt = this.#ports.clock.now() + (this.#isSilent ? 0 : SAID_MS);
    if (typeof said !== 'string' && said.number >= (this.#remembered?.number ?? 0)) this.#remembered = said;
    // Only acceptors are believed. One that answers makes this one a spare.
    void this.#contacts.ask(this.#remembered?.members ?? []);
  }
}
