/**
 * Buffers the transactions of an undo in a temporary file while the user is asked to confirm. This way exactly the
 * changes that were shown are written, however large they are, even if the history is compacted meanwhile.
 */
import { randomUUID } from 'node:crypto';
import { open, unlink } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';

const LENGTH_BYTES = 4;

export class Spool {
  readonly #file: FileHandle;
  #size = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** Creates the file and unlinks it immediately, so that no values are left on disk, even if the process crashes. */
  static async open(): Promise<Spool> {
    const path = join(tmpdir(), `synod-undo-${randomUUID()}`);
    const file = await open(path, 'wx+', 0o600).catch(unusable);
    await unlink(path).catch(unusable);
    return new Spool(file);
  }

  async add(txn: TxnRequest): Promise<void> {
    const bytes = Buffer.concat([Buffer.alloc(LENGTH_BYTES), TxnRequest.encode(txn).finish()]);
    bytes.writeUInt32BE(bytes.length - LENGTH_BYTES);
    await this.#file.appendFile(bytes).catch(unusable);
    this.#size += bytes.length;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<TxnRequest, void, undefined> {
    for (let at = 0; at < this.#size;) {
      const length = (await this.#read(at, LENGTH_BYTES)).readUInt32BE();
      yield TxnRequest.decode(await this.#read(at + LENGTH_BYTES, length));
      at += LENGTH_BYTES + length;
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #read(at: number, length: number): Promise<Buffer> {
    const { buffer, bytesRead } = await this.#file.read(Buffer.alloc(length), 0, length, at).catch(unusable);
    return bytesRead === length ? buffer : unusable('the file ends too early');
  }
}

function unusable(error: unknown): never {
  throw new SynodError(
    'FAILED_PRECONDITION',
    `the changes cannot be kept in ${tmpdir()} (TMPDIR): ${messageOf(error)}`,
  );
}
