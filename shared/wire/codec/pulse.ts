/** Pulses on the streams to an acceptor (`SessionRequest.pulse`). They only tell people who hears whom. */
import { SessionRequest } from '../gen/synod/v1/acceptor.ts';
import { asBuffer } from './fields.ts';

/** A frame for either stream and either direction: the field has one number in all four. */
export function encodePulse(pulse: number): Buffer {
  return asBuffer(SessionRequest.encode({ hello: undefined, messages: [], pulse }).finish());
}

/** A part of a decoded frame. */
export interface Pulsed {
  readonly pulse?: number;
}

export function readPulse({ pulse }: { readonly pulse?: number | undefined }): Pulsed {
  return pulse === undefined ? {} : { pulse };
}
