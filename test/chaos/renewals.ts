/**
 * Certificates that are renewed while the cluster is hurt. Members read their files every few seconds: they must take what is new without a
 * restart, and keep what they have where a certificate and a key do not belong together.
 */
import { dirname } from 'node:path';
import { connect } from 'node:tls';
import { authorityIn, fileOf, hostsBefore, replace } from '../../shared/ops/cert/folder.ts';
import type { Pair } from '../../shared/ops/cert/authority.ts';
import { certificatesIn, textIn } from '../../shared/ops/cert/read.ts';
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

/** The folder of a cluster's certificates; undefined without TLS. */
const folderOf = ({ cluster }: Crew): string | undefined =>
  cluster.tls?.ca === undefined ? undefined : dirname(cluster.tls.ca);

/** All certificates are renewed at once, as `synodctl cert issue` does for each. None without TLS. */
export function renewals({ crew }: Ground): FaultKind[] {
  const dir = folderOf(crew);
  if (dir === undefined) return [];
  const renewal = {
    kind: 'renewal',
    text: 'all certificates are renewed',
    members: crew.members,
    begin: () => renew(dir, [...crew.members.map(certified), OPERATOR]),
    end: () => Promise.resolve(undefined),
  };
  return [{ name: 'renewal', weight: 1, draw: () => renewal }];
}

/**
 * A renewal that is cut off between its two files. A process that starts then refuses to run, so this is one of the faults of processes, of
 * which there is one at a time.
 */
export function tornPairs({ crew, signal }: Ground): FaultKind[] {
  const dir = folderOf(crew);
  if (dir === undefined) return [];
  const draw: FaultKind['draw'] = (random) => {
    const member = random.pick(crew.members);
    const kind = random.pick(['crt', 'key'] as const);
    const ms = random.below(TORN_MS_MAX);
    return {
      kind: 'torn pair',
      text: `${nameOf(member)} has a new ${kind === 'crt' ? 'certificate and its old key' : 'key and its old certificate'}`,
      members: [member],
      async begin() {
        const name = certified(member);
        const next = await pairFor(dir, name);
        const [certificate = '', key = ''] = (['crt', 'key'] as const).map((each) => textIn(fileOf(dir, name, each)));
        replace(dir, new Map([[name, kind === 'crt' ? { ...next, key } : { ...next, certificate }]]));
        await pause(ms, signal);
        return undefined;
      },
      end: () => renew(dir, [certified(member)]),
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
  const dir = folderOf(crew);
  if (dir === undefined) return;
  await renew(dir, [...crew.members.map(certified), OPERATOR]);
  const stale = async (member: Member): Promise<string[]> => {
    const wanted = certificatesIn(fileOf(dir, certified(member), 'crt'))[0].fingerprint256;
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

async function renew(dir: string, names: readonly string[]): Promise<undefined> {
  const pairs = await Promise.all(names.map(async (name) => [name, await pairFor(dir, name)] as const));
  replace(dir, new Map(pairs));
}

async function pairFor(dir: string, name: string): Promise<Pair> {
  // Loaded here, because it takes long, and most runs have no TLS.
  const { issue } = await import('../../shared/ops/cert/authority.ts');
  const { authority, cluster } = authorityIn(dir);
  return issue(authority, { cluster, name, hosts: hostsBefore(dir, name) });
}
