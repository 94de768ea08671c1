import type { ServerWritableStream } from '@grpc/grpc-js';

/**
 * Writes one message. Resolves with true when the transport has accepted it, and with false if the caller is gone. At most one message
 * per stream waits in memory, however slow its reader is (R14).
 */
export function writeTo<T>(stream: ServerWritableStream<unknown, T>, message: T): Promise<boolean> {
  if (stream.cancelled || stream.destroyed) return Promise.resolve(false);
  let resolve: (isSent: boolean) => void;
  const sent = new Promise<boolean>((given) => {
    resolve = given;
  });
  const gone = (): void => {
    resolve(false);
  };
  stream.once('cancelled', gone);
  stream.once('close', gone);
  // No closure may name `message`: it would keep the message, and all rows that it has views of, beside its encoded bytes.
  stream.write(message, (error?: Error | null) => {
    stream.off('cancelled', gone);
    stream.off('close', gone);
    resolve(error === undefined || error === null);
  });
  return sent;
}
