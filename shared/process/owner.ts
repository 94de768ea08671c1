/** What `sudo synodctl` makes in a data folder must not keep the role out. */
import { lchownSync } from 'node:fs';
import type { Stats } from 'node:fs';

/** Gives a file that root has just made to the owner of another one, if that is possible. */
export function giveToOwner(file: string, { uid, gid }: Pick<Stats, 'uid' | 'gid'>): void {
  try {
    if (process.getuid?.() === 0 && uid !== 0) lchownSync(file, uid, gid);
  } catch {
    // In a container, root may lack this right.
  }
}
