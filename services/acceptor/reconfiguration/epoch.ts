/**
 * An epoch is an acceptor's state within one configuration: its own journal, state machine and roster. This keeps
 * configurations separate (R17). An acceptor has at most two: one for the newest configuration, and a closed one for
 * the previous.
 */
import type { Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import { rosterOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { RosterState } from '#shared/membership/introduction.ts';
import type { ConfigurationState } from '#shared/membership/successor.ts';
import type { Journal } from '#shared/journal/port.ts';
import type { Core, CorePorts } from '../core.ts';
import type { Endpoint } from '#shared/reconfiguration/contacts.ts';
import type { JournalSpace } from '../space.ts';
import type { TransferSource } from './transfer-source.ts';
import type { StateTransfer } from './state-transfer.ts';

/** An open journal, and the state that was replayed from it. */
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
  /** The stored configurations, as read when the process started. */
  readonly state: ConfigurationState;
  /** Opens the journal of the configuration with this number. With `mayBeNew`, creates it if it does not exist. */
  open(number: number, mayBeNew: boolean): Promise<Opened>;
  /** Deletes the journals of older configurations that `state` does not list. They must not be open. */
  sweep(state: ConfigurationState): Promise<void>;
  save(state: ConfigurationState): Promise<void>;
  saveRoster(number: number, state: RosterState): Promise<void>;
}

export interface Epoch {
  readonly number: number;
  /** The id of the epoch's configuration. */
  readonly id: string;
  /** All acceptors of the epoch's configuration. */
  readonly endpoints: readonly Endpoint[];
  readonly core: Core;
  readonly source: TransferSource;
  /** Copies the logs from the previous configuration; undefined if they were all there when the epoch was opened. */
  transfer: StateTransfer | undefined;
  /**
   * Whether the epoch's messages are delivered to proposers and learners. False once it is closed and has sent its last
   * votes.
   */
  isServing: boolean;
}

/**
 * Returns `stored` with the configuration's disks as its roster. From the second configuration on, there is no separate
 * roster (R5).
 */
export function withRoster(stored: RosterState, configuration: Configuration): RosterState {
  return { ...stored, roster: { kind: 'complete', disks: rosterOf(configuration) } };
}

/**
 * Wraps the streams so that messages are dropped once `isServing` returns false. From then on the streams belong to a
 * newer configuration.
 */
export function streamsWhile(
  isServing: () => boolean,
  { proposers, learners }: Pick<CorePorts, 'proposers' | 'learners'>,
): Pick<CorePorts, 'proposers' | 'learners'> {
  return {
    proposers: {
      reply: (token, message) => {
        if (isServing()) proposers.reply(token, message);
      },
    },
    learners: {
      reply: (token, message, position) => {
        if (isServing()) learners.reply(token, message, position);
      },
      publish: (votes, position, awaitedBy) => {
        if (isServing()) learners.publish(votes, position, awaitedBy);
      },
    },
  };
}

export function startEpoch({ core, transfer, isServing }: Epoch): void {
  core.start();
  if (!isServing) core.membership.onClosed();
  transfer?.start();
}

export function closeEpoch({ core, transfer }: Epoch): Promise<void> {
  transfer?.stop();
  return core.close();
}
