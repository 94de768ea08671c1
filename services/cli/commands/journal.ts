/**
 * `synodctl journal verify|dump DIR` reads an acceptor's journal from its data directory, without changing anything.
 */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { REPLACE_DISK } from '#shared/membership/refusals.ts';
import {
  checkDiskIdentity,
  dumpJournal,
  hasChanged,
  isObsolete,
  isDamagedUnusedJournal,
  journalsOn,
  lostConfigurationsError,
  lostJournalError,
  lostIdentityError,
  partOf,
  readConfigurations,
  readRoster,
  readDiskIdentity,
  refusalError,
  requireUnrefused,
  sameIdentity,
  verifyJournal,
  withFileNames,
} from '#shared/journal/index.ts';
import type { DumpItem, JournalIdentity, JournalReport, DiskIdentity, Verdict } from '#shared/journal/index.ts';
import { provesTakingPart } from '#shared/paxos/acceptor/inheritance.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import { readDirectoryDisk } from '#shared/process/disk.ts';
import type { ConfigurationState } from '#shared/membership/successor.ts';
import type { Disk } from '#shared/base/disk.ts';
import { decodeRecord } from '#shared/wire/codec/record.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Io } from '../io.ts';
import { table } from '#shared/ops/table.ts';
import { bytesText, showLine, showName } from '#shared/ops/text.ts';
import { command, group } from '../declare.ts';
import { syntax, JSON_FLAG } from '../flags.ts';
import type { Output } from '../output.ts';

const STILL_WRITING = 'the acceptor keeps writing; later records were not read';

export const journalCommands = group('journal', "Inspect an acceptor's journal files.", [
  command({
    name: 'verify',
    summary: "Read every record in an acceptor's data directory, and report whether the acceptor would start.",
    examples: ['synodctl journal verify data/acceptor-1'],
    takes: syntax(JSON_FLAG).argument('<dir>'),
    run: ([directory], _flags, output) => verify(directory, output),
  }),
  command({
    name: 'dump',
    summary: 'Print every record, oldest first.',
    examples: ['synodctl journal dump data/acceptor-1 --json'],
    takes: syntax(JSON_FLAG).argument('<dir>'),
    run: ([directory], _flags, output) => dump(directory, output),
  }),
]);

export async function verify(directory: string, output: Output): Promise<number> {
  const disk = open(directory);
  return eachJournal(disk, directory, output, (number) => verifyOne(disk, number, directory, output));
}

/**
 * Calls `run` for each journal in the directory, and resolves to the worst exit code. R17: an acceptor has one journal
 * for each configuration that it still needs, and a spare has none.
 */
async function eachJournal(
  disk: Disk,
  directory: string,
  { io, print }: Output,
  run: (number: number) => Promise<number>,
): Promise<number> {
  // Ignore a damaged file of configurations here; `damageBeside` reports it.
  const state = await readConfigurations(disk).catch(() => undefined);
  const all = await withoutReserved(disk, state, io);
  // Skip obsolete journals: a crash during a reconfiguration can leave one partly deleted.
  const found = all.filter((number) => state === undefined || !isObsolete(state, number));
  for (const number of all.filter((each) => !found.includes(each)))
    io.err(`the journal of configuration ${number} is no longer needed, and a start deletes it unread`);
  const newest = state?.history.at(-1)?.number;
  const needed = newest === undefined ? [] : (state?.journals ?? []).map(({ number }) => number);
  const lost = needed.find((number) => !found.includes(number));
  if (lost !== undefined) {
    io.err(`synodctl: ${directory}: the journal of configuration ${lost} is missing. ${REPLACE_DISK}`);
    return EXIT.damaged;
  }
  if (found.length === 0 && all.length > 0) return EXIT.ok;
  if (found.length === 0 && newest !== undefined)
    throw new SynodError(
      'NOT_FOUND',
      `${directory} belongs to a spare, which knows configuration ${newest} and has no journal`,
    );
  const diskIdentity = found.length === 0 ? await readDiskIdentity(disk) : undefined;
  if (diskIdentity?.role === 'acceptor' && diskIdentity.begun) {
    io.err(`synodctl: ${directory}: ${lostJournalError().message}`);
    return EXIT.damaged;
  }
  let code: number = EXIT.ok;
  let left = found.length;
  for (const number of found.length === 0 ? [1] : found) {
    if (found.length > 1 || number > 1) print([], () => `the journal of configuration ${number}`);
    try {
      const own = await run(number);
      code = Math.max(code, own);
      if (own === EXIT.damaged && (await startsWithout(disk, state, number)))
        io.err(
          `but the acceptor has no record of using that journal, and starts without it. Unless its file "configurations" was put back from a copy, keep the disk, and move only the files configuration-${number}.* away`,
        );
    } catch (error) {
      // A running acceptor creates one journal and deletes another during a reconfiguration, so a missing journal is an
      // error only if no other is left.
      if (--left <= 0 || !(error instanceof SynodError) || error.code !== 'NOT_FOUND') throw error;
      io.err(`the journal of configuration ${number} was deleted meanwhile, or has not begun`);
    }
  }
  return code;
}

/**
 * Whether the acceptor would start in spite of this damaged journal: it would not read it, and the other files that it
 * needs are intact.
 */
async function startsWithout(disk: Disk, state: ConfigurationState | undefined, number: number): Promise<boolean> {
  if (number === 1 || state === undefined || state.journals.some((each) => each.number === number)) return false;
  return (await damageBeside(disk, state.journals.at(-1)?.number ?? 1, undefined)) === undefined;
}

/**
 * Lists the journals in the directory, except a damaged one that was prepared for a reconfiguration and never used. The
 * acceptor does not read that one when it starts.
 */
async function withoutReserved(disk: Disk, state: ConfigurationState | undefined, io: Io): Promise<number[]> {
  const all = await journalsOn(disk);
  const last = all.at(-1);
  if (state === undefined || last === undefined || isObsolete(state, last)) return all;
  if (!(await isDamagedUnusedJournal(disk, state, last))) return all;
  io.err(
    `the journal of configuration ${last} is damaged, but was only made ready for a change; the next change makes it anew`,
  );
  return all.slice(0, -1);
}

async function verifyOne(disk: Disk, configuration: number, directory: string, { io, print }: Output): Promise<number> {
  const read = withNamesInDirectory(await verifyJournal(partOf(disk, configuration)), configuration);
  // If the journal is too damaged to name its owner, take the owner from the disk's identity file.
  const report = read.identity === undefined ? { ...read, identity: await identityOnDisk(disk) } : read;
  if (report.verdict.kind === 'new') await refuseEmpty(disk, directory);
  const damage = report.verdict.kind === 'refused' ? undefined : await damageBeside(disk, configuration, read.identity);
  print({ folder: directory, configuration, ...report, damage }, () =>
    reportLines(directory, report, damage !== undefined),
  );
  if (damage === undefined) return exitOf(report.verdict, configuration, directory, io);
  io.err(`synodctl: ${directory}: ${damage}`);
  return EXIT.damaged;
}

function withNamesInDirectory(report: JournalReport, configuration: number): JournalReport {
  const { verdict, segments } = report;
  const named = (name: string): string => withFileNames(name, configuration);
  return {
    ...report,
    verdict: 'file' in verdict ? { ...verdict, file: named(verdict.file) } : verdict,
    segments: segments.map((each) => ({ ...each, name: named(each.name) })),
  };
}

/**
 * Checks the files other than the journal. Returns the reason for which the acceptor would refuse to start, or
 * undefined.
 */
async function damageBeside(
  disk: Disk,
  configuration: number,
  owner: JournalReport['identity'],
): Promise<string | undefined> {
  const diskIdentity = await readDiskIdentity(disk);
  if (diskIdentity === undefined) return lostIdentityError().message;
  if (owner !== undefined && !sameIdentity(owner, identityOf(diskIdentity)))
    return `identity.json names acceptor ${diskIdentity.id} of cluster ${diskIdentity.cluster}, disk ${diskIdentity.disk}, and the segments belong to another journal. Files of two data directories were mixed: put back those of one`;
  try {
    await checkDiskIdentity(disk);
    await requireUnrefused(disk);
    const { start } = await readRoster(disk, configuration);
    const state = await readConfigurations(disk);
    // Read the roster again after scanning the journal: a running acceptor may have written its first roster in the
    // meantime.
    if (start === 0 && !isObsolete(state, configuration))
      await readRoster(disk, configuration, await tookPart(partOf(disk, configuration)));
    return hasChanged(diskIdentity) && state.history.length === 0 ? lostConfigurationsError().message : undefined;
  } catch (error) {
    if (error instanceof SynodError && ['DATA_LOSS', 'FAILED_PRECONDITION'].includes(error.code)) return error.message;
    throw error;
  }
}

async function tookPart(part: Disk): Promise<boolean> {
  let isProven = false;
  await dumpJournal(part, (item) => {
    isProven ||= (item.kind === 'head' || item.kind === 'entry') && provesTakingPart(decodeRecord(item.bytes));
  });
  return isProven;
}

export async function dump(directory: string, output: Output): Promise<number> {
  const { io, print } = output;
  const disk = open(directory);
  return eachJournal(disk, directory, output, async (configuration) => {
    const report = await dumpJournal(partOf(disk, configuration), (item) => {
      print({ configuration, ...jsonItem(item) }, () => showLine(itemLine(item)));
    });
    if (report.verdict.kind === 'new') await refuseEmpty(disk, directory);
    if (report.isBeingWritten === true) io.err(STILL_WRITING);
    return exitOf(report.verdict, configuration, directory, io);
  });
}

function open(directory: string): Disk {
  if (!existsSync(directory) || !statSync(directory).isDirectory())
    throw new UsageError(
      `${directory} is not a directory: give the data directory of an acceptor, such as data/acceptor-1`,
    );
  const inner = join(directory, 'journal');
  return readDirectoryDisk(existsSync(join(inner, 'identity.json')) ? inner : directory);
}

async function identityOnDisk(disk: Disk): Promise<JournalReport['identity']> {
  const diskIdentity = await readDiskIdentity(disk);
  return diskIdentity === undefined ? undefined : identityOf(diskIdentity);
}

function identityOf({ cluster, id, disk }: DiskIdentity): JournalIdentity {
  return { cluster, acceptor: id, disk };
}

async function refuseEmpty(disk: Disk, directory: string): Promise<never> {
  const diskIdentity = await readDiskIdentity(disk);
  throw new SynodError(
    'NOT_FOUND',
    diskIdentity === undefined
      ? `${directory} holds no journal: give the data directory of an acceptor, such as data/acceptor-1`
      : `${directory} belongs to an acceptor whose journal has not begun`,
  );
}

function exitOf(verdict: Verdict, configuration: number, directory: string, io: Io): number {
  if (verdict.kind !== 'refused') return EXIT.ok;
  io.err(`synodctl: ${directory}: ${withFileNames(refusalError(verdict).message, configuration)}`);
  return EXIT.damaged;
}

function reportLines(directory: string, report: JournalReport, isDamagedBeside: boolean): string[] {
  const { identity, verdict, segments, records, entries, first, newest } = report;
  const owner =
    identity === undefined
      ? 'unknown owner'
      : `acceptor ${identity.acceptor} of cluster ${identity.cluster}, disk ${identity.disk}`;
  const rows = segments.map((each) => [
    each.name,
    String(each.first),
    bytesText(each.used),
    bytesText(each.bytes),
    each.hasHead ? 'yes' : 'no',
  ]);
  return [
    `${directory}: ${owner}`,
    `${records} records with ${entries} entries, positions ${first} to ${newest}`,
    ...(rows.length === 0 ? [] : table(['segment', 'first', 'used', 'size', 'head'], rows)),
    ...(report.isBeingWritten === true ? [STILL_WRITING] : []),
    `verdict: ${isDamagedBeside ? 'refused (a file beside the journal)' : verdictText(verdict)}`,
  ];
}

function verdictText(verdict: Verdict): string {
  const { kind, ...where } = verdict;
  const details = Object.entries(where).map(([name, value]) => `${name} ${value}`);
  return details.length === 0 ? kind : `${kind} (${details.join(', ')})`;
}

function itemLine(item: DumpItem): string {
  const place = `${String(item.segment).padStart(4)} ${String(item.offset).padStart(10)}`;
  switch (item.kind) {
    case 'segment':
      return `${place}  segment from position ${item.first}: ${item.text}`;
    case 'mark':
      return `${place}  mark: synced ${item.synced}, oldest ${item.oldest}`;
    case 'head':
      return `${place}  head: ${recordText(decodeRecord(item.bytes))}`;
    case 'entry':
      return `${place}  ${String(item.position).padStart(8)}: ${recordText(decodeRecord(item.bytes))}`;
  }
}

function recordText(record: AcceptorRecord): string {
  const { kind, ...rest } = plain(record);
  return `${kind} ${Object.entries(rest)
    .map(([name, value]) => `${name}=${typeof value === 'string' ? showName(value) : JSON.stringify(value ?? null)}`)
    .join(' ')}`;
}

function jsonItem(item: DumpItem): object {
  if (item.kind !== 'head' && item.kind !== 'entry') return item;
  const { bytes, ...place } = item;
  return { ...place, record: plain(decodeRecord(bytes)) };
}

/** Converts a record for printing: values are replaced by their sizes, and ballots by their text. */
function plain(record: AcceptorRecord): { kind: string } & Record<string, unknown> {
  const fields = Object.entries(record).map(([name, value]: [string, unknown]) => [name, plainField(value)]);
  return Object.fromEntries(fields) as { kind: string } & Record<string, unknown>;
}

function plainField(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if ('incarnation' in value && 'round' in value) return formatBallot(value as Parameters<typeof formatBallot>[0]);
  if ('bytes' in value && 'count' in value) {
    const { bytes, count } = value as { bytes: Uint8Array; count: number };
    return { count, bytes: bytes.length };
  }
  if (value instanceof Uint8Array) return { bytes: value.length };
  if (value instanceof Map) return Object.fromEntries([...value].map(([key, each]) => [String(key), plainField(each)]));
  return Array.isArray(value) ? value.map(plainField) : value;
}
