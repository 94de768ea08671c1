/** Commands of version 9, as the learners of release 0.3.0 proposed them. No learner reports their results, so they are read from the log. */
import { decodeCommand } from '#shared/kv/command.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import type { SessionLimits } from '#shared/machine/sessions.ts';
import { Command } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import type { Request } from '../../linear/store/messages.ts';

export interface OldRequest {
  readonly slot: number;
  /** The number of the client's call. */
  readonly call: number;
  readonly request: Request;
}

/**
 * Encodes a request as a version 9 command. With `markAbove: 1`, a deletion of several keys stores a mark instead of
 * its events, and every third command begins with a short sweep. The conversion therefore meets half-finished deletions
 * and compactions.
 */
export function encodeOldCommand(call: number, request: Request): Uint8Array {
  const sweep = { request: { $case: 'sweep', value: { events: 2 } } } as const;
  const requests = [...(call % 3 === 0 ? [sweep] : []), { authRevision: BigInt(call), request }];
  return Command.encode(Command.fromPartial({ version: 9, markAbove: 1, requests })).finish();
}

export class OldCommands {
  readonly #sessions: Sessions;
  readonly #chosen: (slot: number) => Uint8Array;

  constructor(limits: SessionLimits, chosen: (slot: number) => Uint8Array) {
    this.#sessions = new Sessions(limits);
    this.#chosen = chosen;
  }

  /**
   * Yields the version 9 requests below slot `end` that have not been yielded yet, skipping those that the session
   * table rejects.
   */
  *takeBelow(end: number): Iterable<OldRequest> {
    for (let slot = this.#sessions.next; slot < end; slot++) {
      const entry = decodeEntry(this.#chosen(slot));
      if (entry.kind === 'unknown') throw new Error(`slot ${slot} of the store holds an entry of an unknown kind`);
      const { kind } = this.#sessions.apply(slot, entry);
      if (kind !== 'applied' || entry.kind !== 'command' || decodeCommand(entry.payload) !== undefined) continue;
      for (const { authRevision, request } of Command.decode(entry.payload).requests)
        if (request?.$case !== 'sweep') yield { slot, call: Number(authRevision), request: request as Request };
    }
  }
}
