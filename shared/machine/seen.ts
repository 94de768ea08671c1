/**
 * Optimistic concurrency control for the built-in state machines. A command may enter its log long after its sender
 * timed out, for example when a paused learner resumes, and must not undo later changes. So a machine counts its
 * changes, and records for each item (a log or a store) the count at its last change. The sender reads the count and
 * passes it in the field "seen". The command is refused if its item has changed since.
 */
import { wholeNumber } from './json.ts';

export interface Seen {
  /**
   * The change count that the sender read. Null if it gave none; undefined in stored commands that predate this field.
   */
  readonly seen?: number | null;
}

/** The result of a command that was refused because its item changed after the sender read it. */
export interface Late {
  readonly refused: string;
  readonly late: true;
}

export function parseSeen({ seen }: Readonly<Record<string, unknown>>): Seen {
  const count = seen === null ? null : wholeNumber(seen, 0);
  return count === undefined ? {} : { seen: count };
}

/**
 * Returns a refusal if the command's item changed after the sender read it, and otherwise undefined. `changed` is the
 * count at the item's last change, and `what` describes that change for the error message.
 */
export function refuseIfStale({ seen }: Seen, changed: number | undefined, what: string): Late | undefined {
  if (typeof seen !== 'number' || (changed ?? 0) <= seen) return undefined;
  return { refused: `${what} since this command was sent. Check the present state, and send it again`, late: true };
}

/**
 * Returns the change count after this command. It stays undefined until the first command with a "seen" field, so that
 * replaying older commands produces the same rows as before (JSON omits undefined fields).
 */
export function nextChangeCount({ seen }: Seen, count: number | undefined): number | undefined {
  return seen === undefined && count === undefined ? undefined : (count ?? 0) + 1;
}
