/** Computes the configuration that an operator's requested change would lead to (R17), without applying it. */
import { hasReason, messageOf, SynodError } from '#shared/base/errors.ts';
import { idsOf, isSameChange, successorOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import { changeText } from '#shared/membership/differences.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import type { Contacts, Endpoint } from './contacts.ts';

export interface Newcomer {
  readonly acceptor: number;
  /** If undefined, the address is taken from the configuration or the settings. */
  readonly address?: string | undefined;
}

export interface RequestedChange {
  /** Members whose disk is replaced by the one that now answers at their address. */
  readonly replace?: readonly Newcomer[];
  readonly add?: readonly Newcomer[];
  readonly remove?: readonly number[];
  /** The new quorum system. If undefined, the current one stays. */
  readonly quorum?: string | undefined;
}

/**
 * Resolves with the successor configuration, or rejects with the reason why the change is impossible. `listed` has the
 * acceptors from the settings.
 */
export async function plan(
  present: Configuration,
  requested: RequestedChange,
  listed: readonly Endpoint[],
  contacts: Pick<Contacts, 'exchange'>,
  history: readonly Configuration[] = [present],
): Promise<Configuration> {
  const { replace = [], add = [], remove = [], quorum = present.quorum } = requested;
  checkIds(present, idsOfAll(replace), idsOfAll(add), remove);
  const before = [...listed, ...history.flatMap(({ members }) => members)];
  const endpoints = [
    ...replace.map((newcomer) => resolveEndpoint(newcomer, present.members, before)),
    ...add.map((newcomer) => resolveEndpoint(newcomer, listed, before)),
  ];
  const newcomers = await Promise.all(endpoints.map((endpoint) => memberAt(endpoint, contacts)));
  const staying = present.members.filter(({ acceptor }) => ![...remove, ...idsOfAll(replace)].includes(acceptor));
  const successor = successorOf(present, { members: [...staying, ...newcomers], quorum, change: '', by: '', atMs: 0 });
  if (!isSameChange(successor, successorOf(present, present)))
    return successorOf(present, { ...successor, change: changeText([present], successor) });
  const why =
    replace.length > 0
      ? `acceptor ${idsOfAll(replace).join(', ')} runs on the disk that the configuration has for it. To replace that disk, start the acceptor with an empty data directory first. If you have done that, either the disk is replaced already (see synodctl status), or its old process still runs, and the members are connected to it: then stop that process`
      : `configuration ${present.number} has these acceptors and this quorum system`;
  throw new SynodError('ALREADY_EXISTS', `nothing would change: ${why}`);
}

function idsOfAll(newcomers: readonly Newcomer[]): number[] {
  return newcomers.map(({ acceptor }) => acceptor);
}

function checkIds(present: Configuration, replace: number[], add: number[], remove: readonly number[]): void {
  const ids = idsOf(present);
  const members = `configuration ${present.number} has acceptors ${ids.join(', ')}`;
  const named = [...replace, ...add, ...remove];
  if (named.length > 2 * ACCEPTORS_MAX)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the change names ${named.length} acceptors, and a cluster has at most ${String(ACCEPTORS_MAX)}: ${members}`,
    );
  const twice = named.find((id, at) => named.indexOf(id) !== at);
  if (twice !== undefined) throw new SynodError('INVALID_ARGUMENT', `acceptor ${twice} is named twice`);
  const unknown = [...replace, ...remove].find((id) => !ids.includes(id));
  if (unknown !== undefined) throw new SynodError('NOT_FOUND', `acceptor ${unknown} is no member: ${members}`);
  const known = add.find((id) => ids.includes(id));
  if (known !== undefined) throw new SynodError('ALREADY_EXISTS', `acceptor ${known} is a member: ${members}`);
  const size = ids.length + add.length - remove.length;
  if (size < ACCEPTORS_MIN || size > ACCEPTORS_MAX)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the cluster would have ${size} acceptors, and it needs ${String(ACCEPTORS_MIN)} to ${String(ACCEPTORS_MAX)}: ${members}`,
    );
}

/**
 * Determines a newcomer's address. A given address is pinned, which overrides the settings of all roles, only if
 * `before` shows that those may still have a different address for this id.
 */
function resolveEndpoint(
  { acceptor, address }: Newcomer,
  known: readonly Endpoint[],
  before: readonly Endpoint[],
): Endpoint {
  const isPinned = before.some((each) => each.acceptor === acceptor && each.address !== address);
  if (address !== undefined) return { acceptor, address, isPinned };
  const endpoint = known.find((each) => each.acceptor === acceptor);
  if (endpoint !== undefined) return { acceptor, address: endpoint.address, isPinned: endpoint.isPinned };
  throw new SynodError(
    'INVALID_ARGUMENT',
    `the address of acceptor ${acceptor} is not known: give it as HOST:PORT (--address of synodctl)`,
  );
}

async function memberAt(endpoint: Endpoint, contacts: Pick<Contacts, 'exchange'>): Promise<ConfigurationMember> {
  try {
    return { ...endpoint, disk: (await contacts.exchange(endpoint)).disk };
  } catch (error) {
    if (error instanceof SynodError && error.code === 'UNIMPLEMENTED')
      throw new SynodError(
        'FAILED_PRECONDITION',
        `what answers at ${endpoint.address} is no acceptor: check the address of acceptor ${endpoint.acceptor}`,
      );
    const why = messageOf(error);
    const advice = hasReason(error, 'certificate-revoked')
      ? 'If its id is revoked, give the new acceptor another number; otherwise issue it a new certificate'
      : 'Start it first, with an empty data directory and the settings of the other acceptors. If it runs elsewhere, give that address (--address of synodctl); if it runs there, try again';
    throw new SynodError('FAILED_PRECONDITION', `acceptor ${endpoint.acceptor} does not answer (${why}). ${advice}`);
  }
}
