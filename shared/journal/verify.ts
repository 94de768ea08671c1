/**
 * Reads a journal for `synodctl journal verify` and `dump`. It is read-only, and works while a running acceptor writes,
 * rotates and trims.
 */
import { decodeText } from '#shared/base/text.ts';
import type { Disk } from '#shared/base/disk.ts';
import { diskErrorCode } from '#shared/base/disk.ts';
import { eachEntry } from './record.ts';
import type { Found } from './scan.ts';
import { closeAll, scanJournal, tailVerdict } from './scan.ts';
import type { JournalIdentity } from './segment.ts';
import type { Refusal, Verdict } from './verdict.ts';

export interface JournalReport {
  /** The verdict that a start would reach. `new` means that the directory contains no journal. */
  readonly verdict: Verdict;
  readonly identity: JournalIdentity | undefined;
  readonly segments: readonly SegmentReport[];
  readonly records: number;
  readonly entries: number;
  /** The first and the newest position; −1 if there is none. */
  readonly first: number;
  readonly newest: number;
  /**
   * Set if a running acceptor appended during the scan. The report then covers the records up to `newest`, and says
   * nothing about the tail.
   */
  readonly isBeingWritten?: true;
}

export interface SegmentReport {
  readonly name: string;
  readonly bytes: number;
  readonly used: number;
  readonly first: number;
  /** False for a segment that continues the previous one after a crash. */
  readonly hasHead: boolean;
}

/** One line of a dump. The bytes are views: copy what you keep. */
export type DumpItem =
  | {
      readonly kind: 'segment';
      readonly segment: number;
      readonly offset: number;
      readonly first: number;
      readonly text: string;
    }
  | { readonly kind: 'head'; readonly segment: number; readonly offset: number; readonly bytes: Uint8Array }
  | {
      readonly kind: 'entry';
      readonly segment: number;
      readonly offset: number;
      readonly position: number;
      readonly bytes: Uint8Array;
    }
  | {
      readonly kind: 'mark';
      readonly segment: number;
      readonly offset: number;
      readonly synced: number;
      readonly oldest: number;
    };

/** Maximum number of rescans when a running acceptor writes or trims during the scan. */
const TRIES = 5;

/**
 * Reads all records, and returns the verdict that a start would reach. A record that a running acceptor is still
 * writing can look damaged, so damage is reported only if a second scan finds the same damage at the same place.
 */
export async function verifyJournal(disk: Disk): Promise<JournalReport> {
  let before: JournalReport | undefined;
  for (let i = 0; ; i++) {
    try {
      const report = await scanOnce(disk, () => undefined);
      if (isSteady(report.verdict) || i >= TRIES) return report;
      if (before !== undefined && sameVerdict(before.verdict, report.verdict)) return report;
      before = report;
    } catch (error) {
      // Retry on ENOENT: a trim removed a segment after the directory was listed.
      if (diskErrorCode(error) !== 'ENOENT' || i >= TRIES) throw error;
    }
  }
}

/**
 * Visits all records, oldest first, up to the end or the first damage, and returns the verdict that a start would
 * reach.
 */
export async function dumpJournal(disk: Disk, visit: (item: DumpItem) => void): Promise<JournalReport> {
  return scanOnce(disk, (found) => {
    dumpRecord(found, visit);
  });
}

async function scanOnce(disk: Disk, visit: (found: Found) => void): Promise<JournalReport> {
  let records = 0;
  let entries = 0;
  let newest = -1;
  let first = -1;
  const scanned = await scanJournal(disk, 'read', undefined, (found) => {
    records++;
    if (first < 0) first = found.header.first;
    newest = found.header.first - 1;
    if (found.type === 'entries') {
      entries += found.header.count;
      newest += found.header.count;
    }
    visit(found);
  });
  const counts = { records, entries, first, newest };
  if (scanned === undefined) return { verdict: { kind: 'new' }, identity: undefined, segments: [], ...counts };
  if (scanned.kind === 'refused') return { verdict: scanned, identity: undefined, segments: [], ...counts };
  await closeAll(scanned.segments);
  const start = scanned.segments[0]?.start;
  return {
    verdict: tailVerdict(scanned.end, scanned.segments[scanned.segments.length - 1]?.segment),
    identity: start === undefined ? undefined : { cluster: start.cluster, acceptor: start.acceptor, disk: start.disk },
    segments: scanned.segments.map(({ segment }) => ({
      name: segment.name,
      bytes: segment.size,
      used: segment.end,
      first: segment.first,
      hasHead: segment.hasHead,
    })),
    ...counts,
    ...(scanned.end.tail === undefined && { isBeingWritten: true }),
  };
}

function isSteady(verdict: Verdict): boolean {
  return verdict.kind !== 'refused' && verdict.kind !== 'torn';
}

function sameVerdict(a: Verdict, b: Verdict): boolean {
  if (a.kind !== b.kind) return false;
  const place = (v: Verdict): string => (v.kind === 'torn' || v.kind === 'refused' ? `${v.file}@${v.offset}` : '');
  return place(a) === place(b) && (a as Partial<Refusal>).damage === (b as Partial<Refusal>).damage;
}

function dumpRecord(found: Found, visit: (item: DumpItem) => void): void {
  const { segment, offset, header, bytes } = found;
  switch (found.type) {
    case 'mark':
      visit({ kind: 'mark', segment, offset, synced: header.synced, oldest: header.oldest });
      return;
    case 'start':
    case 'head':
    case 'entries':
      eachEntry(bytes, 0, header, 0, header.count, (index, entry) => {
        if (found.type === 'start')
          visit({ kind: 'segment', segment, offset, first: header.first, text: decodeText(entry) });
        else if (found.type === 'head') visit({ kind: 'head', segment, offset, bytes: entry });
        else visit({ kind: 'entry', segment, offset, position: header.first + index, bytes: entry });
        return true;
      });
      return;
  }
}
