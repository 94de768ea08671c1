/**
 * Certificates that are renewed while the cluster is hurt. Members read their files every few seconds: they must take what is new without a
 * restart, and keep what they have where a certificate and a key do not belong together.
 */
import { dirname, join } from 'node:path';
import { connect } from 'node:tls';
import { KeyDirectory } from '../../shared/ops/cert/key-directory.ts';
import { holderFor } from '../../shared/ops/cert/keys.ts';
import type { Keys } from '../../shared/ops/cert/keys.ts';
import { issueCertificates } from '../../shared/ops/cert/provide.ts';
import { certificatesIn } from '../../shared/ops/cert/read.ts';
import { HOST } from '../../shared/client/local-ports.ts';
import { MEMBERS_PORT } from '../../shared/rpc/tls/membership.ts';
import { ANSWER_MS_MAX, nameOf, PATIENCE_MS, pause, pemOf, within } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import type { FaultKind, Ground } from './fault.ts';

/** So long that members read some torn pairs twice, after which they say so. */
const TORN_MS_MAX = 12_000;
/** What a member logs when it takes new files without a restart. */
const TAKEN = 'new certificates are in use';

/** The operator whose files this run uses. */
const OPERATOR = 'operator/admin';
/** The name of a member's certificate. */
const certified = ({ role, id }: Member): string => `${role}/${id}`;

/** The cluster's certificates; undefined without TLS. */
const keysOf = ({ cluster }: Crew): KeyDirectory | undefined =>
  cluster.tls?.ca === undefined ? undefined : new KeyDirectory(dirname(dirname(cluster.tls.ca)));

/** All certificates are renewed at once, as `synodctl cert issue` does for each. None without TLS. */
export function renewals({ crew }: Ground): FaultKind[] {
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
 * A renewal that is cut off between its two files. A process that starts then refuses to run, so this is one of the faults of processes, of
 * which there is one at a time.
 */
export function tornPairs({ crew, signal }: Ground): FaultKind[] {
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
        // The write of the other file never happens.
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

/** How often members took new certificates without a restart. */
export function takenBy(crew: Crew): number {
  return crew.members.reduce((sum, member) => sum + crew.log(member).split(TAKEN).length - 1, 0);
}

/** Renews all certificates once more when nothing is hurt; every member must show its new one at each port, in the same process. */
export async function lastRenewal({ crew, signal, violation }: Ground): Promise<void> {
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

/** For clients, for members, and for pages. */
function portsOf({ grpc, http }: Member): number[] {
  const [clients, pages] = [grpc, http].map((address) => Number(address.slice(address.lastIndexOf(':') + 1)));
  return [clients, Number(clients) + MEMBERS_PORT, pages].map(Number);
}

/** The fingerprint of the certificate that a port shows; undefined where there is no handshake. */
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
