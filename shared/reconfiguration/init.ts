/**
 * The creation of a cluster, without sockets (R5). The first disks are stored in a record before any acceptor receives them, so a repeated
 * or resumed init can never bind the cluster's id to other disks.
 *
 *   ask each acceptor for its disk ─▶ store the disks ─▶ hand them to each as its roster ─▶ store that it is finished
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Disks } from '#shared/membership/introduction.ts';
import { gather } from './peer.ts';

/** The progress of init. It is stored outside the members' disks, so that it survives their loss. */
export interface InitRecord {
  readonly cluster: string;
  /** Set if the operator supplied the id of an existing cluster. Such a record never creates a cluster. */
  readonly isAdopted?: true;
  /** The first disks, by the ids of their acceptors. */
  readonly disks?: Readonly<Record<string, string>>;
  readonly isFinished?: true;
}

/** An acceptor's reply to init. */
export interface Initialised {
  readonly acceptor: number;
  readonly disk: string;
  /** The ids in the acceptor's `--acceptors` setting. */
  readonly acceptors: readonly number[];
  /** Whether the acceptor's disk has a roster, pending or complete. */
  readonly hasRoster: boolean;
  /** Whether the acceptor knows a configuration, which means that the cluster exists. */
  readonly isFormed: boolean;
}

export interface InitPorts {
  /** The ids of the first acceptors. */
  readonly acceptors: readonly number[];
  /** Asks an acceptor, and hands it the roster if one is given. */
  readonly call: (acceptor: number, roster?: Disks) => Promise<Initialised>;
  /** Makes the record durable. */
  readonly save: (record: InitRecord) => Promise<void> | void;
}

export interface InitStep {
  readonly record: InitRecord;
  /** A message for the operator about what init is waiting for. Undefined if the next step can follow at once. */
  readonly waitsFor?: string;
}

/**
 * Runs the next step of init. Call it repeatedly until the record is finished. Rejects with FAILED_PRECONDITION if
 * waiting cannot help.
 */
export async function stepInit(record: InitRecord, { acceptors, call, save }: InitPorts): Promise<InitStep> {
  if (record.isFinished === true) return { record };
  const stored = async (next: InitRecord): Promise<InitStep> => {
    await save(next);
    return { record: next };
  };
  const { answers, failures } = await gather(acceptors.map((id) => [id, call(id)]));
  const holders = answers.filter(({ hasRoster }) => hasRoster).length;
  const needed = record.isAdopted === true ? 1 : acceptors.length;
  if (holders >= needed || answers.some(({ isFormed }) => isFormed)) return stored({ ...record, isFinished: true });
  if (failures.length > 0) return { record, waitsFor: [...failures].sort().join('; ') };
  if (record.isAdopted === true) return { record, waitsFor: nothingToAdopt(record.cluster) };
  for (const answer of answers) requireFit(answer, acceptors, record);
  if (record.disks !== undefined) {
    const roster = new Map(Object.entries(record.disks).map(([id, disk]) => [Number(id), disk]));
    const handed = await gather(acceptors.map((id) => [id, call(id, roster)]));
    return { record, waitsFor: [...handed.failures].sort().join('; ') || STORING };
  }
  // Some acceptor already has a roster. Wait for the others to adopt it, instead of creating a new one.
  if (holders > 0) return { record, waitsFor: STORING };
  return stored({ ...record, disks: Object.fromEntries(answers.map(({ acceptor, disk }) => [acceptor, disk])) });
}

const STORING = 'the acceptors are storing their roster';

function nothingToAdopt(cluster: string): string {
  return (
    `all acceptors have empty disks, and an id that was given, ${cluster}, is only for data that exists. ` +
    'Start them with their data directories. For a new cluster, run init without an id and without this record'
  );
}

function requireFit({ acceptor, disk, acceptors }: Initialised, ids: readonly number[], { disks }: InitRecord): void {
  const name = `acceptor ${acceptor}`;
  const [theirs, ours] = [acceptors, ids].map((each) => [...each].sort((a, b) => a - b).join(', '));
  if (theirs !== ours)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${name} has acceptors ${theirs ?? ''} in its settings, and init has ${ours ?? ''}: both need the same --acceptors`,
    );
  if (disks !== undefined && disks[acceptor] !== disk)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${name} has disk ${disk}, and the cluster was begun with ${disks[acceptor] ?? 'no disk'} in its place. ` +
        "Put that data directory back. If it is lost, begin a new cluster: delete the record of init and all members' data",
    );
}
