/** Heartbeats on the streams to an acceptor (`SessionRequest.pulse`). They tell who hears whom. */
import { encodeField } from './framing.ts';

/** The number of the field, which is the same in both streams and both directions. */
export const PULSE = 15;

/** Makes a frame for any of the four. */
export function encodePulse(pulse: number): Buffer {
  return encodeField(PULSE, pulse);
}

/** A part of a decoded frame. */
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

/** The heartbeat of an acceptor's frame, if it has one, and whether the frame holds nothing else. */
export function pulseOf(frame: AcceptorFrame): { readonly value: number; readonly isAlone: boolean } | undefined {
  const { pulse, welcome, messages, configuration, position = -1 } = frame;
  if (pulse === undefined) return undefined;
  const isAlone = welcome === undefined && messages.length === 0 && configuration === undefined && position < 0;
  return { value: pulse, isAlone };
}
