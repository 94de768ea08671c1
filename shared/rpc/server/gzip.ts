/** Messages of calls with `grpc-encoding: gzip`. Each message says by itself whether it is compressed. */
import { constants, gunzipSync, gzipSync } from 'node:zlib';
import { STATUS } from './response-headers.ts';
import type { CallStatus } from './response-headers.ts';

/** No byte of the format stands for more than so many. */
const RATIO_MAX = 1_032;
/** What gzip adds to a message that it cannot shorten. */
export const GZIP_BYTES = 32;
/** Smaller answers gain nothing, and larger ones would hold up the process. Both are sent as they are. */
const DEFLATED = { min: 1_024, max: 256 * 1024 };

/** What a compressed message of this length may become. */
export function inflatedBytesMax(length: number, limit: number): number {
  return Math.min(limit, length * RATIO_MAX);
}

/** It stops at the limit. A status ends the call. */
export function inflate(message: Buffer, limit: number): Buffer | CallStatus {
  try {
    // Into memory of its own size: a view would keep a whole chunk of zlib alive.
    const inflated = gunzipSync(message, { maxOutputLength: limit });
    return Buffer.from(new Uint8Array(inflated).buffer);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_BUFFER_TOO_LARGE')
      return { code: STATUS.internal, message: 'a compressed message is no gzip' };
    return { code: STATUS.resourceExhausted, message: `a message is too large once inflated; the limit is ${limit}` };
  }
}

/** Undefined if the message is better sent as it is. */
export function deflate(message: Buffer): Buffer | undefined {
  if (message.length < DEFLATED.min || message.length > DEFLATED.max) return undefined;
  const deflated = gzipSync(message, { level: constants.Z_BEST_SPEED });
  return deflated.length < message.length ? deflated : undefined;
}
