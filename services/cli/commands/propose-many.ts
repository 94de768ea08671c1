/**
 * Proposes many values over one stream, and prints each as it is chosen. If some are not chosen, a single error sums up
 * which.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import type { ProposeStream } from '#shared/client/index.ts';
import { readPayload } from '#shared/wire/codec/client.ts';
import { OK } from '../context.ts';
import { EXIT, PartialError, exitCodeOf, worseCode } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { shellName } from '#shared/ops/text.ts';
import { parseValue } from '#shared/ops/values.ts';
import type { Printer, Ranges } from './propose-printer.ts';

export type Given = string | Uint8Array;

export const NO_VALUES = 'no input: give at least one VALUE, or one per line in a file or on standard input';

const INTERRUPTION = new ClientError('CANCELLED', 'interrupted', 'none');

/**
 * Parses and checks a value. If it is invalid, the error message begins with `place`, such as "line 3 of standard
 * input: ".
 */
export function readValue(given: Given, base64: boolean, place: string): Uint8Array {
  try {
    return readPayload(parseValue(given, base64));
  } catch (error) {
    if (place !== '' && (error instanceof UsageError || error instanceof SynodError))
      throw new UsageError(place + messageOf(error));
    throw error;
  }
}

/**
 * Proposes values as they are read. The stream is opened with the first value, so empty input sends nothing. At the
 * first refused value or on Ctrl-C, it stops, waits for the answers to the values already sent, and throws a
 * PartialError that says where to resume.
 */
export async function proposeMany(
  open: () => ProposeStream,
  values: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  base64: boolean,
  printer: Printer,
  signal: AbortSignal,
): Promise<number> {
  let stream: ProposeStream | undefined;
  /** Why the rest of the input was not sent. */
  let stopped: Error | undefined;
  const sendAll = async (): Promise<void> => {
    for await (const given of values) {
      if (signal.aborted) return;
      const value = readValue(given, base64, `line ${printer.count + 1} of standard input: `);
      stream ??= open();
      const { nextSlot } = printer;
      await stream.write([value]);
      printer.sent(value, nextSlot);
    }
  };
  const interrupted = new Promise<void>((resolve) => {
    signal.addEventListener('abort', () => {
      printer.error ??= INTERRUPTION;
      stream?.close();
      resolve();
    });
  });
  try {
    // On Ctrl-C, do not wait for the next line of standard input, which may never come.
    await Promise.race([sendAll(), interrupted]);
  } catch (error) {
    stopped = error instanceof Error ? error : new Error(messageOf(error));
  }
  if (stream === undefined) {
    if (signal.aborted) throw new PartialError('interrupted; nothing was sent', EXIT.interrupted);
    if (stopped === undefined) throw new UsageError(NO_VALUES);
    throw new PartialError(`${stopped.message}; nothing was sent`, EXIT.refused);
  }
  // Ignore a ClientError here: the printer has already received each refusal with the answer for its value.
  await stream.finish().catch((error: unknown) => {
    if (!(error instanceof ClientError)) throw error;
  });
  // If the stream failed while it was idle, no value was refused, and only the next write has reported the error.
  if (stopped instanceof ClientError) printer.error ??= stopped;
  const failure = combineFailures(printer, stopped);
  if (failure !== undefined) throw failure;
  return OK;
}

/** Returns one error that covers all values that were not chosen, or undefined if all were chosen. */
function combineFailures(printer: Printer, stopped: Error | undefined): Error | undefined {
  const { chosen, unknown, error, count } = printer;
  if (error === undefined) {
    if (stopped === undefined) return undefined;
    const before = `${chosen} of the ${count} values before it were chosen, and nothing from there on was sent`;
    return new PartialError(`${stopped.message}; ${before}`, EXIT.refused);
  }
  // No value can have been chosen, so return the plain error: there is no point to resume from.
  if (chosen === 0 && unknown.length === 0)
    return error === INTERRUPTION ? new PartialError(`interrupted; nothing was chosen`, EXIT.interrupted) : error;
  // A run of refused values at the end counts as never sent, so the user resumes at its first value.
  const last = printer.refused.at(-1);
  const next = last?.[1] === count ? last[0] : count + 1;
  const refused = printer.refused.filter(([from]) => from < next);
  const code = unknown.length > 0 ? EXIT.unknown : worseCode(EXIT.refused, exitCodeOf(error));
  return new PartialError(summarize(printer, refused, next), code, { chosen, unknown, refused, next });
}

function summarize({ log, unit, chosen, unknown, error, unknownFrom }: Printer, refused: Ranges, next: number): string {
  const show = `synodctl log --log ${shellName(log)} --from ${unknownFrom}`;
  return [
    `${messageOf(error)}. ${chosen} ${unit}s were chosen`,
    ...(unknown.length === 0
      ? []
      : [`Whether ${unit} ${rangesText(unknown)} was chosen is not known: look with ${show}`]),
    ...(refused.length === 0 ? [] : [`Not chosen: ${unit} ${rangesText(refused)}`]),
    `Nothing from ${unit} ${next} on was chosen: go on there`,
  ].join('. ');
}

function rangesText(ranges: Ranges): string {
  return ranges.map(([from, to]) => (from === to ? String(from) : `${from} to ${to}`)).join(', ');
}
