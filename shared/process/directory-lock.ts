/**
 * Ensures that only one process uses a data directory. Node has no file locks, so the lock is a listening unix socket
 * inside the directory. The kernel closes it however the process ends, even on kill -9, and every container on this
 * host that mounts the directory can see it.
 *
 * Each process listens on a socket with a random name, then tries to connect to all other lock sockets. If one accepts,
 * its owner is alive, and this process gives up. Two processes that start together may both give up, but never both
 * continue, because each listens before it checks. A socket that refuses the connection is removed: its owner is dead
 * or not listening yet. To catch the second case, each process finally checks that its own socket still exists.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import * as net from 'node:net';
import { join, resolve } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { giveToOwner, isThere, removeFile } from './files.ts';
import { diskErrorCode, isDenied } from '#shared/base/disk.ts';
import { directoryError } from './disk-error.ts';
import { watchFile } from './watched.ts';

export interface DirectoryLock {
  release(): Promise<void>;
}

const NAME = /^lock\.[0-9a-f]+\.sock$/;
/** The path of a unix socket is limited to a little over 100 bytes on every operating system. */
const ADDRESS_BYTES_MAX = 100;

/**
 * Locks a directory for this process. Rejects with FAILED_PRECONDITION if another process holds the lock. `onLost` is
 * called if the socket file is removed later; this process must then exit, because another one could take the lock.
 */
export async function lockDirectory(path: string, onLost?: (reason: string) => void): Promise<DirectoryLock> {
  const directory = resolve(path);
  const fd = fs.openSync(directory, 'r');
  let held: Socket;
  try {
    held = await take(directory, fd);
  } catch (error) {
    fs.closeSync(fd);
    throw error;
  }
  const unwatch = onLost === undefined ? undefined : watchFile(join(directory, held.name), onLost);
  return {
    release: async () => {
      unwatch?.();
      await held.server[Symbol.asyncDispose]();
      fs.closeSync(fd);
    },
  };
}

/**
 * Like `lockDirectory`, for a caller that only reads. A directory on a read-only mount cannot be locked. In that case
 * this only checks that no process holds the lock now; one could still start later through another mount.
 */
export async function lockToRead(path: string): Promise<DirectoryLock> {
  try {
    return await lockDirectory(path);
  } catch (error) {
    if (!(error instanceof SynodError) || diskErrorCode(error.cause) !== 'EROFS') throw error;
  }
  await requireUnlocked(path);
  return { release: () => Promise.resolve() };
}

/** Rejects with a HeldError if a process holds the directory's lock. Changes nothing on disk. */
export async function requireUnlocked(path: string): Promise<void> {
  const directory = resolve(path);
  const fd = fs.openSync(directory, 'r');
  try {
    await refuseIfHeld(directory, undefined, (name) => socketAddress(directory, fd, name));
  } finally {
    fs.closeSync(fd);
  }
}

interface Socket {
  readonly name: string;
  readonly server: net.Server;
}

/** Takes the lock by listening on a new socket in the directory. Rejects if another process holds the lock. */
async function take(directory: string, fd: number): Promise<Socket> {
  const name = `lock.${randomBytes(6).toString('hex')}.sock`;
  const address = (of: string): string => socketAddress(directory, fd, of);
  const server = net.createServer((socket) => socket.destroy());
  try {
    // With `exclusive`, this process owns the socket itself even if it is a worker of `node:cluster`.
    await once(server.listen({ path: address(name), exclusive: true }), 'listening');
    fs.chmodSync(join(directory, name), 0o600);
    // If root owned the socket, the directory's owner could not connect to it later to find out that it is stale.
    giveToOwner(join(directory, name), fs.fstatSync(fd));
    await refuseIfHeld(directory, name, address);
    fs.lstatSync(join(directory, name));
  } catch (error) {
    await server[Symbol.asyncDispose]();
    if (error instanceof SynodError) throw error;
    // Another process checked our socket between bind and listen, took it for stale, and removed it.
    if (diskErrorCode(error) === 'ENOENT' && isThere(directory)) throw new HeldError(directory);
    throw directoryError(`the data directory ${directory} cannot be locked`, error, directory);
  }
  // The lock must not keep the process alive.
  server.unref();
  return { name, server };
}

/**
 * Returns the address of a socket in the directory. A path that is too long is shortened through `/proc/self/fd`, if
 * that exists.
 */
function socketAddress(directory: string, fd: number, name: string): string {
  const path = join(directory, name);
  if (Buffer.byteLength(path) <= ADDRESS_BYTES_MAX) return path;
  const short = `/proc/self/fd/${fd}`;
  if (fs.existsSync(short)) return `${short}/${name}`;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `the path of the data directory ${directory} is too long to be locked: at most ${ADDRESS_BYTES_MAX - name.length - 1} bytes here`,
  );
}

/**
 * Rejects if another live process has a lock socket here. `own` is the name of this process's socket; stale sockets are
 * removed only if it is given.
 */
async function refuseIfHeld(
  directory: string,
  own: string | undefined,
  address: (name: string) => string,
): Promise<void> {
  for (const name of fs.readdirSync(directory)) {
    if (name === own || !NAME.test(name)) continue;
    const answer = await probeOwner(address(name));
    if (answer === 'forbidden')
      throw new HeldError(
        directory,
        `the lock ${join(directory, name)} belongs to another user, so it is not known whether its process still runs; stop that process, or remove the file if there is none`,
      );
    if (answer === 'alive') throw new HeldError(directory);
    if (own !== undefined) removeFile(join(directory, name));
  }
}

/** Another process holds the directory's lock, or it cannot be ruled out. */
export class HeldError extends SynodError {
  constructor(directory: string, message = `another process uses the data directory ${directory}; stop it first`) {
    super('FAILED_PRECONDITION', message);
  }
}

/**
 * Connects to a lock socket to see whether its owner is alive. Returns `dead` only if the kernel reports that nothing
 * listens there.
 */
function probeOwner(address: string): Promise<'alive' | 'dead' | 'forbidden'> {
  return new Promise((done) => {
    const socket = net.connect(address);
    socket.once('connect', () => {
      socket.destroy();
      done('alive');
    });
    socket.once('error', (error) => {
      const code = diskErrorCode(error);
      if (code === 'ECONNREFUSED' || code === 'ENOENT') done('dead');
      // Any other error, such as a full backlog, may come from a live owner.
      else done(isDenied(error) ? 'forbidden' : 'alive');
    });
  });
}
