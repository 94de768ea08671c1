/**
 * Reads and the end of a log. A linearizable read waits at the barrier (R13); any other read answers what is applied here.
 *
 * A log exists from its first proposal on. A read of an unknown log is NOT_FOUND; the end of such a log is slot 0; a subscription to it
 * waits.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { LearnerNode } from '../node.ts';
import { readRange } from '#shared/wire/codec/client.ts';
import { logName } from '#shared/wire/codec/fields.ts';
import type { LearnedEntry } from '#shared/wire/gen/synod/v1/learner.ts';
import type { EndRequest, EndResponse, ReadRequest, ReadResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { scheduled, waitMsOf } from './calls.ts';
import type { Resources } from './calls.ts';
import { firstSlot, isShown, toLearnedEntry } from './entries.ts';
import type { Call } from '#shared/wire/calls.ts';

/** Maximum entries, and approximate maximum bytes, in one response. */
const ENTRIES_MAX = 1_000;
const BYTES_MAX = 1024 * 1024;
/** Limit for the slots that are examined for one answer. */
const SCAN_SLOTS = 10_000;

export class Reads {
  readonly #node: LearnerNode;
  readonly #resources: Resources;

  constructor(node: LearnerNode, resources: Resources) {
    this.#resources = resources;
    this.#node = node;
  }

  async read(request: ReadRequest, call: Call): Promise<ReadResponse> {
    const log = logName(request.log);
    const { from, to } = readRange(request.from, request.to);
    const { barrier } = this.#node;
    if (!request.linearizable)
      return scheduled(this.#resources, call, () => this.#answer(request, log, from, to, undefined));
    // Fail at once if the requested slots are lost. A proposer runs only a few reads at a time, so one that waits in
    // vain blocks other logs.
    if ((to ?? Infinity) > (this.#node.missing.gapOf(log) ?? Infinity) && this.#node.missing.isLost(log))
      throw lostError(log);
    const end = await barrier.linearizable(log, to ?? Infinity, waitMsOf(call, this.#resources));
    return scheduled(this.#resources, call, () => this.#answer(request, log, from, to, end));
  }

  /** Builds the response to a read. `end` is the log's end according to a quorum, or undefined for a local read. */
  #answer(
    request: ReadRequest,
    log: string,
    from: number,
    to: number | undefined,
    end: number | undefined,
  ): ReadResponse {
    const { replica, followed } = this.#node;
    if (replica.progress(log) === undefined) {
      followed.requireUnstopped(log);
      this.#requireNoGap(log);
      throw notFound(log, end === 0);
    }
    const limit = request.limit === 0 ? ENTRIES_MAX : Math.min(request.limit, ENTRIES_MAX);
    const page = this.#page(log, firstSlot(replica, log, from), to, limit, request.all);
    // An empty page means the end of the log. So throw instead if the log is stopped here or its later slots are
    // missing.
    if (page.entries.length > 0 || page.next < page.applied) return page;
    followed.requireUnstopped(log, to);
    if ((to ?? Infinity) > page.applied) this.#requireNoGap(log);
    return page;
  }

  #requireNoGap(log: string): void {
    if (this.#node.missing.gapOf(log) === undefined) return;
    throw this.#node.missing.isLost(log) ? lostError(log) : lackingError(log, this.#node);
  }

  /** Returns the log's end according to a quorum, without waiting until those slots are applied here. */
  async end(request: EndRequest, call: Call): Promise<EndResponse> {
    const log = logName(request.log);
    const { replica, barrier } = this.#node;
    const end = await barrier.end(log, waitMsOf(call, this.#resources));
    return { end, applied: replica.progress(log)?.next ?? 0 };
  }

  #page(log: string, from: number, to: number | undefined, limit: number, all: boolean): ReadResponse {
    const { replica } = this.#node;
    const applied = replica.progress(log)?.next ?? 0;
    const end = Math.min(applied, to ?? applied);
    const entries: LearnedEntry[] = [];
    let next = from;
    let bytes = 0;
    while (next < end && next - from < SCAN_SLOTS && entries.length < limit && bytes < BYTES_MAX) {
      const slots = Math.min(end - next, all ? limit - entries.length : ENTRIES_MAX);
      const page = replica.read(log, next, { slots, bytes: BYTES_MAX - bytes });
      if (page.length === 0) break;
      for (const stored of page) {
        if (entries.length >= limit) break;
        next = stored.slot + 1;
        bytes += stored.bytes.length;
        if (all || isShown(stored)) entries.push(toLearnedEntry(stored));
      }
    }
    return { entries, next, applied, first: replica.progress(log)?.first ?? 0 };
  }
}

/**
 * Builds the error for an unknown log. `nowhere` is true if a quorum of acceptors has no vote in it; otherwise only
 * this learner is known to lack it.
 */
function notFound(log: string, nowhere: boolean): SynodError {
  return new SynodError(
    'NOT_FOUND',
    nowhere
      ? `there is no log "${log}": a quorum of acceptors knows no vote in it; a log is made by its first proposal`
      : `log "${log}" is not known at this learner: a log is made by its first proposal, and a learner may be behind the others; a linearizable read asks a quorum of acceptors`,
  ).because(nowhere ? 'no-such-log' : undefined);
}

function lostError(log: string): SynodError {
  return new SynodError('FAILED_PRECONDITION', lostText(log));
}

function lostText(log: string): string {
  return `acceptors have dropped values of log "${log}" that no learner has. Bring back a learner that had them, or see docs/run/backup.md`;
}

/**
 * Builds the error for a client that has reached this learner's last slot of a log whose later slots the acceptors have
 * trimmed. It is UNAVAILABLE even if those slots are lost, so that a subscriber keeps retrying until they are back.
 */
export function lackingError(log: string, node: Pick<LearnerNode, 'waitsFor' | 'missing'>): SynodError {
  const why = node.missing.isLost(log) ? lostText(log) : node.waitsFor(log);
  return new SynodError('UNAVAILABLE', `log "${log}" does not end at this learner's last slot: ${why}`).because(
    'log-incomplete',
  );
}
