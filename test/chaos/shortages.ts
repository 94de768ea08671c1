/**
 * Resource faults: a member runs out of file descriptors, so it can open no files or connections, and must survive
 * that.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { nameOf } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import type { Fault, FaultKind, FaultContext, Skipped } from './fault.ts';

export function shortages({ crew }: FaultContext): (FaultKind | Skipped)[] {
  const name = 'no files';
  try {
    limitFiles(process.pid, limitOf(process.pid));
  } catch {
    return [{ name, why: 'prlimit, or /proc, is not here' }];
  }
  /**
   * The pids whose limit is currently lowered. A second fault on one of them would later restore the lowered limit
   * instead of the original.
   */
  const without = new Set<number>();
  return [{ name, weight: 1, draw: (random) => noFiles(crew, random.pick(crew.members), without) }];
}

/**
 * Lowers a member's open-file limit to the number that it has open. `Crew` reports a violation if it exits. Only ready
 * members are targeted, because a starting process needs file descriptors to load its own code.
 */
function noFiles(crew: Crew, member: Member, without: Set<number>): Fault {
  let lowered: { readonly pid: number; readonly limit: string } | undefined;
  return {
    kind: 'no files',
    text: `${nameOf(member)} can open no more files and connections`,
    members: [member],
    async begin() {
      const pid = crew.pid(member);
      if (pid === undefined) return 'it did not run';
      if (!(await isReady(crew, member))) return 'it was not ready, and is left alone';
      if (without.has(pid)) return 'it has none left already';
      try {
        const limit = limitOf(pid);
        limitFiles(pid, String(readdirSync(`/proc/${pid}/fd`).length));
        lowered = { pid, limit };
        without.add(pid);
        return undefined;
      } catch {
        return 'it had just ended';
      }
    },
    end() {
      if (lowered === undefined) return Promise.resolve(undefined);
      without.delete(lowered.pid);
      // If the process was killed in the meantime, its replacement already has the normal limit.
      if (crew.pid(member) === lowered.pid) limitFiles(lowered.pid, lowered.limit);
      return Promise.resolve(undefined);
    },
  };
}

/** Whether a member reports that it is ready, within one second. */
async function isReady(crew: Crew, member: Member): Promise<boolean> {
  try {
    return (await crew.page(member, '/readyz', 1_000)).isOk;
  } catch {
    return false;
  }
}

/** Sets the soft limit, which the process itself could raise again. */
function limitFiles(pid: number, limit: string): void {
  execFileSync('prlimit', ['--pid', String(pid), `--nofile=${limit}:`], { stdio: 'ignore' });
}

function limitOf(pid: number): string {
  const limit = /^Max open files\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/limits`, 'utf8'))?.[1];
  if (limit === undefined) throw new Error('no limit is known');
  return limit;
}
