/**
 * The frames of a proposer's or a learner's stream. These hear of a new configuration (R17) some syncs before its acceptors speak. A hello
 * that was refused would cost them a warning and a random wait, so it waits here.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { Fifo } from '../../../shared/base/fifo.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';

/** How long a hello waits: less than its sender does for the welcome. Milliseconds. */
const HELLO_MS = 1_500;
/** It is tried again after this part of the time that it has waited. */
const AGAIN_PART = 0.05;
/** Messages of one stream that are handled before it waits for the next turn of the event loop. */
const MESSAGES_A_TURN = 2_000;

export interface Receiver {
  readonly isClosed: () => boolean;
  /** Whether the stream has no welcome yet, and this hello names a later configuration than the first. It has changed nothing. */
  readonly mayWait: (frame: Buffer) => boolean;
  readonly onFrame: (frame: Buffer) => void;
  readonly onError: (error: unknown) => void;
}

export function isLater(hello: Header | undefined): boolean {
  return (hello?.configurationNumber ?? 1) > 1;
}

export function receiveFrames(clock: Clock, receiver: Receiver): (frame: Buffer) => void {
  /** Why the hello waits. */
  let refusal: SynodError | undefined;
  // It is tried, not only put aside: what a learner remembers of this acceptor must count before the acceptor speaks (R5).
  const receive = (frame: Buffer, since?: number): void => {
    refusal = undefined;
    if (receiver.isClosed()) return;
    try {
      receiver.onFrame(frame);
    } catch (error) {
      const began = since ?? clock.now();
      const waitedMs = clock.now() - began;
      const isEarly = error instanceof SynodError && error.code === 'UNAVAILABLE' && waitedMs < HELLO_MS;
      if (!isEarly || (since === undefined && !receiver.mayWait(frame))) return receiver.onError(error);
      refusal = error;
      clock.after(2 + AGAIN_PART * waitedMs, () => {
        receive(frame, began);
      });
    }
  };
  return (frame) => {
    if (refusal === undefined) receive(frame);
    // Its sender does not wait for the welcome.
    else if (!receiver.isClosed()) receiver.onError(refusal);
  };
}

/**
 * R14: a frame can hold more than 100,000 messages. The returned function takes those of each frame, and hands them to `onMessage` in their
 * order. After every `MESSAGES_A_TURN`, the stream and the rest wait for the next turn. An empty frame counts as one message.
 */
export function inTurns<Message>(
  stream: { pause(): unknown; resume(): unknown },
  { onMessage, onError }: Pick<Receiver, 'onError'> & { readonly onMessage: (message: Message) => void },
): (messages: readonly Message[]) => void {
  const waiting = new Fifo<Message>();
  let left = MESSAGES_A_TURN;
  let isPaused = false;
  const handle = (): void => {
    for (; left > 0 && waiting.length > 0; left--) {
      try {
        onMessage(waiting.shift() as Message);
      } catch (error) {
        onError(error);
      }
    }
    if (left > 0 || isPaused) return;
    isPaused = true;
    stream.pause();
    setImmediate(() => {
      [left, isPaused] = [MESSAGES_A_TURN, false];
      handle();
      if (left > 0) stream.resume();
    });
  };
  return (messages) => {
    if (messages.length === 0) left--;
    for (const message of messages) waiting.push(message);
    handle();
  };
}
