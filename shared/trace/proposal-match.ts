/**
 * Decides which events belong to one proposal: those that name it, those about a slot that it was put in, and phase 1 of its log, which
 * covers all slots. A value may be put in a slot again at a higher ballot, or in two slots (R12); all of these count.
 */
import { copyOf } from '#shared/base/bytes.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import type { AnyTraceEvent, ProposalId } from '#shared/wire/codec/trace.ts';

/** The values of the slots that an event is about. Called only if a trace follows one proposal. */
export type TracedBatches = () => readonly TracedBatch[];
export interface TracedBatch {
  readonly first: number;
  readonly values: readonly Uint8Array[];
}

/** The proposals in the slots that an event is about. */
export type TracedProposals = () => readonly { readonly slot: number; readonly id: ProposalId }[];

/** Decodes the values when they are first needed, and once for all followers. */
export function proposalsIn(batches: TracedBatches): TracedProposals {
  let found: { slot: number; id: ProposalId }[] | undefined;
  return () => {
    if (found !== undefined) return found;
    found = [];
    for (const { first, values } of batches())
      for (const [at, bytes] of values.entries()) {
        const id = decodeProposalId(bytes);
        if (id !== undefined) found.push({ slot: first + at, id });
      }
    return found;
  };
}

/** Events about a whole log. */
const WHOLE_LOG: ReadonlySet<string> = new Set<AnyTraceEvent['kind']>([
  'campaign',
  'leader',
  'promised',
  'opened',
  'closed',
]);
const WHOLE_LOG_MESSAGES: ReadonlySet<string> = new Set<NonNullable<AnyTraceEvent['message']>>([
  ...(['ask', 'prepare', 'would-promise', 'promise', 'take-over', 'resign', 'any', 'opened'] as const),
]);
/**
 * Maximum number of slots that are tracked for one proposal. More would indicate a problem that other diagnostics show.
 */
const SLOTS_MAX = 64;

export class ProposalMatch {
  readonly #id: ProposalId;
  #log: string | undefined;
  /** The slots that hold the proposal. Each includes its log, because an id is unique only within one log. */
  readonly #slots: { readonly log: string; readonly slot: number }[] = [];

  constructor(id: ProposalId, log: string | undefined) {
    this.#id = id;
    this.#log = log;
  }

  wants(event: AnyTraceEvent, proposals: TracedProposals | undefined): boolean {
    if (event.proposal !== undefined && sameProposal(event.proposal, this.#id)) {
      this.#log ??= event.log;
      return true;
    }
    if (proposals !== undefined) this.#search(event.log, proposals);
    const slots = this.#slots.filter(({ log }) => log === event.log);
    if (event.log === '' || (event.log !== this.#log && slots.length === 0)) return false;
    const { first, count } = event;
    if (isWholeLog(event)) return true;
    return first !== undefined && slots.some(({ slot }) => first <= slot && slot < first + count);
  }

  #search(log: string, proposals: TracedProposals): void {
    for (const { slot, id } of proposals()) {
      if (!sameProposal(id, this.#id)) continue;
      this.#log ??= log;
      const isKnown = this.#slots.some((each) => each.log === log && each.slot === slot);
      if (this.#slots.length < SLOTS_MAX && !isKnown) this.#slots.push({ log, slot });
    }
  }
}

function isWholeLog(event: AnyTraceEvent): boolean {
  const { kind, message, phase, first } = event;
  if (WHOLE_LOG.has(kind) || WHOLE_LOG_MESSAGES.has(message ?? '')) return true;
  return phase === 'prepare' || (message === 'reject' && first === undefined);
}

/** The id in an entry; undefined for no-ops, session openings, and bytes that are not an entry. */
export function decodeProposalId(entry: Uint8Array): ProposalId | undefined {
  try {
    const decoded = decodeEntry(entry);
    if (decoded.kind === 'command')
      return { client: decoded.client, session: decoded.session, sequence: decoded.sequence };
    if (decoded.kind === 'decree') return { client: decoded.client, session: 0, sequence: 0 };
  } catch {
    // Ignore an undecodable entry. The learner that applies it reports the error.
  }
  return undefined;
}

/** The beginning of a client's payload; undefined for entries without one. */
export function decodePayloadPrefix(entry: Uint8Array, bytesMax: number): Uint8Array | undefined {
  try {
    const decoded = decodeEntry(entry);
    // Copied, because a view would keep the whole received frame in memory.
    if ('payload' in decoded) return copyOf(decoded.payload.subarray(0, endOfText(decoded.payload, bytesMax)));
  } catch {
    // Ignore an undecodable entry. The learner that applies it reports the error.
  }
  return undefined;
}

/** Returns `end`, moved back if needed so that it does not split a UTF-8 character. */
function endOfText(bytes: Uint8Array, end: number): number {
  let at = end;
  while (at > end - 4 && at > 0 && ((bytes[at] ?? 0) & 0xc0) === 0x80) at--;
  return at;
}

function sameProposal(a: ProposalId, b: ProposalId): boolean {
  return a.sequence === b.sequence && a.session === b.session && a.client === b.client;
}
