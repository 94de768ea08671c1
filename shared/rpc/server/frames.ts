/** The constants of HTTP/2 (RFC 9113, sections 6 and 7). */
import type { Refusal } from './limits.ts';

export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goAway: 7,
  window: 8,
  continuation: 9,
} as const;

export const FLAG = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;

export const CODE = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refused: 7,
  cancel: 8,
  compression: 9,
  calm: 11,
} as const;
export type ErrorCode = (typeof CODE)[keyof typeof CODE];

export const SETTING = {
  tableBytes: 1,
  push: 2,
  streams: 3,
  window: 4,
  frameBytes: 5,
  headerBytes: 6,
} as const;

/** The connection preface, which a client sends before its first frame. */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
/** The size of a frame header. */
export const HEAD_BYTES = 9;
/** The largest frame payload that every peer must accept. */
export const PAYLOAD_BYTES_MAX = 16_384;
/** The initial flow-control window, before any SETTINGS or WINDOW_UPDATE. */
export const WINDOW_BYTES = 65_535;
export const WINDOW_BYTES_MAX = 2 ** 31 - 1;
export const STREAM_MAX = 2 ** 31 - 1;

/** The peer violated the protocol or exceeded a limit. The connection is closed with this HTTP/2 error code. */
export class ConnectionError extends Error {
  override readonly name = 'ConnectionError';
  readonly code: ErrorCode;
  readonly refusal: Refusal;

  constructor(code: ErrorCode, message: string, refusal: Refusal = 'protocol') {
    super(message);
    this.code = code;
    this.refusal = refusal;
  }
}

export function requireLength(isRight: boolean): void {
  if (!isRight) throw new ConnectionError(CODE.frameSize, 'a frame has a wrong length');
}

export function requireStream(isRight: boolean): void {
  if (!isRight) throw new ConnectionError(CODE.protocol, 'a frame belongs to the wrong stream');
}

interface Settings {
  /** Every SETTINGS_HEADER_TABLE_SIZE value in the frame, in order. */
  readonly tableBytes: number[];
  readonly window: number | undefined;
  readonly streams: number | undefined;
}

/** Parses a SETTINGS payload and returns the settings that we use. Throws if a value is illegal. */
export function readSettings(payload: Buffer): Settings {
  let streams: number | undefined;
  const tableBytes: number[] = [];
  let window: number | undefined;
  for (let at = 0; at < payload.length; at += 6) {
    const value = payload.readUInt32BE(at + 2);
    switch (payload.readUInt16BE(at)) {
      case SETTING.tableBytes:
        tableBytes.push(value);
        break;
      case SETTING.streams:
        streams = value;
        break;
      case SETTING.push:
        if (value > 1) throw new ConnectionError(CODE.protocol, `the setting for pushes is ${value}`);
        break;
      case SETTING.window:
        if (value > WINDOW_BYTES_MAX) throw new ConnectionError(CODE.flowControl, `a window has ${value} bytes`);
        window = value;
        break;
      case SETTING.frameBytes:
        if (value < PAYLOAD_BYTES_MAX || value > 2 ** 24 - 1)
          throw new ConnectionError(CODE.protocol, `frames have ${value} bytes`);
    }
  }
  return { tableBytes, window, streams };
}
