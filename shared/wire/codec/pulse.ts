/**
 * Heartbeats ("pulses") on the streams to an acceptor. The acceptor echoes them, which shows in which directions a link
 * works.
 */
import { encodeField } from './framing.ts';

/** The field number of `pulse`, which is the same in the requests and responses of both Session and Follow. */
export const PULSE = 15;

/** Encodes a frame with only a pulse. It is valid on both streams, in both directions. */
export function encodePulse(pulse: number): Buffer {
  return encodeField(PULSE, pulse);
}

/** A decoded frame that may carry a pulse. */
export interface Pulsed {
  readonly pulse?: number;
}

export function readPulse({ pulse }: { readonly pulse?: number | undefined }): Pulsed {
  return pulse === undefined ? {} : { pulse };
}

interface AcceptorFrame extends Pulsed {
  readonly welcome: unknown;
  readonly messages: readonly unknown[];
  readonly configuration?: unknown;
  readonly position?: number;
}

/**
 * Returns the pulse of an acceptor's frame, and whether that is all the frame contains; undefined if it has no pulse.
 */
export function pulseOf(frame: AcceptorFrame): { readonly value: number; readonly isAlone: boolean } | undefined {
  const { pulse, welcome, messages, configuration, position = -1 } = frame;
  if (pulse === undefined) return undefined;
  const isAlone = welcome === undefined && messages.length === 0 && configuration === undefined && position < 0;
  return { value: pulse, isAlone };
}
