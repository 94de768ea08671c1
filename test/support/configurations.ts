/** Helpers for unit tests of reconfiguration: configurations, and the hand-over of votes from one to the next. */
import { fromClosed, wholeRecord } from '#shared/paxos/acceptor/inheritance.ts';
import { firstConfiguration, successorOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import type { AcceptorRecord, Promised } from '#shared/paxos/messages.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { AcceptorRig, LOG } from './paxos.ts';
import { addressOf } from './reconfiguring-cluster.ts';

export function diskOf(n: number): string {
  return n.toString(16).padStart(32, '0');
}

export function memberOf(acceptor: number, disk = acceptor): ConfigurationMember {
  return { acceptor, disk: diskOf(disk), address: addressOf(acceptor), isPinned: false };
}

export function firstOf(ids = [1, 2, 3], quorum = 'majority'): Configuration {
  const by = (of: (id: number) => string): Map<number, string> => new Map(ids.map((id) => [id, of(id)]));
  return firstConfiguration('1'.repeat(16), quorum, by(addressOf), by(diskOf));
}

export function nextOf(present: Configuration, ids: number[]): Configuration {
  const members = ids.map((id) => memberOf(id));
  return successorOf(present, { members, quorum: 'majority', by: 'a test', change: 'others', atMs: 5 });
}

/** Closes the acceptor's configuration, and returns the page of votes that it hands over to a successor. */
export function closedPage(rig: AcceptorRig): Promised {
  rig.step({ kind: 'close' });
  rig.step({ kind: 'hand-over', from: 'heir', log: LOG, slot: 0 });
  return rig.reply as Promised;
}

/** Closes the acceptors at the positions `at`, and returns the records that a successor inherits from them. */
export function leftBy(rigs: readonly AcceptorRig[], at: number[], quorum: QuorumSystem): readonly AcceptorRecord[] {
  return fromClosed(new Map(at.map((position) => [position, closedPage(rigs[position]!)])), quorum, 0, 1_000).records;
}

/** A member of the next configuration that has inherited these records. */
export function heirOf(records: readonly AcceptorRecord[]): AcceptorRig {
  const rig = new AcceptorRig();
  rig.step({ kind: 'inherit', from: 'heir', records: [...records, wholeRecord(LOG)], learners: [] });
  return rig;
}
