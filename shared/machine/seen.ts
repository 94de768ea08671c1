/**
 * A command whose sender gave up may still enter its log, for example when a paused learner goes on. It must not undo what was done since.
 * So a state machine counts its changes, and notes with each thing the count at which it last changed. The sender reads the count, and names
 * it in the field "seen". The command is refused if its thing has changed since.
 */
import { wholeNumber } from './json.ts';

export interface Seen {
  /** The count that the sender read. Null: it named none. Undefined: a stored command without the field. */
  readonly seen?: number | null;
}

/** The result of a command that came too late. */
export interface Late {
  readonly refused: string;
  readonly late: true;
}

export function seenIn({ seen }: Readonly<Record<string, unknown>>): Seen {
  const count = seen === null ? null : wholeNumber(seen, 0);
  return count === undefined ? {} : { seen: count };
}

/** Undefined if the command is in time. `changed`: the count at which its thing last changed. `what`: what has happened then, for people. */
export function lateness({ seen }: Seen, changed: number | undefined, what: string): Late | undefined {
  if (typeof seen !== 'number' || (changed ?? 0) <= seen) return undefined;
  return { refused: `${what} since this command was sent. Check the present state, and send it again`, late: true };
}

/**
 * The count with this command. It is undefined until a command has the field, so that stored commands without it lead to the rows that they
 * always had: JSON leaves out what is undefined.
 */
export function countWith({ seen }: Seen, count: number | undefined): number | undefined {
  return seen === undefined && count === undefined ? undefined : (count ?? 0) + 1;
}
