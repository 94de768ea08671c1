/** Lets the test process call a store from inside a namespace. relay-main.ts runs there, and makes the calls. */
import { join } from 'node:path';
import type { TlsFiles } from '#shared/client/tls.ts';
import type { StoreRequest, CallResult } from '../linear/store/history.ts';
import type { StoreLink } from '../support/store-clients.ts';
import type { Namespace } from './namespace.ts';

export interface RelayedCall {
  readonly id: number;
  readonly request: StoreRequest;
  readonly timeoutMs: number;
}

export interface RelayedAnswer {
  readonly id: number;
  readonly told: CallResult;
}

export function relayToStore(namespace: Namespace, address: string, tls: TlsFiles): StoreLink {
  const command = [process.execPath, join(import.meta.dirname, 'relay-main.ts'), address, JSON.stringify(tls)];
  const child = namespace.spawn(command, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'], serialization: 'advanced' });
  const waiting = new Map<number, (told: CallResult) => void>();
  const ended = new Promise<never>((_, reject) => {
    child.once('exit', () => reject(new Error(`the relay to ${address} has ended`)));
  });
  // Avoid an unhandled rejection when `close` kills the relay and no call is pending.
  ended.catch(() => undefined);
  child.on('message', ({ id, told }: RelayedAnswer) => {
    waiting.get(id)?.(told);
    waiting.delete(id);
  });
  let count = 0;
  return {
    call(request, timeoutMs) {
      const call: RelayedCall = { id: ++count, request, timeoutMs };
      child.send(call);
      return Promise.race([new Promise<CallResult>((resolve) => waiting.set(call.id, resolve)), ended]);
    },
    close: () => child.kill('SIGKILL'),
  };
}
