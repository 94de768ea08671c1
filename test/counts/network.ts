/**
 * Replaces TCP for the whole process with in-memory connections in virtual time, and counts what each member sends to
 * other members.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { Duplex } from 'node:stream';
import { FRAME, HEAD_BYTES, PREFACE } from '#shared/rpc/server/frames.ts';
import { schedule } from './time.ts';

/** The network's one-way delay. It is a power of two, so that floating-point sums are exact. */
export const DELAY_MS = 1 / 8;
const HOST = '127.0.0.1';
/** The size of a gRPC message's prefix: a flag byte and the length. */
const PREFIX_BYTES = 5;

/** The name of the member whose code is running, such as `learner-1`; undefined for a client. */
export const member = new AsyncLocalStorage<string | undefined>();

export interface Sent {
  /** The number of gRPC messages. Between roles, each is one frame of Synod's protocol. */
  messages: number;
  /** The bytes sent, including HTTP/2 overhead. */
  bytes: number;
}

/** The traffic by sending member. The caller clears the map before each scene. */
export const sent = new Map<string, Sent>();

/** Permanently replaces `listen` and `connect` of node:net. Call this before importing the code under test. */
export function replaceNetwork(): void {
  const servers = new Map<number, { readonly server: net.Server; readonly owner: string | undefined }>();
  const portOf = (server: net.Server): number => [...servers].find(([, each]) => each.server === server)?.[0] ?? 0;
  let lastPort = 40_000;
  Object.assign(net.Server.prototype, {
    listen(this: net.Server, at: number | { port: number }, ...more: unknown[]) {
      servers.set(typeof at === 'number' ? at : at.port, { server: this, owner: member.getStore() });
      process.nextTick(more.at(-1) as () => void);
      return this;
    },
    address(this: net.Server) {
      return { address: HOST, family: 'IPv4', port: portOf(this) };
    },
    close(this: net.Server, done: () => void = () => undefined) {
      servers.delete(portOf(this));
      process.nextTick(done);
      return this;
    },
  });
  const connect = ({ port }: { port: number }, onConnect: () => void = () => undefined): End => {
    const near = new End(port, member.getStore(), PREFACE.length).once('connect', onConnect);
    const to = servers.get(port);
    if (to === undefined) {
      near.later(() => near.destroy(Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })));
      return near;
    }
    const far = new End(++lastPort, to.owner, 0);
    [near.other, far.other] = [far, near];
    far.later(() => to.server.emit('connection', far));
    near.later(() => near.emit('connect'));
    return near;
  };
  Object.assign(net, { connect, createConnection: connect });
  syncBuiltinESMExports();
}

/** One end of a connection. All bytes written at the same virtual time arrive as one chunk. */
class End extends Duplex {
  readonly localAddress = HOST;
  readonly remoteAddress = HOST;
  readonly remotePort: number;
  bytesRead = 0;
  bytesWritten = 0;
  other: End | undefined;
  readonly #owner: string | undefined;
  readonly #messages: Messages;
  #leaving: Buffer[] | undefined;
  #leavingAt = -1;

  constructor(remotePort: number, owner: string | undefined, prefaceBytes: number) {
    super();
    this.remotePort = remotePort;
    this.#owner = owner;
    this.#messages = new Messages(prefaceBytes);
  }

  /** Runs a callback after the network's delay, as the member that owns this end. */
  later(run: () => unknown): void {
    schedule.after(DELAY_MS, () => {
      member.run(this.#owner, run);
    });
  }

  setNoDelay(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    const { other } = this;
    this.bytesWritten += chunk.length;
    if (this.#owner !== undefined && other !== undefined && other.#owner !== undefined) this.#count(this.#owner, chunk);
    if (this.#leavingAt !== schedule.now) {
      const chunks: Buffer[] = [];
      [this.#leaving, this.#leavingAt] = [chunks, schedule.now];
      other?.later(() => other.#receive(Buffer.concat(chunks)));
    }
    // Copy the chunk, because the writer may reuse its buffer.
    this.#leaving?.push(Buffer.from(chunk));
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.other?.later(() => this.other?.destroy());
    done(error);
  }

  #receive(bytes: Buffer): void {
    this.bytesRead += bytes.length;
    this.push(bytes);
  }

  #count(owner: string, chunk: Buffer): void {
    const sum = sent.get(owner) ?? { messages: 0, bytes: 0 };
    sent.set(owner, sum);
    sum.bytes += chunk.length;
    sum.messages += this.#messages.in(chunk);
  }
}

/** Counts the gRPC messages in one direction of an HTTP/2 connection. */
class Messages {
  /** The bytes of an incomplete frame. */
  #rest = Buffer.alloc(0);
  #skip: number;
  /** The bytes of an incomplete message, by stream id. */
  readonly #streams = new Map<number, Buffer>();

  constructor(prefaceBytes: number) {
    this.#skip = prefaceBytes;
  }

  /** Consumes a chunk, and returns the number of messages that it completes. */
  in(chunk: Buffer): number {
    let count = 0;
    let bytes = Buffer.concat([this.#rest, chunk.subarray(this.#skip)]);
    this.#skip = Math.max(0, this.#skip - chunk.length);
    while (bytes.length >= HEAD_BYTES && bytes.length >= HEAD_BYTES + bytes.readUIntBE(0, 3)) {
      const end = HEAD_BYTES + bytes.readUIntBE(0, 3);
      if (bytes[3] === FRAME.data) count += this.#inData(bytes.readUInt32BE(5), bytes.subarray(HEAD_BYTES, end));
      bytes = bytes.subarray(end);
    }
    this.#rest = bytes;
    return count;
  }

  #inData(stream: number, payload: Buffer): number {
    let count = 0;
    let bytes = Buffer.concat([this.#streams.get(stream) ?? Buffer.alloc(0), payload]);
    for (; bytes.length >= PREFIX_BYTES && bytes.length >= PREFIX_BYTES + bytes.readUInt32BE(1); count++)
      bytes = bytes.subarray(PREFIX_BYTES + bytes.readUInt32BE(1));
    this.#streams.set(stream, bytes);
    return count;
  }
}
