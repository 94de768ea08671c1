/**
 * Certificate renewals during a chaos run. Members reread their TLS files every few seconds. They must adopt new
 * certificates without a restart, and keep the old ones while the certificate and key do not match (a "torn pair").
 */
import { dirname, join } from 'node:path';
import { connect } from 'node:tls';
import { KeyDirectory } from '#shared/ops/cert/key-directory.ts';
import { holderFor } from '#shared/ops/cert/keys.ts';
import type { Keys } from '#shared/ops/cert/keys.ts';
import { issueCertificates } from '#shared/ops/cert/provide.ts';
import { certificatesIn } from '#shared/ops/cert/read.ts';
import { HOST } from '#shared/client/local-ports.ts';
import { MEMBERS_PORT } from '#shared/rpc/tls/membership.ts';
import { ANSWER_MS_MAX, nameOf, PATIENCE_MS, pause, pemOf, within } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import type { FaultKind, FaultContext } from './fault.ts';

/**
 * Maximum duration of a torn pair: long enough that a member sometimes reads it twice, which makes it log the problem.
 */
const TORN_MS_MAX = 12_000;
/** The message that a member logs when it adopts new certificates without a restart. */
const TAKEN = 'new certificates are in use';

/** The name of the operator certificate that this run's clients use. */
const OPERATOR = 'operator/admin';
/** The name of a member's certificate. */
const certified = ({ role, id }: Member): string => `${role}/${id}`;

/** The cluster's certificates; undefined without TLS. */
const keysOf = ({ cluster }: Crew): KeyDirectory | undefined =>
  cluster.tls?.ca === undefined ? undefined : new KeyDirectory(dirname(dirname(cluster.tls.ca)));

/**
 * Returns the fault that renews all certificates at once, like `synodctl cert issue`. Returns no faults without TLS.
 */
export function renewals({ crew }: FaultContext): FaultKind[] {
  const keys = keysOf(crew);
  if (keys === undefined) return [];
  const renewal = {
    kind: 'renewal',
    text: 'all certificates are renewed',
    members: crew.members,
    begin: () => renew(crew, keys, [...crew.members.map(certified), OPERATOR]),
    end: () => Promise.resolve(undefined),
  };
  return [{ name: 'renewal', weight: 1, draw: () => renewal }];
}

/**
 * Returns the fault in which a renewal writes only one of its two files. A member cannot start in that state, so this
 * runs in the same sequence as the process faults and never overlaps them.
 */
export function tornPairs({ crew, signal }: FaultContext): FaultKind[] {
  const keys = keysOf(crew);
  if (keys === undefined) return [];
  const draw: FaultKind['draw'] = (random) => {
    const member = random.pick(crew.members);
    const kind = random.pick(['crt', 'key'] as const);
    const ms = random.below(TORN_MS_MAX);
    return {
      kind: 'torn pair',
      text: `${nameOf(member)} has a new ${kind === 'crt' ? 'certificate and its old key' : 'key and its old certificate'}`,
      members: [member],
      async begin() {
        // Wrap the key directory so that only one of the two files is written.
        const torn: Keys = {
          where: (name) => keys.where(name),
          names: () => keys.names(),
          read: (name) => keys.read(name),
          append: (text) => keys.append(text),
          write: (name, files) => keys.write(name, { [`tls.${kind}`]: files[`tls.${kind}`]! }),
        };
        await renew(crew, torn, [certified(member)]);
        await pause(ms, signal);
        return undefined;
      },
      end: () => renew(crew, keys, [certified(member)]),
    };
  };
  return [{ name: 'torn pair', weight: 2, draw }];
}

/** Counts how often members adopted new certificates without a restart. */
export function takenBy(crew: Crew): number {
  return crew.members.reduce((sum, member) => sum + crew.log(member).split(TAKEN).length - 1, 0);
}

/**
 * Renews all certificates once more after the faults, and checks that every member presents its new one on each port
 * without a restart.
 */
export async function lastRenewal({ crew, signal, violation }: FaultContext): Promise<void> {
  const keys = keysOf(crew);
  if (keys === undefined) return;
  await renew(crew, keys, [...crew.members.map(certified), OPERATOR]);
  const stale = async (member: Member): Promise<string[]> => {
    const wanted = certificatesIn(join(keys.where(holderFor(certified(member)).name), 'tls.crt'))[0].fingerprint256;
    const ports = await Promise.all(portsOf(member).map(async (at) => ({ at, shown: await shownAt(crew, at) })));
    return ports.flatMap(({ at, shown }) => (shown === wanted ? [] : [`${nameOf(member)} at port ${at}`]));
  };
  let left: string[] = [];
  const isTaken = async (): Promise<true | undefined> =>
    (left = (await Promise.all(crew.members.map(stale))).flat()).length === 0 ? true : undefined;
  if ((await within(PATIENCE_MS, signal, isTaken)) === undefined && !signal.aborted)
    violation(`${PATIENCE_MS / 1_000} s after the last renewal, new certificates are not shown by ${left.join(', ')}`);
}

/** Returns a member's ports for clients, for other members, and for HTTP. */
function portsOf({ grpc, http }: Member): number[] {
  const [clients, pages] = [grpc, http].map((address) => Number(address.slice(address.lastIndexOf(':') + 1)));
  return [clients, Number(clients) + MEMBERS_PORT, pages].map(Number);
}

/** Returns the fingerprint of the certificate that a port presents, or undefined if the handshake fails. */
function shownAt({ cluster }: Crew, port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const protocols = { ALPNProtocols: ['h2', 'http/1.1'] };
    const socket = connect({ host: HOST, port, timeout: ANSWER_MS_MAX, ...protocols, ...pemOf(cluster.tls) });
    socket.on('secureConnect', () => {
      resolve(socket.getPeerX509Certificate()?.fingerprint256);
      socket.destroy();
    });
    socket.on('timeout', () => socket.destroy());
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(undefined));
  });
}

async function renew({ cluster }: Crew, keys: Keys, ids: readonly string[]): Promise<undefined> {
  const holders = ids.map((id) => holderFor(id, id === OPERATOR ? [] : [HOST, 'localhost']));
  await issueCertificates(keys, { cluster: cluster.id, holders });
}
