/** Reads entries while the journal continues to write and trim. */
import { SynodError } from '#shared/base/errors.ts';
import { partitionPoint } from '#shared/base/search.ts';
import { eachEntry, HEADER, payloadIsWhole, readHeader, recordBytes } from './record.ts';
import { Window } from './scan.ts';
import { closedError } from './segment.ts';
import type { Segment } from './segment.ts';

/** The journal state that a read uses. Writes and trims may change it while the read waits for the disk. */
export interface Readable {
  readonly seed: number;
  readonly segments: readonly Segment[];
  /** Returns the newest position that can be read from a file. */
  readonly onDisk: () => number;
  /** Returns the entries after `onDisk()`, in order. */
  readonly inMemory: () => readonly (readonly Uint8Array[])[];
}

type Visit = (position: number, entry: Uint8Array) => boolean;

/**
 * Visits the entries of [from, to] in order. Rejects with DATA_LOSS if a record has changed since it was written, and
 * with UNAVAILABLE if the journal was closed before the read reached its last segment.
 */
export async function readEntries(readable: Readable, from: number, to: number, visit: Visit): Promise<void> {
  let position = from;
  while (position <= to) {
    // A trim may have removed the requested position. Continue at the oldest remaining segment.
    position = Math.max(position, readable.segments[0]?.first ?? 0);
    if (position > readable.onDisk()) {
      readMemory(readable, position, to, visit);
      return;
    }
    const segment = findSegment(readable.segments, position);
    if (segment === undefined) return;
    const next = await readSegment(readable, segment, position, Math.min(to, readable.onDisk()), visit);
    if (next === undefined) return;
    position = next;
  }
}

/**
 * Returns the last position before the next point of the sparse index or the next segment; Infinity if there is
 * neither.
 */
export function fetchedWith(segments: readonly Segment[], position: number): number {
  const segment = findSegment(segments, position);
  const next =
    segment?.positions[indexAfter(segment, position)] ?? segments.find(({ first }) => first > position)?.first;
  return (next ?? Infinity) - 1;
}

function readMemory(readable: Readable, from: number, to: number, visit: Visit): void {
  let position = readable.onDisk() + 1;
  for (const entries of readable.inMemory())
    for (const entry of entries) {
      if (position > to) return;
      if (position >= from && !visit(position, entry)) return;
      position++;
    }
}

/** The segment that contains a position: the last one that begins at or before it. */
function findSegment(segments: readonly Segment[], position: number): Segment | undefined {
  let found: Segment | undefined;
  for (const segment of segments) {
    if (segment.first > position) break;
    found = segment;
  }
  return found;
}

/** Reads one segment. Returns the position to continue from, or undefined if the visitor wants no more. */
async function readSegment(
  readable: Readable,
  segment: Segment,
  from: number,
  to: number,
  visit: Visit,
): Promise<number | undefined> {
  beginRead(segment);
  try {
    const window = new Window(segment.file, indexedEnd(segment, to));
    let at = indexed(segment, from);
    let position = from;
    while (at < segment.end && position <= to) {
      const header = readHeader(await window.at(at, HEADER), 0, readable.seed);
      if (header === undefined) throw damaged(segment, at, position);
      const size = recordBytes(0, header.length);
      if (header.type === 'entries' && header.first + header.count > position) {
        const bytes = await window.at(at, size);
        if (bytes.length < size || !payloadIsWhole(bytes, 0, header, readable.seed))
          throw damaged(segment, at, position);
        const first = header.first;
        const last = Math.min(to, first + header.count - 1);
        const more = eachEntry(bytes, 0, header, position - first, last - first + 1, (index, entry) =>
          visit(first + index, entry),
        );
        if (!more) return undefined;
        position = last + 1;
      }
      at += size;
    }
    return position;
  } finally {
    segment.readers--;
    if (segment.dropped && segment.readers === 0) await segment.file.close();
  }
}

function beginRead(segment: Segment): void {
  // A closed journal still lists its segments, but their files are closed.
  if (segment.dropped) throw closedError();
  segment.readers++;
}

/** Looks up in the sparse index an offset at or before the record that contains `position`. */
function indexed(segment: Segment, position: number): number {
  return segment.offsets[indexAfter(segment, position) - 1] ?? 0;
}

/**
 * Looks up an offset after the record that contains `position`. Reads stop there, so that one entry does not cost a
 * whole 512 KiB buffer.
 */
function indexedEnd(segment: Segment, position: number): number {
  return segment.offsets[indexAfter(segment, position)] ?? segment.end;
}

/** Returns the array index of the first point of the sparse index above `position`. */
function indexAfter({ positions }: Segment, position: number): number {
  return partitionPoint(positions, (each) => each <= position);
}

function damaged(segment: Segment, offset: number, position: number): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `${segment.name} at byte ${offset}, the record of position ${position}: it is no longer what was written; ` +
      'the disk is failing',
  );
}
