/**
 * Compression for calls with `grpc-encoding: gzip`. Each message has its own flag that says whether it is compressed.
 */
import { constants, gunzipSync, gzipSync } from 'node:zlib';
import { STATUS } from './response-headers.ts';
import type { CallStatus } from './response-headers.ts';

/** The highest compression ratio that deflate can reach. */
const RATIO_MAX = 1_032;
/** An upper bound on the bytes that gzip adds to a small incompressible message. */
export const GZIP_BYTES = 32;
/**
 * Only responses in this size range are compressed. Smaller ones gain nothing, and larger ones would block the event
 * loop.
 */
const DEFLATED = { min: 1_024, max: 256 * 1024 };

/** Returns the largest size to which a compressed message of this length can inflate, capped at `limit`. */
export function inflatedBytesMax(length: number, limit: number): number {
  return Math.min(limit, length * RATIO_MAX);
}

/**
 * Decompresses a message. Returns the status with which to fail the call if the message is invalid or inflates beyond
 * `limit`.
 */
export function inflate(message: Buffer, limit: number): Buffer | CallStatus {
  try {
    // Copy the result into a buffer of its exact size, because a view would keep a whole zlib chunk in memory.
    const inflated = gunzipSync(message, { maxOutputLength: limit });
    return Buffer.from(new Uint8Array(inflated).buffer);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_BUFFER_TOO_LARGE')
      return { code: STATUS.internal, message: 'a compressed message is no gzip' };
    return { code: STATUS.resourceExhausted, message: `a message is too large once inflated; the limit is ${limit}` };
  }
}

/** Compresses a message. Returns undefined if it should be sent uncompressed. */
export function deflate(message: Buffer): Buffer | undefined {
  if (message.length < DEFLATED.min || message.length > DEFLATED.max) return undefined;
  const deflated = gzipSync(message, { level: constants.Z_BEST_SPEED });
  return deflated.length < message.length ? deflated : undefined;
}
