/** Wraps a disk to measure how long the syncs of the journal's active segments take. */
import type { Clock } from '#shared/base/clock.ts';
import type { Disk, DiskFile, OpenMode } from '#shared/base/disk.ts';

export interface TimedDisk extends Disk {
  /** Age of the oldest pending sync, in milliseconds; 0 if none is pending. */
  readonly syncingMs: number;
  /**
   * Current sync latency in milliseconds: the median of the last three syncs, or the age of an overdue one if that is
   * greater. Undefined until three have completed or one is overdue.
   */
  readonly syncMs: number | undefined;
}

/** A sync that has been pending for this many milliseconds is overdue. */
const OVERDUE_MS = 1_000;

/**
 * `segment` returns whether a file name is that of a journal segment. Syncs of other files, such as a segment that is
 * still being preallocated, are not timed.
 */
export function timedDisk(
  disk: Disk,
  clock: Clock,
  segment: (name: string) => boolean,
  onSync: (ms: number) => void,
): TimedDisk {
  /**
   * Whether each file opened for writing is timed, by name. Renames are tracked, because a preallocated file stays open
   * when it is renamed to a segment.
   */
  const opened = new Map<string, { live: boolean }>();
  /** The start time of each pending sync, oldest first. */
  const syncs = new Set<{ readonly began: number }>();
  const recent: number[] = [];
  return {
    get syncMs() {
      const median = recent.length < 3 ? undefined : [...recent].sort((a, b) => a - b)[1];
      return this.syncingMs < OVERDUE_MS ? median : Math.max(this.syncingMs, median ?? 0);
    },
    get syncingMs() {
      const [oldest] = syncs;
      return oldest === undefined ? 0 : clock.now() - oldest.began;
    },
    list: () => disk.list(),
    async open(name: string, mode: OpenMode): Promise<DiskFile> {
      const file = await disk.open(name, mode);
      const state = { live: segment(name) };
      if (mode !== 'read') opened.set(name, state);
      return {
        size: () => file.size(),
        read: (offset, length) => file.read(offset, length),
        write: (offset, bytes) => file.write(offset, bytes),
        truncate: (bytes) => file.truncate(bytes),
        close: () => file.close(),
        async sync(): Promise<void> {
          if (!state.live) return file.sync();
          const sync = { began: clock.now() };
          syncs.add(sync);
          try {
            await file.sync();
          } finally {
            syncs.delete(sync);
          }
          const ms = clock.now() - sync.began;
          if (recent.push(ms) > 3) recent.shift();
          onSync(ms);
        },
      };
    },
    async rename(from: string, to: string): Promise<void> {
      await disk.rename(from, to);
      const state = opened.get(from);
      opened.delete(from);
      if (state === undefined) return;
      state.live = segment(to);
      opened.set(to, state);
    },
    async remove(name: string): Promise<void> {
      await disk.remove(name);
      opened.delete(name);
    },
    syncDirectory: () => disk.syncDirectory(),
  };
}
