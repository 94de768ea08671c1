/**
 * The IPC channel between the console and the `npm start` process that launched it (services/local/console.ts). The
 * console runs as a separate process so that its bugs cannot take the cluster down. It therefore has to ask the
 * members' parent to pause, kill or restart them.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Code, Outcome } from '#shared/base/errors.ts';
import type { Role } from './api/protocol.ts';
import type { Processes } from './server/route.ts';

export type FaultedList = Awaited<ReturnType<Processes['listFaulted']>>;

export interface Order {
  readonly what: 'kill' | 'pause' | 'revive';
  readonly role: Role;
  readonly id: number;
}

/**
 * A message to the supervisor: the console's URL, or a numbered call. A call without an `order` only asks which members
 * are paused or killed.
 */
export type FromConsole = { readonly url: string } | { readonly call: number; readonly order?: Order | undefined };

export interface FromSupervisor {
  readonly call: number;
  readonly faulted: FaultedList;
  readonly error?: { readonly code: Code; readonly message: string; readonly outcome: Outcome };
}

export interface Supervisor {
  readonly processes: Processes;
  readonly announce: (url: string) => void;
}

/** Connects to the supervisor. Returns undefined unless `npm start` launched this process. */
export function connectSupervisor(self: NodeJS.Process): Supervisor | undefined {
  if (self.send === undefined || self.env['SYNOD_SUPERVISED'] !== '1') return undefined;
  const waiting = new Map<number, (answer: FromSupervisor) => void>();
  let calls = 0;
  const giveUp = (): void => {
    const error = {
      code: 'UNAVAILABLE',
      message: 'the process that runs the cluster is gone',
      outcome: 'unknown',
    } as const;
    for (const [call, answer] of waiting) answer({ call, faulted: [], error });
  };
  const send = (message: FromConsole): void => {
    self.send?.(message, undefined, {}, (error) => error === null || giveUp());
  };
  self.on('disconnect', giveUp).on('message', (answer: FromSupervisor) => waiting.get(answer.call)?.(answer));
  const ask = async (order?: Order): Promise<FaultedList> => {
    const call = calls++;
    const { faulted, error } = await new Promise<FromSupervisor>((resolve) => {
      waiting.set(call, resolve);
      send({ call, order });
    });
    waiting.delete(call);
    if (error !== undefined) throw new SynodError(error.code, error.message, error.outcome);
    return faulted;
  };
  return {
    announce: (url) => send({ url }),
    processes: {
      signal: (role, id, what) => ask({ what, role, id }).then(() => undefined),
      revive: (role, id) => ask({ what: 'revive', role, id }).then(() => undefined),
      listFaulted: () => ask(),
    },
  };
}
