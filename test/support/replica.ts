/** Listens to one kind of a replica's events. */
import type { Command } from '#shared/machine/entry.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ReplicaEvent } from '#shared/replica/types.ts';

export function onEvent<K extends ReplicaEvent['kind']>(
  store: Replica,
  kind: K,
  listener: (event: Extract<ReplicaEvent, { kind: K }>) => unknown,
): void {
  store.listen((event) => {
    if (event.kind === kind) listener(event as Extract<ReplicaEvent, { kind: K }>);
  });
}

/** Listens to the results of state machine commands. Results of stores are not byte arrays, and are skipped. */
export function onResult(
  store: Replica,
  listener: (log: string, slot: number, command: Command, result: Uint8Array) => unknown,
): void {
  onEvent(store, 'result', ({ log, slot, command, result }) => {
    if (result instanceof Uint8Array) listener(log, slot, command, result);
  });
}
