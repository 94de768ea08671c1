/**
 * An acceptor has a journal and a roster for each configuration (R17). They share one directory, and the files of one
 * configuration (a "part") have a common prefix:
 *
 *   0000000000.seg  roster                                    the first configuration
 *   configuration-2.0000000000.seg  configuration-2.roster    the second
 */
import type { ConfigurationState } from '#shared/membership/successor.ts';
import type { Disk } from '#shared/base/disk.ts';
import { isTemporary, segmentNumber } from './segment.ts';
import { dumpJournal } from './verify.ts';

/** Returns the file name prefix of a configuration. */
export function prefixOf(number: number): string {
  return number === 1 ? '' : `configuration-${number}.`;
}

/** Returns a view of the disk with one configuration's files, without their prefix. */
export function partOf(disk: Disk, number: number): Disk {
  if (number === 1) return disk;
  const prefix = prefixOf(number);
  return {
    list: async () => (await disk.list()).flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : [])),
    open: (name, mode) => disk.open(prefix + name, mode),
    rename: (from, to) => disk.rename(prefix + from, prefix + to),
    remove: (name) => disk.remove(prefix + name),
    syncDirectory: () => disk.syncDirectory(),
  };
}

/** The number of the configuration that a segment belongs to; undefined for any other file. */
export function journalOf(name: string): number | undefined {
  const [, number = '1', rest = name] = /^configuration-(\d+)\.(.*)$/.exec(name) ?? [];
  return segmentNumber(rest) === undefined ? undefined : Number(number);
}

/** Returns the numbers of the configurations that have a segment in the directory, ascending. */
export async function journalsOn(disk: Disk): Promise<number[]> {
  return [...new Set((await disk.list()).flatMap((name) => journalOf(name) ?? []))].sort((a, b) => a - b);
}

/** Whether this configuration's journal is no longer needed, and can be deleted without being read. */
export function isObsolete({ history, journals }: ConfigurationState, number: number): boolean {
  return number < (history.at(-1)?.number ?? 0) && !journals.some((journal) => journal.number === number);
}

/**
 * Whether this journal is damaged but safe to recreate, because it was only prepared for a reconfiguration and never
 * used. An acceptor lists a journal in `configurations` before it writes to it. In case that file is an old copy, a
 * roster, a second segment or any readable entry also counts as evidence of use.
 */
export async function isDamagedUnusedJournal(
  disk: Disk,
  { journals }: ConfigurationState,
  number: number,
): Promise<boolean> {
  if (number === 1 || journals.some((journal) => journal.number === number)) return false;
  const part = partOf(disk, number);
  if ((await part.list()).some(showsUse)) return false;
  let entries = 0;
  const { verdict } = await dumpJournal(part, ({ kind }) => {
    if (kind === 'entry') entries++;
  });
  return entries === 0 && verdict.kind === 'refused' && !['foreign', 'newer-format'].includes(verdict.damage);
}

/** Whether this file proves that a journal was used. An unused one has no roster, and only segment 0. */
function showsUse(name: string): boolean {
  return name === 'roster' || (segmentNumber(name) ?? 0) > 0;
}

/** Adds the configuration's prefix to the segment names in an error message, so that they match the files on disk. */
export function withFileNames(text: string, number: number): string {
  return text.replaceAll(/(?<![\w.])\d{10}\.seg\b/g, (name) => prefixOf(number) + name);
}

/** Deletes the preallocated temporary files that a crash left, in all configurations. No journal may be open. */
export async function removeBlanks(disk: Disk): Promise<void> {
  for (const name of await disk.list())
    if (isTemporary(name.replace(/^configuration-\d+\./, ''))) await disk.remove(name);
  await disk.syncDirectory();
}

/**
 * Deletes the files of a configuration. Segments go last, so that after a crash `journalsOn` still finds the remains.
 */
export async function removePart(disk: Disk, number: number): Promise<void> {
  const part = partOf(disk, number);
  const names = await part.list();
  const others = names.filter((name) => isTemporary(name) || name === 'roster' || name === 'roster.new');
  for (const name of [...others, ...names.filter((each) => segmentNumber(each) !== undefined)]) await part.remove(name);
  await part.syncDirectory();
}
