/**
 * The sources that a consumer can read: the entries of a log, or the events of a state machine. Both throw instead of
 * skipping items that have been discarded.
 */
import { hasReason } from '#shared/base/errors.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { isTransient, retry } from '#shared/base/retry.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { machineLog } from '#shared/machine/machines.ts';
import { realClock } from '#shared/process/clock.ts';
import { MS_MAX } from '../arguments.ts';
import { ClientError } from '../errors.ts';
import { EVENTS } from '../machine/events.ts';
import type { EventPage } from '../machine/events.ts';
import type { Emitted } from '../machine/types.ts';
import { callBackoff } from '../retry.ts';
import type { CallOptions, Entry, Page, ReadOptions, Stream, SubscribeOptions } from '../types.ts';

export interface Source<Item> {
  /** The source's name in the key that stores a consumer's position. */
  readonly name: string;
  /** The unit of a position, for error messages. */
  readonly unit: 'slot' | 'event';
  itemsFrom(position: number, signal: AbortSignal): AsyncIterable<Item>;
  positionOf(item: Item): number;
  /**
   * Returns a fingerprint that distinguishes an item from all others, even those of other clusters. It has only
   * letters, digits and underscores.
   */
  markOf(item: Item): string;
  /**
   * Returns a message if the item at this position has a different mark. Returns undefined if it matches or has been
   * discarded.
   */
  findMismatch(position: number, mark: string, options: CallOptions): Promise<string | undefined>;
}

/** The methods of the client that a source uses. */
export interface Learners {
  subscribe(log: string, options: SubscribeOptions): Stream<Entry>;
  read(log: string, options: ReadOptions): Promise<Pick<Page, 'entries' | 'first'>>;
  askWithSlot(
    machine: string,
    question: Uint8Array,
    options: CallOptions,
  ): Promise<{ answer: Uint8Array; applied: number }>;
}

function missedError(what: string, first: number): ClientError {
  const message = `this consumer has missed ${what} below ${first}, which are no longer kept`;
  return new ClientError('OUT_OF_RANGE', message, 'none').because('values-dropped');
}

export function logSource(learners: Learners, log: string): Source<Entry> {
  const markOf = ({ client, session, sequence }: Entry): string => `${client}_${session}_${sequence}`;
  return {
    name: log,
    unit: 'slot',
    positionOf: ({ slot }) => slot,
    markOf,
    async *itemsFrom(from, signal) {
      // A subscription from slot 0 silently starts at the first retained slot. Ask for all entries, including no-ops,
      // so that the first one reveals whether the log was trimmed.
      let isFirst = from === 0;
      for await (const entry of learners.subscribe(log, { from, all: from === 0, signal })) {
        if (isFirst && entry.slot > 0) throw missedError(`the slots of log "${log}"`, entry.slot);
        isFirst = false;
        if (entry.effect === 'applied' && entry.kind !== 'session') yield entry;
      }
    },
    async findMismatch(slot, mark, options) {
      // `read` does not accept an infinite time limit.
      const limit = options.timeoutMs === Infinity ? { timeoutMs: MS_MAX } : {};
      try {
        const { entries, first } = await learners.read(log, { ...options, ...limit, from: slot, to: slot + 1 });
        if (first > slot || entries.some((entry) => markOf(entry) === mark)) return undefined;
      } catch (error) {
        // The entry is trimmed, or the log has stopped. If that affects the consumer, its subscription reports it.
        if (error instanceof ClientError && ['OUT_OF_RANGE', 'FAILED_PRECONDITION'].includes(error.code))
          return undefined;
        // A log that does not exist counts as a mismatch. Check the reason, because a log that was ended also has the
        // code NOT_FOUND.
        if (!hasReason(error, 'no-such-log')) throw error;
      }
      return `slot ${slot} of log "${log}" does not hold the entry that this consumer committed there`;
    },
  };
}

export function eventSource<Event>(learners: Learners, machine: string, closed: AbortSignal): Source<Emitted<Event>> {
  /** Reads a page of events, and keeps retrying through an outage, as a subscription does. */
  const readPage = async (from: number, signal?: AbortSignal): Promise<EventPage<Event> & { applied: number }> => {
    const next = (error: SynodError): 'later' | 'never' => (isTransient(error) && !closed.aborted ? 'later' : 'never');
    const { answer, applied } = await retry(
      { clock: realClock, backoff: callBackoff(), effect: 'none', signal, next },
      () => learners.askWithSlot(machine, encodeJson({ [EVENTS]: from }), signal ? { signal } : {}),
    );
    return { ...(decodeJson(answer) as EventPage<Event>), applied };
  };
  const waitForCommand = async (from: number, signal: AbortSignal): Promise<void> => {
    const commands = learners.subscribe(machineLog(machine), { from, signal });
    try {
      await commands.next();
    } catch (error) {
      // A trimmed slot means that later commands have run, so there may be new events to read.
      if (!hasReason(error, 'values-dropped')) throw error;
    } finally {
      await commands.return();
    }
  };
  return {
    name: `synod.events.${machine}`,
    unit: 'event',
    positionOf: ({ number }) => number,
    markOf: ({ time }) => String(time),
    async *itemsFrom(start, signal) {
      for (let from = start; !signal.aborted;) {
        const { first, next, events, applied } = await readPage(from, signal).catch((error: unknown) => {
          if (signal.aborted) return { first: from, next: from, events: [], applied: 0 };
          throw error;
        });
        if (from < first) throw missedError(`the events of "${machine}"`, first);
        yield* events.values().filter(() => !signal.aborted);
        from += events.length;
        if (from >= next) await waitForCommand(applied, signal);
      }
    },
    async findMismatch(number, mark, { signal }) {
      const { first, events } = await readPage(number, signal);
      if (number < first || String(events[0]?.time) === mark) return undefined;
      return `event ${number} of "${machine}" is not the one that this consumer committed`;
    },
  };
}
