/**
 * The clusters that this user runs on this machine. Each leaves a note with an operator's credential in the temporary
 * folder, which only the user can read, so that synodctl and the console find it from any working directory.
 */
import { randomUUID } from 'node:crypto';
import { lstatSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { showSecrets } from '../rpc/keyring.ts';
import { removeFile } from '../process/files.ts';

/** The name of a note has the pid of its process. */
const NOTE = /^synod-cluster\.([1-9]\d*)\./;

export interface LocalCluster {
  readonly portBase: number;
  /** Its data directory, if npm start runs it. */
  readonly data?: string;
  /** The addresses of its members, and of its default store. Only these may be sent the credential. */
  readonly addresses: readonly string[];
  /** Those of its learners, which know the addresses of further stores. */
  readonly learners: readonly string[];
  readonly secret?: string | undefined;
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
}

/**
 * Makes this process, and this user's tools, operators of a cluster that this process runs. Returns what ends that. The
 * cluster also runs where no note can be left: a refusal then says how else to give the credential.
 */
export function announce(cluster: LocalCluster): () => void {
  const { secret, addresses } = cluster;
  const hide = showSecrets((address) => (addresses.includes(address) ? secret : undefined));
  const file = join(tmpdir(), `synod-cluster.${process.pid}.${randomUUID()}`);
  attempt(() => {
    writeFileSync(file, JSON.stringify(cluster), { mode: 0o600, flag: 'wx' });
    for (const note of ownNotes()) if (!note.isAlive) removeFile(note.file);
  });
  return () => {
    hide();
    attempt(() => {
      removeFile(file);
    });
  };
}

/** Those whose process still runs. */
export function localClusters(): LocalCluster[] {
  return ownNotes().flatMap(
    ({ file, isAlive }) =>
      attempt(() => (isAlive ? (JSON.parse(readFileSync(file, 'utf8')) as LocalCluster) : [])) ?? [],
  );
}

/** Returns the cluster that owns any of these addresses. */
export function findClusterAt(
  addresses: readonly string[],
  clusters: readonly LocalCluster[],
): LocalCluster | undefined {
  return clusters.find((cluster) => addresses.some((address) => cluster.addresses.includes(address)));
}

/** A process that was killed leaves its note behind, and others may have its ports by now. */
function ownNotes(): { readonly file: string; readonly isAlive: boolean }[] {
  return (attempt(() => readdirSync(tmpdir())) ?? []).flatMap((name) => {
    const [, pid] = NOTE.exec(name) ?? [];
    const file = join(tmpdir(), name);
    if (pid === undefined || attempt(() => isPrivate(file)) !== true) return [];
    return { file, isAlive: attempt(() => process.kill(Number(pid), 0)) === true };
  });
}

/** Other users may leave files with such names. Windows has no such modes, and a temporary folder for each user. */
function isPrivate(file: string): boolean {
  const found = lstatSync(file);
  const uid = process.getuid?.();
  return found.isFile() && (uid === undefined || (found.uid === uid && (found.mode & 0o077) === 0));
}

function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}

/**
 * For the few calls of programs that are for operators. While `run` lasts, calls to these addresses show the secret of
 * this user's local cluster, or else that of SYNOD_SECRET.
 */
export async function asOperator<T>(addresses: readonly string[], run: () => Promise<T>): Promise<T> {
  const own = findClusterAt(addresses, localClusters());
  const [to, secret] = own === undefined ? [addresses, process.env['SYNOD_SECRET']] : [own.addresses, own.secret];
  const hide = showSecrets((address) => (to.includes(address) && secret !== '' ? secret : undefined));
  try {
    return await run();
  } finally {
    hide();
  }
}
