/**
 * The clusters that this user runs on this machine. Each leaves a note with an operator's credential in a folder that only the user can
 * read, so that synodctl and the console find it from any working directory.
 */
import { lstatSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { showSecrets } from './grpc/keyring.ts';
import { removeFile } from './whole-file.ts';

export interface LocalCluster {
  readonly portBase: number;
  /** Its data folder, if npm start runs it. */
  readonly data?: string;
  /** The addresses of its members, and of its default store. Only these may be sent the credential. */
  readonly addresses: readonly string[];
  /** Those of its learners, which know the addresses of further stores. */
  readonly learners: readonly string[];
  readonly secret?: string | undefined;
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
}

/**
 * Makes this process, and this user's tools, operators of a cluster that this process runs. Returns what ends that. The cluster also runs
 * where no note can be left: a refusal then says how else to give the credential.
 */
export function announce(cluster: LocalCluster): () => void {
  const { secret, addresses, portBase } = cluster;
  const hide = showSecrets((address) => (addresses.includes(address) ? secret : undefined));
  const folder = notesFolder();
  const file = join(folder, `${String(portBase)}.${String(process.pid)}`);
  attempt(() => {
    mkdirSync(folder, { mode: 0o700, recursive: true });
    if (!isPrivate(folder)) return;
    for (const name of readdirSync(folder).filter((each) => !isAlive(each))) removeFile(join(folder, name));
    writeFileSync(`${file}.tmp`, JSON.stringify(cluster), { mode: 0o600 });
    renameSync(`${file}.tmp`, file);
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
  const folder = notesFolder();
  const names = attempt(() => (isPrivate(folder) ? readdirSync(folder) : [])) ?? [];
  return names
    .filter((name) => !name.endsWith('.tmp') && isAlive(name))
    .flatMap((name) => attempt(() => JSON.parse(readFileSync(join(folder, name), 'utf8')) as LocalCluster) ?? []);
}

function notesFolder(): string {
  return join(tmpdir(), `synod-clusters-${String(process.getuid?.() ?? 'user')}`);
}

/** Another user may have made a folder with this name. Windows has no such modes, and a temporary folder for each user. */
function isPrivate(folder: string): boolean {
  const found = lstatSync(folder);
  const uid = process.getuid?.();
  return found.isDirectory() && (uid === undefined || (found.uid === uid && (found.mode & 0o077) === 0));
}

/** A process that was killed leaves its note behind, and others may have its ports by now. */
function isAlive(name: string): boolean {
  const pid = Number(name.split('.')[1]);
  return pid > 0 && attempt(() => process.kill(pid, 0)) === true;
}

function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
