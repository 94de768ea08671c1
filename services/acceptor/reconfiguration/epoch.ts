/**
 * An acceptor has an epoch for each configuration that names it: a journal, a machine and a roster of their own, which is how
 * configurations are kept apart (R17). It has two at most: that of the newest configuration, and the one before, which is closed.
 */
import type { Acceptor } from '../../../shared/paxos/acceptor/acceptor.ts';
import { rosterOf } from '../../../shared/membership/configuration.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import type { RosterState } from '../../../shared/membership/introduction.ts';
import type { ConfigurationState } from '../../../shared/membership/successor.ts';
import type { Journal } from '../../../shared/journal/port.ts';
import type { Core, CorePorts } from '../core.ts';
import type { Endpoint } from '../../../shared/reconfiguration/contacts.ts';
import type { JournalSpace } from '../space.ts';
import type { TransferSource } from './transfer-source.ts';
import type { StateTransfer } from './state-transfer.ts';

/** What a journal contained. */
export interface Opened {
  readonly journal: Journal;
  readonly machine: Acceptor;
  readonly space: JournalSpace;
  readonly roster: RosterState;
}

/** An acceptor's data directory. */
export interface DataDirectory {
  /** The id of the disk. */
  readonly disk: string;
  /** As it was at the start. */
  readonly state: ConfigurationState;
  /** Opens the journal of the configuration with this number. `mayBeNew`: makes it if there is none. */
  open(number: number, mayBeNew: boolean): Promise<Opened>;
  /** Deletes the journals below `newest` that the state does not list. They must not be open. */
  sweep(state: ConfigurationState): Promise<void>;
  save(state: ConfigurationState): Promise<void>;
  saveRoster(number: number, state: RosterState): Promise<void>;
}

export interface Epoch {
  readonly number: number;
  /** The id of its configuration. */
  readonly id: string;
  /** All acceptors of that configuration. */
  readonly endpoints: readonly Endpoint[];
  readonly core: Core;
  readonly source: TransferSource;
  /** Undefined if it was complete when it started. */
  transfer: StateTransfer | undefined;
  /** What it says reaches proposers and learners. */
  isHeard: boolean;
}

/** From the second configuration on, the configuration is the roster (R5). */
export function withRoster(stored: RosterState, configuration: Configuration): RosterState {
  return { ...stored, roster: { kind: 'complete', disks: rosterOf(configuration) } };
}

/** The streams of proposers and learners, for as long as `isHeard` holds. After that, they are of another configuration. */
export function streamsWhile(
  isHeard: () => boolean,
  { proposers, learners }: Pick<CorePorts, 'proposers' | 'learners'>,
): Pick<CorePorts, 'proposers' | 'learners'> {
  return {
    proposers: {
      reply: (token, message) => {
        if (isHeard()) proposers.reply(token, message);
      },
    },
    learners: {
      reply: (token, message, position) => {
        if (isHeard()) learners.reply(token, message, position);
      },
      publish: (votes, position, awaitedBy) => {
        if (isHeard()) learners.publish(votes, position, awaitedBy);
      },
    },
  };
}

export function startEpoch({ core, transfer, isHeard }: Epoch): void {
  core.start();
  if (!isHeard) core.membership.onClosed();
  transfer?.start();
}

export function closeEpoch({ core, transfer }: Epoch): Promise<void> {
  transfer?.stop();
  return core.close();
}
