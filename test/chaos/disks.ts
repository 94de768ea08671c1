/**
 * Disk faults, on one acceptor at a time. After a failed sync, the process must exit. With a full file system, it must
 * refuse work and later recover. These faults need strace and the right to mount, and are skipped without them.
 */
import { execFileSync, spawn } from 'node:child_process';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '#shared/base/errors.ts';
import { ANSWER_MS_MAX, BALLAST, nameOf, PATIENCE_MS, within } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import type { Fault, FaultKind, FaultContext, Skipped } from './fault.ts';

/** Milliseconds to wait for the sync that is to fail. It is not a violation if none happens. */
const SYNC_MS_MAX = 10_000;
/**
 * Size of the small file system. It must hold two journals of several 16 MiB segments, because during a reconfiguration
 * an acceptor also keeps the closed journal.
 */
const TMPFS = '384m';
const MIB = 1024 * 1024;
/**
 * The size limit of every journal. Together with the journal's reserve it is below the size of the small file system.
 */
export const JOURNAL_MIB = 96;
/**
 * Values of this size are proposed, a few at a time, until the acceptor needs a new segment and finds no space for it.
 */
const LARGE_BYTES = MIB;
const LARGE_AT_ONCE = 4;
const LARGE_MAX = 48;
const LARGE_MS_MAX = 20_000;

/** Tries to run a program. Returns undefined if it succeeds, otherwise the error message. */
function tryToRun(command: string, args: readonly string[]): string | undefined {
  try {
    execFileSync(command, args, { stdio: ['ignore', 'ignore', 'pipe'], timeout: 10_000 });
    return undefined;
  } catch (error) {
    return messageOf(error).split('\n').slice(0, 2).join(' ').slice(0, 200);
  }
}

export function syncErrors(context: FaultContext): FaultKind | Skipped {
  const name = 'sync error';
  const why = tryToRun('strace', ['-o', '/dev/null', '-e', 'inject=fdatasync:error=EIO:when=1', 'true']);
  if (why !== undefined) return { name, why: `strace cannot inject errors here: ${why}` };
  const draw: FaultKind['draw'] = (random) =>
    syncError(context, random.pick(context.crew.of('acceptor')), 1 + random.below(3));
  return { name, weight: 2, draw };
}

/** R4: makes one fdatasync fail. The acceptor must exit at once, and its restart must recover the journal. */
function syncError(context: FaultContext, member: Member, nth: number): Fault {
  const { crew, signal } = context;
  let allowed = (): void => undefined;
  const out = crew.tempPath(`strace-${member.id}`);
  return {
    kind: 'sync error',
    members: [member],
    text: `fdatasync ${nth} of a thread of ${nameOf(member)} fails with EIO, once`,
    async begin() {
      const pid = crew.pid(member);
      if (pid === undefined) return 'it did not run';
      allowed = crew.mayEnd(member);
      rmSync(out, { force: true });
      const inject = `inject=fdatasync:error=EIO:when=${nth}`;
      const args = ['-f', '-qq', '-o', out, '-e', 'trace=fdatasync', '-e', inject, '-p', String(pid)];
      const strace = spawn('strace', args, { stdio: 'ignore' });
      strace.on('error', () => undefined);
      const gone = new Promise<void>((resolve) => strace.on('exit', () => resolve()));
      const isGone = (): true | undefined => (crew.pid(member) === pid ? undefined : true);
      const isHit = (): true | undefined =>
        isGone() ?? (existsSync(out) && readFileSync(out, 'utf8').includes('INJECTED') ? true : undefined);
      await within(SYNC_MS_MAX, signal, isHit);
      strace.kill('SIGTERM');
      // strace can hang while detaching from an exiting process, which also keeps that process from being reaped, so
      // kill it after a while.
      const late = setTimeout(() => strace.kill('SIGKILL'), SYNC_MS_MAX);
      await gone;
      clearTimeout(late);
      // Check only after strace has exited, because the sync may have failed between the end of the wait and strace
      // detaching.
      const hit = isHit();
      const ended = hit === true && (await within(PATIENCE_MS, signal, isGone)) === true;
      if (hit === true && !ended && !signal.aborted)
        context.violation(`${nameOf(member)} runs on although its sync failed: ${crew.logTail(member)}`);
      return hit === true ? undefined : 'no sync came';
    },
    async end() {
      allowed();
      await crew.back([member]);
      return undefined;
    },
  };
}

/**
 * Prepares the full-disk fault: stops one acceptor gracefully, moves its data directory to a small tmpfs, and restarts
 * it.
 */
export async function fullDisks(context: FaultContext): Promise<FaultKind | Skipped> {
  const { crew } = context;
  const name = 'full disk';
  const member = crew.of('acceptor').at(-1) as Member;
  const directory = member.data as string;
  const trial = crew.tempPath('tmpfs-trial');
  mkdirSync(trial);
  const why = tryToRun('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', trial]);
  if (why !== undefined) return { name, why: `no file system can be mounted here: ${why}` };
  execFileSync('umount', [trial]);
  await crew.end([member], 'SIGTERM');
  renameSync(directory, `${directory}.moved`);
  mkdirSync(directory, { mode: 0o700 });
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${TMPFS},mode=700`, 'tmpfs', directory]);
  // Unmount lazily, so that a process that is still exiting does not block the cleanup.
  crew.onStop(() => execFileSync('umount', ['-l', directory]));
  cpSync(`${directory}.moved`, directory, { recursive: true, filter: (path) => !path.endsWith('.sock') });
  await crew.back([member]);
  await crew.cluster.ready([member]);
  return { name, weight: 1, draw: () => fullDisk(context, member, join(directory, BALLAST)) };
}

/**
 * R4: fills the disk. Without space for its next segment the acceptor must refuse work, and it must resume without a
 * restart when space returns.
 */
function fullDisk({ crew, workload, signal, violation }: FaultContext, member: Member, ballast: string): Fault {
  let pid: number | undefined;
  return {
    kind: 'full disk',
    members: [member],
    text: `the file system of ${nameOf(member)} is full, while large values come`,
    async begin() {
      pid = crew.pid(member);
      fill(ballast);
      let sent = 0;
      for (
        const end = performance.now() + LARGE_MS_MAX;
        sent < LARGE_MAX && performance.now() < end && !signal.aborted;
      ) {
        await Promise.all(Array.from({ length: LARGE_AT_ONCE }, () => workload.proposeLarge(LARGE_BYTES)));
        sent += LARGE_AT_ONCE;
        if ((await hasRoom(crew, member)) === false) return `it refused new slots after ${sent} MiB`;
      }
      return `it was not short of room after ${sent} MiB`;
    },
    async end() {
      rmSync(ballast, { force: true });
      let what = 'never says whether it takes new slots';
      const room = await within(PATIENCE_MS, signal, async () => {
        if (pid === undefined || crew.pid(member) !== pid) return true;
        const reported = await hasRoom(crew, member);
        if (reported === false) what = 'still takes no new slots';
        return reported === true ? true : undefined;
      });
      if (room === undefined && !signal.aborted)
        violation(`${nameOf(member)} has space again and ${what}: ${crew.logTail(member)}`);
      return undefined;
    },
  };
}

/** Writes to the file until the file system is full. */
function fill(file: string): void {
  const bytes = Buffer.alloc(MIB);
  const fd = openSync(file, 'w');
  try {
    for (let size = bytes.length; size >= 512;) {
      try {
        if (writeSync(fd, bytes, 0, size) < size) size >>= 1;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
        size >>= 1;
      }
    }
  } finally {
    closeSync(fd);
  }
}

/**
 * Returns false if the acceptor refuses new slots because its disk is full, true if it accepts them or has only reached
 * its journal limit, and undefined if it does not answer.
 */
async function hasRoom(crew: Crew, member: Member): Promise<boolean | undefined> {
  try {
    const { body } = await crew.page(member, '/metrics', ANSWER_MS_MAX);
    const value = (name: string): number | undefined => {
      const reported = new RegExp(`^synod_acceptor_${name}(?:\\{[^}]*\\})? (\\d+)`, 'm').exec(body)?.[1];
      return reported === undefined ? undefined : Number(reported);
    };
    const [room, bytes] = [value('journal_has_room'), value('journal_bytes')];
    return room === undefined || bytes === undefined ? undefined : room === 1 || bytes > JOURNAL_MIB * MIB;
  } catch (error) {
    if (error instanceof Error) return undefined;
    throw error;
  }
}
