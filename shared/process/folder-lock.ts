/**
 * One process per data directory. Node has no file locks, so a process holds a folder by listening on a unix socket inside
 * it: the kernel closes it however the process ends, kill -9 included, and it is seen by every container that mounts
 * the folder on this host.
 *
 * Each process binds a name of its own, then looks at all other names. A socket that takes a connection is a living
 * owner, and the one who looks gives up. Both of two that start at once may give up; never do both go on, because each
 * listens before it looks. A socket that refuses is a dead owner's, or not yet listening; it is removed, so each checks
 * after listening that its own name is still there.
 */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import * as net from 'node:net';
import { join, resolve } from 'node:path';
import { SynodError } from '../base/errors.ts';
import { giveToOwner, isThere, removeFile } from './files.ts';
import { diskErrorCode, isDenied } from '../base/disk.ts';
import { folderError } from './disk-error.ts';
import { watchFile } from './watched.ts';

export interface FolderLock {
  /** Lets the folder go. */
  release(): Promise<void>;
}

const NAME = /^lock\.[0-9a-f]+\.sock$/;
/** A socket's address holds about a hundred bytes, on every system. */
const ADDRESS_BYTES_MAX = 100;

/**
 * Takes a folder for this process. Rejects with FAILED_PRECONDITION while another one holds it. `onLost`: the socket is
 * gone, so another process could take the folder, and this one must end.
 */
export async function lockFolder(path: string, onLost?: (reason: string) => void): Promise<FolderLock> {
  const folder = resolve(path);
  const fd = fs.openSync(folder, 'r');
  let held: Socket;
  try {
    held = await take(folder, fd);
  } catch (error) {
    fs.closeSync(fd);
    throw error;
  }
  const unwatch = onLost === undefined ? undefined : watchFile(join(folder, held.name), onLost);
  return {
    release: async () => {
      unwatch?.();
      await close(held.server);
      fs.closeSync(fd);
    },
  };
}

/**
 * As `lockFolder`, for one who only reads. A folder that is mounted read-only takes no lock: it is refused while a
 * process holds it, but nothing keeps one from starting there through another mount.
 */
export async function lockToRead(path: string): Promise<FolderLock> {
  try {
    return await lockFolder(path);
  } catch (error) {
    if (!(error instanceof SynodError) || diskErrorCode(error.cause) !== 'EROFS') throw error;
  }
  await requireUnlocked(path);
  return { release: () => Promise.resolve() };
}

/** Rejects with a HeldError while a process holds the folder. It changes nothing. */
export async function requireUnlocked(path: string): Promise<void> {
  const folder = resolve(path);
  const fd = fs.openSync(folder, 'r');
  try {
    await refuseIfHeld(folder, undefined, (name) => socketAddress(folder, fd, name));
  } finally {
    fs.closeSync(fd);
  }
}

interface Socket {
  readonly name: string;
  readonly server: net.Server;
}

/** Listens in the folder under a new name, unless somebody else does. */
async function take(folder: string, fd: number): Promise<Socket> {
  const name = `lock.${randomBytes(6).toString('hex')}.sock`;
  const address = (of: string): string => socketAddress(folder, fd, of);
  const server = net.createServer((socket) => socket.destroy());
  try {
    await listen(server, address(name));
    fs.chmodSync(join(folder, name), 0o600);
    // The folder's owner cannot connect to a socket of root, to find it dead.
    giveToOwner(join(folder, name), fs.fstatSync(fd));
    await refuseIfHeld(folder, name, address);
    fs.lstatSync(join(folder, name));
  } catch (error) {
    await close(server);
    if (error instanceof SynodError) throw error;
    // Somebody who looked between our bind and our listen has taken us for dead.
    if (diskErrorCode(error) === 'ENOENT' && isThere(folder)) throw new HeldError(folder);
    throw folderError(`the data directory ${folder} cannot be locked`, error, folder);
  }
  // The lock alone keeps no process alive.
  server.unref();
  return { name, server };
}

/**
 * The address of a socket in the folder. Long paths go through the folder's descriptor, where the system offers that.
 */
function socketAddress(folder: string, fd: number, name: string): string {
  const path = join(folder, name);
  if (Buffer.byteLength(path) <= ADDRESS_BYTES_MAX) return path;
  const short = `/proc/self/fd/${fd}`;
  if (fs.existsSync(short)) return `${short}/${name}`;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `the path of the data directory ${folder} is too long to be locked: at most ${ADDRESS_BYTES_MAX - name.length - 1} bytes here`,
  );
}

/** `own`: the name of this process's lock. Without one, the locks of the dead stay. */
async function refuseIfHeld(folder: string, own: string | undefined, address: (name: string) => string): Promise<void> {
  for (const name of fs.readdirSync(folder)) {
    if (name === own || !NAME.test(name)) continue;
    const answer = await knock(address(name));
    if (answer === 'forbidden')
      throw new HeldError(
        folder,
        `the lock ${join(folder, name)} belongs to another user, so it is not known whether its process still runs; stop that process, or remove the file if there is none`,
      );
    if (answer === 'alive') throw new HeldError(folder);
    if (own !== undefined) removeFile(join(folder, name));
  }
}

/** Another process holds the folder, or may do so. */
export class HeldError extends SynodError {
  constructor(folder: string, message = `another process uses the data directory ${folder}; stop it first`) {
    super('FAILED_PRECONDITION', message);
  }
}

/** `dead` only if the system says that nobody listens there. */
function knock(address: string): Promise<'alive' | 'dead' | 'forbidden'> {
  return new Promise((done) => {
    const socket = net.connect(address);
    socket.once('connect', () => {
      socket.destroy();
      done('alive');
    });
    socket.once('error', (error) => {
      const code = diskErrorCode(error);
      if (code === 'ECONNREFUSED' || code === 'ENOENT') done('dead');
      // Anything else, a full backlog for one, may be a living owner.
      else done(isDenied(error) ? 'forbidden' : 'alive');
    });
  });
}

function listen(server: net.Server, address: string): Promise<void> {
  return new Promise((done, failed) => {
    server.once('error', failed);
    // Not shared with the workers of a cluster: this very process holds the folder.
    server.listen({ path: address, exclusive: true }, () => {
      server.off('error', failed);
      done();
    });
  });
}

function close(server: net.Server): Promise<void> {
  return new Promise((done) => {
    // An error only says that it was not listening.
    server.close(() => {
      done();
    });
  });
}
