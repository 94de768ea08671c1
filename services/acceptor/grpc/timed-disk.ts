/** A disk whose syncs are timed, where they make records durable: those of the segments that the journal writes to. */
import type { Clock } from '../../../shared/base/clock.ts';
import type { Disk, DiskFile, OpenMode } from '../../../shared/base/disk.ts';

export interface TimedDisk extends Disk {
  /** How long the oldest sync has been under way, 0 if none is. Milliseconds. */
  readonly syncingMs: number;
  /** How long a sync takes now: the median of the last three, or the age of one that is overdue. Undefined before the third. */
  readonly syncMs: number | undefined;
}

/** Milliseconds. */
const OVERDUE_MS = 1_000;

/** `segment` says whether a file of this name is part of the journal; one that is only being prepared is not. */
export function timedDisk(
  disk: Disk,
  clock: Clock,
  segment: (name: string) => boolean,
  onSync: (ms: number) => void,
): TimedDisk {
  /** Names of files that were opened, by name: a segment is renamed when it is ready, and goes on with the same file. */
  const opened = new Map<string, { live: boolean }>();
  /** When each sync under way began, the oldest first. */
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
