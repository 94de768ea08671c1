/**
 * Finds the clusters that this user runs on this machine. Each cluster leaves a note in the temporary directory: a file
 * that only the user can read, with the cluster's addresses and an operator's credential. That is how synodctl and the
 * console get the credential from any working directory.
 */
import { randomUUID } from 'node:crypto';
import { lstatSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { showSecrets } from '#shared/rpc/keyring.ts';
import { removeFile } from '#shared/process/files.ts';

/** The file name of a note, which includes the id of the process that wrote it. */
const NOTE = /^synod-cluster\.([1-9]\d*)\./;

export interface LocalCluster {
  readonly portBase: number;
  /** The cluster's data directory, if `npm start` runs it. */
  readonly data?: string;
  /** The addresses of the members and of the default store. The credential may be sent only to these. */
  readonly addresses: readonly string[];
  /** The addresses of the learners, which can be asked for the addresses of additional stores. */
  readonly learners: readonly string[];
  readonly secret?: string | undefined;
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
}

/**
 * Gives this process and the user's tools operator rights for a cluster that this process runs, by registering its
 * secret and writing a note. Returns a function that undoes both. Failing to write the note is not an error: a tool
 * that is then refused explains how else to pass the credential.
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

/** Returns this user's local clusters whose process is still running. */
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

/**
 * Lists this user's notes, and whether their process is alive. A killed process leaves its note behind, and other
 * programs may have taken its ports since.
 */
function ownNotes(): { readonly file: string; readonly isAlive: boolean }[] {
  return (attempt(() => readdirSync(tmpdir())) ?? []).flatMap((name) => {
    const [, pid] = NOTE.exec(name) ?? [];
    const file = join(tmpdir(), name);
    if (pid === undefined || attempt(() => isPrivate(file)) !== true) return [];
    return { file, isAlive: attempt(() => process.kill(Number(pid), 0)) === true };
  });
}

/**
 * Whether only this user can access the file. Other users could plant files with the name of a note. Windows has no
 * such file modes, but gives each user a separate temporary directory.
 */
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
 * Runs one of the few client calls that need operator rights. During `run`, calls to these addresses carry the secret
 * of the user's local cluster there, or else the one in SYNOD_SECRET.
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
