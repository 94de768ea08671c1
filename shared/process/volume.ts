/**
 * Checks the owner and permissions of a data directory. Anyone who can write there could undo an acceptor's promises.
 */
import { existsSync } from 'node:fs';
import type { Stats } from 'node:fs';

export interface Surroundings {
  /** The user id of this process. Undefined on systems without user ids. */
  readonly user: number | undefined;
  readonly groups: readonly number[];
  readonly isContainer: boolean;
}

export interface Directory extends Pick<Stats, 'uid' | 'gid' | 'mode'> {
  readonly isMountPoint: boolean;
}

const [SETGID, GROUP_WRITES, ALL_WRITE] = [0o2000, 0o020, 0o002];

export function surroundings(): Surroundings {
  return {
    user: process.getuid?.(),
    groups: process.getgroups?.() ?? [],
    isContainer:
      process.env['KUBERNETES_SERVICE_HOST'] !== undefined || ['/.dockerenv', '/run/.containerenv'].some(existsSync),
  };
}

/**
 * Returns why a directory is not safe for a role's data, as the rest of a sentence that starts with its path. Returns
 * undefined if it is safe.
 */
export function whyUnsafe(path: string, directory: Directory, around: Surroundings): string | undefined {
  const { uid, mode } = directory;
  const { user = uid } = around;
  if (around.isContainer && isFromPlatform(directory, user, around.groups)) return undefined;
  if ((mode & (GROUP_WRITES | ALL_WRITE)) !== 0)
    return (
      `can be written by its group or by everyone (mode ${(mode & 0o777).toString(8)}); ` +
      `run: chmod go-w ${path}, or give a new directory inside it`
    );
  return uid === user ? undefined : `belongs to user ${uid}, and this process runs as user ${user}`;
}

/**
 * Whether the loose permissions are those that container platforms give to volumes. They are safe there: a container
 * has no other users, and mounts control who can reach a volume.
 */
function isFromPlatform({ uid, gid, mode, isMountPoint }: Directory, user: number, groups: readonly number[]): boolean {
  // If this process wrote files as root, the directory's owner could not read them.
  if (user === 0 && uid !== 0) return false;
  // Kubernetes' emptyDir and many provisioners create world-writable mount points.
  if ((mode & ALL_WRITE) !== 0) return isMountPoint && (uid === 0 || uid === user);
  // Accept a directory that one of our groups can write in three cases: it is a mount point, it belongs to another user
  // (OpenShift runs an arbitrary user in root's group), or it is setgid (Kubernetes' fsGroup sets that on a volume).
  return (mode & GROUP_WRITES) !== 0 && groups.includes(gid) && (isMountPoint || uid !== user || (mode & SETGID) !== 0);
}
