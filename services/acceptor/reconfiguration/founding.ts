/** The first configuration: the settings name its acceptors, and init binds them to their disks (R5). */
import { SynodError } from '#shared/base/errors.ts';
import { firstConfiguration, type Configuration } from '#shared/membership/configuration.ts';
import type { Disks, Roster } from '#shared/membership/introduction.ts';
import { explain, type Refusal } from '#shared/membership/refusals.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import type { Own } from '#shared/reconfiguration/contacts.ts';
import type { Initialised } from '#shared/reconfiguration/init.ts';
import type { Core } from '../core.ts';

export interface FirstSettings {
  readonly id: string;
  /** The `quorum` setting, in canonical form. */
  readonly quorum: string;
  readonly addresses: ReadonlyMap<number, string>;
}

/**
 * Returns the initial history: the first configuration once all its disks have stored the roster, and an empty array
 * before that.
 */
export function foundedBy({ id, quorum, addresses }: FirstSettings, roster: Roster): Configuration[] {
  const isFounded = roster.kind === 'complete' && addresses.size >= ACCEPTORS_MIN;
  return isFounded ? [firstConfiguration(id, quorum, addresses, roster.disks)] : [];
}

/** What `initialise` needs from the acceptor. */
interface Founder extends Pick<Own, 'acceptor' | 'disk' | 'history' | 'listed'> {
  readonly refusal: Refusal | undefined;
  readonly core: Core | undefined;
  readonly firstRoster: Roster;
  requireRunning(): void;
}

/**
 * Handles init's call, and returns this acceptor's disk id and progress. If `roster` is given and the cluster has not
 * formed, an empty disk that is named in it stores it.
 */
export function initialise(own: Founder, roster?: Disks): Initialised {
  own.requireRunning();
  const { acceptor, disk, refusal } = own;
  const isFormed = own.history.length > 0;
  if (!isFormed && refusal?.kind === 'lost-disk') throw new SynodError('FAILED_PRECONDITION', explain(own, refusal));
  if (!isFormed && roster !== undefined) own.core?.membership.initialise(roster);
  const acceptors = own.listed.map((each) => each.acceptor);
  return { acceptor, disk, acceptors, hasRoster: own.firstRoster.kind !== 'none', isFormed };
}
