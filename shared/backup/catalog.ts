/**
 * Derives a backup's contents from its file names:
 *
 *   000000000001-20270105T212110.120Z.gap                   a segment without entries, which starts a new chain
 *   000000000001.snapshot                                   all logs, each as of some slot after segment 1
 *   000000000002-20270105T212111.123Z.segment               the entries that a learner had applied since segment 1
 *   000000000003-20270105T212112.125Z.000000000001.segment  the first segment that reaches as far as snapshot 1
 *
 * Segments continue while a snapshot is written, so a snapshot alone is not a consistent state of the cluster. Together
 * with the segments up to the one that completes it, it forms a *base*. Each later segment is a restorable *point*, up
 * to the next gap or missing file.
 */
import { SynodError } from '#shared/base/errors.ts';
import { isLost, readIndex, unlessLost } from './file.ts';
import { LABEL, readLabel } from './label.ts';
import type { Label } from './label.ts';
import type { StoredFile, Target } from './target.ts';

export interface Segment {
  readonly name: string;
  /**
   * Counted from 1. A number occurs twice if a write was retried after it had in fact succeeded; the two files then
   * overlap.
   */
  readonly number: number;
  /** When the follower listed these entries as applied, in milliseconds since 1970. */
  readonly time: number;
  readonly isGap: boolean;
  /** The number of the snapshot that this segment completes, if any. */
  readonly completes: number | undefined;
  readonly bytes: number;
}

export interface Base {
  /** The number of the segment after which the snapshot was begun. */
  readonly number: number;
  readonly name: string;
  readonly bytes: number;
  /** The segment that completes the snapshot, which is its first restorable point. */
  readonly point: Segment;
}

/** A run of consecutive segments without a gap or missing file. */
export interface Chain {
  readonly segments: Segment[];
  readonly bases: Base[];
  /** A human-readable reason for the break between the previous chain and this one. */
  readonly cause: string;
}

export interface Catalog {
  readonly target: Target;
  readonly cluster: string;
  readonly first: number;
  readonly chains: readonly Chain[];
  /** A human-readable message for each missing file or range of files. */
  readonly missing: readonly string[];
  /** The command's flag for a point in time, for errors that suggest another time. */
  readonly timeFlag: '--at' | '--to';
}

/** A time range of restorable points that are at most `AWAY_MS` apart. */
export interface Span {
  readonly from: Segment;
  readonly to: Segment;
  /** A human-readable reason for the break between the previous span and this one. */
  readonly cause: string;
}

/**
 * Segments more than this many milliseconds apart mean that the follower was down. Even an idle follower writes several
 * in this time.
 */
export const AWAY_MS = 60_000;

const SEGMENT = /^(\d{12})-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)(?:\.(\d{12}))?\.(segment|gap)$/;
const GAP = 'the follower was away, and the learners had dropped the entries of that time';
const AWAY = 'the follower was away. It has fetched the entries since, but only --revision finds a point among them';
const SET_BACK = "nothing is missing, but the follower's clock was set back";

export function segmentName({ number, time, isGap, completes }: Omit<Segment, 'name' | 'bytes'>): string {
  const stamp = new Date(time).toISOString().replaceAll(/[-:]/g, '');
  return `${padded(number)}-${stamp}${completes === undefined ? '' : `.${padded(completes)}`}.${isGap ? 'gap' : 'segment'}`;
}

export function snapshotName(number: number): string {
  return `${padded(number)}.snapshot`;
}

/** Parses the number in the name of a snapshot or segment; undefined for any other file. */
export function numberOf(name: string): number | undefined {
  return SEGMENT.test(name) || /^\d{12}\.snapshot$/.test(name) ? Number(name.slice(0, 12)) : undefined;
}

export function isoTime(time: number): string {
  return new Date(time).toISOString();
}

function padded(number: number): string {
  return String(number).padStart(12, '0');
}

/**
 * Lists a backup, and groups its segments into chains. Throws NOT_FOUND if there is no backup, and DATA_LOSS if no
 * intact file identifies its cluster.
 */
export async function readCatalog(target: Target): Promise<Catalog> {
  const files = (await target.list()).filter(({ name }) => numberOf(name) !== undefined);
  const missing: string[] = [];
  // Read the label after the listing. Retention updates the label before it deletes files, so those are never reported
  // as missing.
  const { cluster, first } = await readLabel(target).catch((error: unknown) => {
    if (!isLost(error)) throw error;
    missing.push(error.message);
    return reconstructLabel(target, files, error);
  });
  const sizes = new Map(files.map(({ name, bytes }) => [name, bytes]));
  const chains: Chain[] = [];
  let last = first - 1;
  for (const segment of files.flatMap(({ name, bytes }) => parseSegmentName(name, bytes) ?? [])) {
    const { number, isGap, completes } = segment;
    if (number < first) continue;
    const lack = number > last + 1 ? lackText(last + 1, number - 1) : undefined;
    if (lack !== undefined) missing.push(lack);
    let chain = chains.at(-1);
    if (chain === undefined || isGap || lack !== undefined)
      chains.push((chain = { segments: [], bases: [], cause: lack ?? GAP }));
    chain.segments.push(segment);
    last = number;
    const begin = chain.segments[0] ?? segment;
    // A snapshot is usable only if this chain has every segment written since the snapshot was begun.
    if (completes === undefined || completes < Math.max(first, begin.number - (begin.isGap ? 0 : 1))) continue;
    const name = snapshotName(completes);
    const bytes = sizes.get(name);
    if (bytes === undefined) missing.push(`${name} is missing`);
    else if (chain.bases.at(-1)?.name !== name) chain.bases.push({ number: completes, name, bytes, point: segment });
  }
  return { target, cluster, first, chains, missing, timeFlag: '--at' };
}

/**
 * Reconstructs a missing or damaged label from the other files. An operator could not write an encrypted label by hand.
 */
async function reconstructLabel(
  target: Target,
  files: readonly StoredFile[],
  lost: SynodError,
): Promise<Omit<Label, 'writer'>> {
  const first = numberOf(files[0]?.name ?? '');
  if (first === undefined)
    throw lost.code === 'NOT_FOUND'
      ? new SynodError('NOT_FOUND', `there is no backup in ${target.where}`)
      : new SynodError('FAILED_PRECONDITION', `${target.where} has a ${LABEL} of something else: choose another place`);
  for (const { name } of files.toReversed()) {
    const index = await readIndex(target, name, undefined).catch(unlessLost);
    if (index !== undefined) return { cluster: index.cluster, first };
  }
  throw new SynodError('DATA_LOSS', `${lost.message}, and all other files of the backup are damaged`);
}

function parseSegmentName(name: string, bytes: number): Segment | undefined {
  const [, number, year, month, hour, minute, second, completes, kind] = SEGMENT.exec(name) ?? [];
  if (number === undefined) return undefined;
  const time = Date.parse(`${[year, month, hour].join('-')}:${[minute, second].join(':')}`);
  const base = completes === undefined ? undefined : Number(completes);
  return { name, number: Number(number), time, isGap: kind === 'gap', completes: base, bytes };
}

function lackText(from: number, to: number): string {
  return from === to
    ? `segment ${padded(from)}-* is missing`
    : `segments ${padded(from)}-* to ${padded(to)}-* are missing`;
}

/** Returns the restorable segments of a chain: those from its first base on. */
export function pointsOf({ segments, bases: [base] }: Chain): Segment[] {
  return base === undefined ? [] : segments.slice(segments.indexOf(base.point));
}

export function spansOf({ chains }: Catalog): Span[] {
  const spans: { from: Segment; to: Segment; cause: string }[] = [];
  for (const chain of chains)
    for (const [at, point] of pointsOf(chain).entries()) {
      const span = spans.at(-1);
      const step = point.time - (span?.to.time ?? 0);
      if (span !== undefined && at > 0 && step >= 0 && step <= AWAY_MS) span.to = point;
      else spans.push({ from: point, to: point, cause: at === 0 ? chain.cause : step < 0 ? SET_BACK : AWAY });
    }
  return spans;
}
