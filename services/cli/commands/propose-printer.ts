/** The output of `synodctl propose`: the slot of each chosen value, and with `--progress` the steps before that. */
import { ClientError } from '#shared/client/index.ts';
import { formatProposalId } from '#shared/client/proposal-id.ts';
import type { Decided, Progress, ProposalId, ProposeStream, Proposed, StreamAnswer } from '#shared/client/index.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import { showName, countText } from '#shared/ops/text.ts';
import { jsonValue, showValue } from '#shared/ops/values.ts';
import type { Output } from '../output.ts';

/** An inclusive range of values, which are numbered from 1 in the order of the input. */
type Range = [number, number];
export type Ranges = readonly Readonly<Range>[];

/** Prints answers in the order in which the values were given, as soon as they are known. */
export class Printer {
  /** The error of the first value that was not chosen. */
  error: ClientError | undefined;
  /** The values whose outcome is unknown, and those that were certainly not chosen. */
  readonly unknown: Range[] = [];
  readonly refused: Range[] = [];
  /** If a value in `unknown` was chosen, its slot is at least this one. */
  unknownFrom = Infinity;
  readonly #output: Output;
  readonly log: string;
  /** The word for a value in messages: "line" or "value". */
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

  /** The number of values sent so far. */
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

  /** Remembers the stream, which knows the id of each proposal, and returns it. */
  attach(stream: ProposeStream): ProposeStream {
    return (this.#stream = stream);
  }

  /** Returns the callback that prints the progress of proposals, if progress is wanted. */
  progressCallback(wanted: boolean): { onProgress: ((sequence: number, progress: Progress) => void) | undefined } {
    const began = performance.now();
    if (!wanted) return { onProgress: undefined };
    return {
      onProgress: (sequence, progress) => {
        this.#printProgress(sequence, progress, performance.now() - began);
      },
    };
  }

  #printProgress(sequence: number, progress: Progress, ms: number): void {
    // The result line of the proposal already says that it was chosen.
    if (progress.kind === 'chosen') return;

    const ballot = 'ballot' in progress ? formatBallot(progress.ballot) : null;

    const which = this.#sent > 1 || this.#stream !== undefined ? `value ${sequence}  ` : '';
    this.#output.print(
      { log: this.log, value: sequence, progress: { ...progress, ballot }, ms: round(ms) },
      () => `${showName(this.log)}  ${which}${progressText(progress, ballot)}  after ${round(ms)} ms`,
    );
  }

  /**
   * Records that a value was sent. `from` is the `nextSlot` from before it was sent, which is a lower bound for its
   * slot.
   */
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
    // Even with `--quiet`, print a decree that another value has won, because the exit code does not show that.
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
        `${showName(log)}  slot ${slot}  ballot ${ballot ?? '–'}  ${showValue(value, this.#base64)}${describePath(where)}${note}`,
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

/** For a Fast Paxos proposal, describes which path it took and in how many rounds. */
function describePath({ path, rounds }: Proposed): string {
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

/** Rounds to one decimal place. */
function round(ms: number): number {
  return Math.round(ms * 10) / 10;
}
