/** Who may own and write a data directory. Whoever can write there can undo promises. */
import { existsSync } from 'node:fs';
import type { Stats } from 'node:fs';

export interface Surroundings {
  /** Undefined where the system has no such ids. */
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

/** Why a role does not keep its data there, as the rest of a sentence about `path`; undefined if it does. */
export function whyUnsafe(path: string, directory: Directory, around: Surroundings): string | undefined {
  const { uid, mode } = directory;
  const { user = uid } = around;
  if (around.isContainer && isFromPlatform(directory, user, around.groups)) return undefined;
  if ((mode & (GROUP_WRITES | ALL_WRITE)) !== 0)
    return (
      `can be written by its group or by everyone (mode ${(mode & 0o777).toString(8)}); ` +
      `run: chmod go-w ${path}, or give a new folder inside it`
    );
  return uid === user ? undefined : `belongs to user ${uid}, and this process runs as user ${user}`;
}

/** In a container there are no other users, and what is mounted where decides who reaches a volume. */
function isFromPlatform({ uid, gid, mode, isMountPoint }: Directory, user: number, groups: readonly number[]): boolean {
  // Files of root would keep the owner out.
  if (user === 0 && uid !== 0) return false;
  // As emptyDir and many provisioners make it.
  if ((mode & ALL_WRITE) !== 0) return isMountPoint && (uid === 0 || uid === user);
  // Kubernetes' fsGroup makes all directories of a volume setgid; OpenShift gives any user the group of root.
  return (mode & GROUP_WRITES) !== 0 && groups.includes(gid) && (isMountPoint || uid !== user || (mode & SETGID) !== 0);
}
