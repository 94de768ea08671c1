/** Reads the CPU time and memory of processes from /proc. Without /proc, all figures are zero. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';

/** Clock ticks a second in /proc, the same on every Linux that Node runs on. */
const TICKS = 100;

export interface Usage {
  readonly cpuSeconds: number;
  readonly rssBytes: number;
  readonly anonymousBytes: number;
}

const NOTHING: Usage = { cpuSeconds: 0, rssBytes: 0, anonymousBytes: 0 };

export function usageOf(pid: number | undefined): Usage {
  const directory = `/proc/${String(pid)}`;
  if (pid === undefined || !existsSync(`${directory}/stat`)) return NOTHING;
  try {
    const stat = readFileSync(`${directory}/stat`, 'utf8');
    // Skip past the command name, which may contain spaces. The 12th and 13th fields after it are user and system time.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const status = readFileSync(`${directory}/status`, 'utf8');
    const kilobytes = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0);
    return {
      cpuSeconds: (Number(fields[11]) + Number(fields[12])) / TICKS,
      rssBytes: kilobytes('VmRSS') * 1024,
      anonymousBytes: kilobytes('RssAnon') * 1024,
    };
  } catch {
    // The process exited after the check above.
    return NOTHING;
  }
}

/**
 * Returns the CPU time of a process's live threads, in microseconds. The 10 ms ticks of `usageOf` are too coarse for an
 * idle role.
 */
export function cpuUsOf(pid: number | undefined): number {
  const directory = `/proc/${String(pid)}/task`;
  const threads = existsSync(directory) ? readdirSync(directory) : [];
  return threads.reduce((sum, thread) => sum + numberIn(`${directory}/${thread}/schedstat`, /^(\d+)/), 0) / 1_000;
}

/**
 * Returns the proportional set size (PSS): resident memory, with each shared page divided among the processes that map
 * it.
 */
export function proportionalBytesOf(pid: number | undefined): number {
  return 1024 * numberIn(`/proc/${String(pid)}/smaps_rollup`, /^Pss:\s+(\d+)/m);
}

function numberIn(file: string, pattern: RegExp): number {
  try {
    return Number(pattern.exec(readFileSync(file, 'utf8'))?.[1] ?? 0);
  } catch {
    // The thread or process has ended.
    return 0;
  }
}

export interface RoleUsage {
  /** The total CPU time of the role's processes while they were watched. */
  cpuSeconds: number;
  /** The peak memory of the role's largest process. */
  peakRssBytes: number;
  peakAnonymousBytes: number;
}

/** Samples the resource usage of processes twice a second until `stop`, and groups it by role. */
export class Watch {
  readonly #pids: () => readonly { readonly role: string; readonly pid: number | undefined }[];
  readonly #roles = new Map<string, RoleUsage>();
  readonly #last = new Map<number, number>();
  readonly #timer: NodeJS.Timeout;

  constructor(pids: () => readonly { readonly role: string; readonly pid: number | undefined }[]) {
    this.#pids = pids;
    this.#sample();
    this.#timer = setInterval(() => {
      this.#sample();
    }, 500);
  }

  stop(): Record<string, RoleUsage> {
    clearInterval(this.#timer);
    this.#sample();
    return Object.fromEntries(this.#roles);
  }

  #sample(): void {
    for (const { role, pid } of this.#pids()) {
      const now = usageOf(pid);
      if (pid === undefined || now === NOTHING) continue;
      const sum = this.#roles.get(role) ?? { cpuSeconds: 0, peakRssBytes: 0, peakAnonymousBytes: 0 };
      this.#roles.set(role, sum);
      sum.cpuSeconds += now.cpuSeconds - (this.#last.get(pid) ?? now.cpuSeconds);
      this.#last.set(pid, now.cpuSeconds);
      sum.peakRssBytes = Math.max(sum.peakRssBytes, now.rssBytes);
      sum.peakAnonymousBytes = Math.max(sum.peakAnonymousBytes, now.anonymousBytes);
    }
  }
}
