/** What `synodctl propose` prints: each value where it was chosen, and what happens to it on its way. */
import { ClientError } from '../../../shared/client/index.ts';
import { formatProposalId } from '../../../shared/client/proposal-id.ts';
import type {
  Decided,
  Progress,
  ProposalId,
  ProposeStream,
  Proposed,
  StreamAnswer,
} from '../../../shared/client/index.ts';
import { formatBallot } from '../../../shared/paxos/ballot.ts';
import { showName, countText } from '../../../shared/ops/text.ts';
import { jsonValue, showValue } from '../../../shared/ops/values.ts';
import type { Output } from '../output.ts';

/** Numbers of values, from the first to the last. */
type Range = [number, number];
export type Ranges = readonly Readonly<Range>[];

/** Prints answers in the order in which the values were given, as soon as they are known. */
export class Printer {
  /** Why the first value that was not chosen was not. */
  error: ClientError | undefined;
  /** Values of which nobody knows whether they were chosen, and those that were not. */
  readonly unknown: Range[] = [];
  readonly refused: Range[] = [];
  /** No value of `unknown` is in a slot below this one. */
  unknownFrom = Infinity;
  readonly #output: Output;
  readonly log: string;
  /** What the values are to whoever gave them: lines or values. */
  readonly unit: string;
  readonly #base64: boolean;
  readonly #isQuiet: boolean;
  readonly #values = new Map<number, { readonly value: Uint8Array; readonly from: number }>();
  readonly #answers = new Map<number, Proposed | ClientError>();
  #sent = 0;
  #printed = 0;
  #chosen = 0;
  #nextSlot = 0;
  #stream: ProposeStream | undefined;

  constructor(output: Output, log: string, base64: boolean, unit: string, isQuiet = false) {
    this.#output = output;
    this.log = log;
    this.unit = unit;
    this.#base64 = base64;
    this.#isQuiet = isQuiet;
  }

  /** Values given so far. */
  get count(): number {
    return this.#sent;
  }

  get chosen(): number {
    return this.#chosen;
  }

  /** The slot after the last one in which a value was chosen. */
  get nextSlot(): number {
    return this.#nextSlot;
  }

  /** The answers come from this stream. */
  of(stream: ProposeStream): ProposeStream {
    return (this.#stream = stream);
  }

  /** What is to be called with the progress of proposals, where it is wanted. */
  telling(wanted: boolean): { onProgress: ((sequence: number, progress: Progress) => void) | undefined } {
    const began = performance.now();
    if (!wanted) return { onProgress: undefined };
    return {
      onProgress: (sequence, progress) => {
        this.#told(sequence, progress, performance.now() - began);
      },
    };
  }

  #told(sequence: number, progress: Progress, ms: number): void {
    // The line of the proposal itself says it.
    if (progress.kind === 'chosen') return;

    const ballot = 'ballot' in progress ? formatBallot(progress.ballot) : null;

    const which = this.#sent > 1 || this.#stream !== undefined ? `value ${sequence}  ` : '';
    this.#output.print(
      { log: this.log, value: sequence, progress: { ...progress, ballot }, ms: round(ms) },
      () => `${showName(this.log)}  ${which}${progressText(progress, ballot)}  after ${round(ms)} ms`,
    );
  }

  /** `from`: `nextSlot` before the value was sent. If the value is chosen, its slot is not below that. */
  sent(value: Uint8Array, from: number): void {
    this.#values.set(++this.#sent, { value, from });
  }

  answered(answer: StreamAnswer): void {
    for (let at = 0; at < answer.count; at++)
      this.#answers.set(
        answer.firstSequence + at,
        answer.kind === 'refused'
          ? answer.error
          : {
              log: this.log,
              id: this.#idOf(answer.firstSequence + at),
              slot: answer.firstSlot + at,
              ballot: answer.ballot,
              leader: answer.leader,
            },
      );
    for (;;) {
      const sequence = this.#printed + 1;
      const result = this.#answers.get(sequence);
      const sent = this.#values.get(sequence);
      if (result === undefined || sent === undefined) return;
      this.#answers.delete(sequence);
      this.#values.delete(sequence);
      this.#printed = sequence;
      if (result instanceof ClientError) this.#onRefused(result, sequence, sent.from);
      else {
        this.#chosen++;
        this.#nextSlot = Math.max(this.#nextSlot, result.slot + 1);
        this.proposed(result, sent.value);
      }
    }
  }

  #idOf(sequence: number): ProposalId {
    return this.#stream?.idOf(sequence) ?? { client: '', session: 0, sequence };
  }

  proposed(where: Proposed, value: Uint8Array, note = ''): void {
    // The exit code does not tell that a decree has another's value.
    if (this.#isQuiet && note === '') return;

    const ballot = where.ballot === undefined ? undefined : formatBallot(where.ballot);
    const { log, slot, leader } = where;
    this.#output.print(
      {
        log,
        slot,
        ballot: ballot ?? null,
        leader: leader ?? null,
        own: note === '',
        id: formatProposalId(where.id),
        ...(where.path === undefined ? {} : { path: where.path, rounds: where.rounds ?? null }),
        ...jsonValue(value, this.#base64),
      },
      () =>
        `${showName(log)}  slot ${slot}  ballot ${ballot ?? '–'}  ${showValue(value, this.#base64)}${wayOf(where)}${note}`,
    );
  }

  decided(decided: Decided): void {
    this.proposed(decided, decided.value, decided.own ? '' : '  (this value was chosen before yours)');
  }

  #onRefused(error: ClientError, sequence: number, from: number): void {
    this.error ??= error;
    if (error.outcome === 'unknown') this.unknownFrom = Math.min(this.unknownFrom, from);
    const ranges = error.outcome === 'unknown' ? this.unknown : this.refused;
    const last = ranges.at(-1);
    if (last?.[1] === sequence - 1) last[1] = sequence;
    else ranges.push([sequence, sequence]);
  }
}

/** The way of a proposal that was sent FAST, for people. */
function wayOf({ path, rounds }: Proposed): string {
  if (path === undefined) return '';
  return `  ${path}${rounds === undefined ? '' : `, ${countText(rounds, 'round')}`}`;
}

function progressText(progress: Exclude<Progress, { kind: 'chosen' }>, ballot: string | null): string {
  switch (progress.kind) {
    case 'forwarded':
      return `forwarded to proposer ${progress.to}`;
    case 'promised':
      return `promised by acceptor ${progress.acceptor}  ballot ${ballot ?? '–'}`;
    case 'accepted':
      return `accepted by acceptor ${progress.acceptor}  slot ${progress.slot}  ballot ${ballot ?? '–'}`;
    case 'untold':
      return 'nothing more is told: too many proposals are watched, or this end reads too slowly';
  }
}

/** Milliseconds with one digit behind the point. */
function round(ms: number): number {
  return Math.round(ms * 10) / 10;
}
