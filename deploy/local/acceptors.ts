/**
 * The acceptors of a local cluster after they were changed (R17). The first ones always run, also when they are removed: the flags of all
 * roles name them as where to ask. A further one runs while it has a folder, or is a member.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { LOOKED_AT } from '../../shared/client/local-ports.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { readConfigurations } from '../../shared/journal/configuration-file.ts';
import { idsOf } from '../../shared/paxos/membership/configuration.ts';
import type { Configuration } from '../../shared/paxos/membership/configuration.ts';
import { readFolder } from '../../shared/platform/disk.ts';
import { DEFAULT_PORT_BASE, memberOf } from './layout.ts';
import type { Member } from './layout.ts';
import { shellText } from '../../shared/view/text.ts';

export const NONE_ON_DISK: OnDisk = { later: undefined, ids: [] };

export interface OnDisk {
  /** The newest configuration that an acceptor has stored; undefined while that is the first. */
  readonly later: Configuration | undefined;
  /** The ids of all acceptors that have a folder or are members, ascending. */
  readonly ids: readonly number[];
}

/** Rejects if `data` cannot be listed. An acceptor says by itself what is wrong with its own folder. */
export async function acceptorsIn(data: string): Promise<OnDisk> {
  const names = await readdir(data);
  const folders = names.flatMap((name) => /^acceptor-([1-9]\d*)$/.exec(name)?.[1] ?? []).map(Number);
  const states = await Promise.all(
    folders.map((id) => readConfigurations(readFolder(join(data, `acceptor-${String(id)}`))).catch(() => undefined)),
  );
  const [later] = states.flatMap((state) => state?.history.at(-1) ?? []).sort((a, b) => b.number - a.number);
  const ids = [...new Set([...folders, ...(later === undefined ? [] : idsOf(later))])];
  return { later, ids: ids.filter((id) => id <= LOOKED_AT).sort((a, b) => a - b) };
}

/** Throws FAILED_PRECONDITION if the configuration has a member at another port than it would get: nobody would find it. */
export function checkPortBase({ later }: OnDisk, first: number, portBase: number, data: string): void {
  for (const { acceptor, address, isPinned } of later?.members ?? []) {
    const { grpc } = memberOf('acceptor', acceptor, portBase, data);
    const [host, port] = address.split(':');
    const [ownHost, ownPort] = grpc.split(':');
    if ((acceptor <= first && !isPinned) || host !== ownHost || port === ownPort) continue;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `The cluster in ${data} has acceptor ${String(acceptor)} at ${address}, not at ${grpc}. ` +
        `Start it with --port-base ${String(portBase + Number(port) - Number(ownPort))}.`,
    );
  }
}

export interface Advice {
  readonly data: string;
  readonly portBase: number;
  /** The number of acceptors that the cluster began with. */
  readonly first: number;
  /** `--replace-after`, as it is written; undefined: never. */
  readonly replaceAfter: string | undefined;
}

/** What a person is told of an acceptor that runs and is no member. */
export function spareLine({ id, data: folder = '' }: Member, isLost: boolean, advice: Advice): string {
  const { data, portBase, first, replaceAfter } = advice;
  const flags =
    (portBase === DEFAULT_PORT_BASE ? '' : ` --port-base ${String(portBase)}`) +
    (data === 'data' ? '' : ` --data ${shellText(data)}`);
  const command = (verb: string): string => `npx synodctl acceptor ${verb} ${String(id)}${flags}`;
  if (!isLost)
    return (
      `acceptor ${String(id)} runs as a spare: it is no member. To make it one: ${command('add')}` +
      (id > first
        ? `\nTo stop it instead, delete ${folder}. If it was removed, keep that folder until the change is done.`
        : '')
    );
  return (
    `acceptor ${String(id)} has lost its data: ${folder} was deleted or replaced. The others go on if they are a quorum; ` +
    'if not, see "Losing a majority" in docs/operations.md. ' +
    (replaceAfter === undefined
      ? `To copy their data to it and make it a member again: ${command('replace')}`
      : `After ${replaceAfter}, they make it a member again and copy their data to it.`)
  );
}
