/**
 * Names that operating systems create in folders on their own: file systems, file managers, network disks. A folder that holds nothing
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
/** The trash of a user, and files that were removed while a process on another machine had them open (NFS). */
const SYSTEM_PREFIXES = ['.Trash-', '.nfs', '._'];

/** True for a name that says nothing about what a folder is used for. */
export function isSystemFile(name: string): boolean {
  return SYSTEM_NAMES.includes(name) || SYSTEM_PREFIXES.some((begin) => name.startsWith(begin));
}
