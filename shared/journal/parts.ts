/**
 * An acceptor has a journal and a roster for each configuration (R17). All are in one folder:
 *
 *   0000000000.seg  roster                                    the first configuration
 *   configuration-2.0000000000.seg  configuration-2.roster    the second
 */
import type { ConfigurationState } from '../membership/successor.ts';
import type { Disk } from '../base/disk.ts';
import { isTemporary, segmentNumber } from './segment.ts';
import { dumpJournal } from './verify.ts';

/** What the names of a configuration's files begin with. */
export function prefixOf(number: number): string {
  return number === 1 ? '' : `configuration-${number}.`;
}

/** The files of one configuration, as if they had a folder of their own. */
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

/** The numbers of the configurations with a segment in the folder, ascending. */
export async function journalsOn(disk: Disk): Promise<number[]> {
  return [...new Set((await disk.list()).flatMap((name) => journalOf(name) ?? []))].sort((a, b) => a - b);
}

/** Whether the journal of this configuration is no longer needed, and is deleted unread. */
export function isObsolete({ history, journals }: ConfigurationState, number: number): boolean {
  return number < (history.at(-1)?.number ?? 0) && !journals.some((journal) => journal.number === number);
}

/**
 * Whether this journal is damaged, and was only made ready for a change, so that nobody has relied on it. An acceptor
 * lists a journal before it writes to it. In case the list is an old copy, a roster, a second segment or an entry that
 * can still be read keeps it, too.
 */
export async function isSpoiledReserve(disk: Disk, { journals }: ConfigurationState, number: number): Promise<boolean> {
  if (number === 1 || journals.some((journal) => journal.number === number)) return false;
  const part = partOf(disk, number);
  if ((await part.list()).some(showsUse)) return false;
  let entries = 0;
  const { verdict } = await dumpJournal(part, ({ kind }) => {
    if (kind === 'entry') entries++;
  });
  return entries === 0 && verdict.kind === 'refused' && !['foreign', 'newer-format'].includes(verdict.damage);
}

/** A journal that is only reserved has no file with this name. */
function showsUse(name: string): boolean {
  return name === 'roster' || (segmentNumber(name) ?? 0) > 0;
}

/** A text about one configuration's journal, with the names that its segments have in the folder. */
export function withFileNames(text: string, number: number): string {
  return text.replaceAll(/(?<![\w.])\d{10}\.seg\b/g, (name) => prefixOf(number) + name);
}

/** Frees the space of the blank segments that a crash has left, in all configurations. No journal may be open. */
export async function removeBlanks(disk: Disk): Promise<void> {
  for (const name of await disk.list())
    if (isTemporary(name.replace(/^configuration-\d+\./, ''))) await disk.remove(name);
  await disk.syncDirectory();
}

/** Deletes the files of a configuration. Its segments go last, so that `journalsOn` finds what a crash has left. */
export async function removePart(disk: Disk, number: number): Promise<void> {
  const part = partOf(disk, number);
  const names = await part.list();
  const others = names.filter((name) => isTemporary(name) || name === 'roster' || name === 'roster.new');
  for (const name of [...others, ...names.filter((each) => segmentNumber(each) !== undefined)]) await part.remove(name);
  await part.syncDirectory();
}
