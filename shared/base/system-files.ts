/**
 * Names of files that file systems, file managers and network disks create on their own. A directory that holds nothing
 * else counts as empty.
 */
const SYSTEM_NAMES: readonly string[] = [
  'lost+found',
  '.DS_Store',
  '.localized',
  '.fseventsd',
  '.Spotlight-V100',
  '.TemporaryItems',
  '.Trashes',
  '.snapshot',
  '.snapshots',
  '.zfs',
  'Thumbs.db',
  'desktop.ini',
  '$RECYCLE.BIN',
  'System Volume Information',
];
/**
 * Prefixes of such names: a user's trash, files that were deleted while open on another machine (NFS), and macOS
 * metadata files.
 */
const SYSTEM_PREFIXES = ['.Trash-', '.nfs', '._'];

/** Whether the operating system may have created a file with this name on its own. */
export function isSystemFile(name: string): boolean {
  return SYSTEM_NAMES.includes(name) || SYSTEM_PREFIXES.some((begin) => name.startsWith(begin));
}
