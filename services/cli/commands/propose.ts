/** `synodctl propose` proposes values, and prints the slots in which they were chosen. */
import type { ProposeStream, SynodClient } from '#shared/client/index.ts';
import { OK, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { UsageError } from '#shared/base/usage.ts';
import { showName } from '#shared/ops/text.ts';
import { linesOf, linesOfFile } from '#shared/ops/values.ts';
import { pendingSignals } from '../io.ts';
import { changeBy } from '../one-change.ts';
import { NO_VALUES, proposeMany, readValue } from './propose-many.ts';
import type { Given } from './propose-many.ts';
import { Printer } from './propose-printer.ts';
import { Option } from '@commander-js/extra-typings';
import { clusterCommand } from '../declare.ts';
import { syntax, LOG_FLAG } from '../flags.ts';

export const proposeCommand = clusterCommand({
  name: 'propose',
  summary: 'Propose values, and print the log, slot, ballot and value of each one that is chosen.',
  examples: [
    'synodctl propose hello',
    'synodctl propose --log orders --file orders.txt',
    'synodctl propose --protocol basic --log primary node-1',
    'synodctl propose --protocol fast --log events click --json',
    'synodctl propose --protocol fast --decree --log leader-of-eu node-2',
  ],
  takes: syntax(LOG_FLAG)
    .argument('[value...]')
    .option(
      '--protocol <name>',
      'multi: append through a leader; fast: append without a leader; basic: decide a decree, a log with a single value',
      parseProtocol,
      'multi',
    )
    .option('--decree', 'with --protocol fast: decide a decree instead of appending')
    .option(
      '-f, --file <path>',
      'read the values from a UTF-8 file, one per line; - is standard input; --timeout then limits the wait for each answer (default 60)',
    )
    .option('--base64', 'read and print values as base64')
    .option('--progress', 'also print each promise and vote of an acceptor as it arrives')
    .addOption(
      new Option('-q, --quiet', 'print only errors, and the value of a decree if it is not yours').conflicts(
        'progress',
      ),
    ),
  async run([values], options, context) {
    const base64 = options.base64 ?? false;
    const { protocol } = options;

    if (options.decree === true && protocol === 'multi')
      throw new UsageError('a decree is decided by Basic or Fast Paxos: give --protocol basic or fast with --decree');
    const isDecree = protocol === 'basic' || options.decree === true;
    const given = await source(values, options.file, context);
    const { signal } = context.io;
    // The file may be a pipe whose writer was ended by Ctrl-C, so let that signal arrive before the values are used.
    if (options.file !== undefined) await pendingSignals();
    context.io.changing?.();
    const isLoad = values.length === 0;
    const printer = new Printer(context, options.log, base64, isLoad ? 'line' : 'value', options.quiet);
    const { onProgress } = printer.progressCallback(options.progress ?? false);
    const opener = (client: SynodClient) => (): ProposeStream =>
      printer.attach(
        client.proposeStream(options.log, {
          onAnswer: printer.answered.bind(printer),
          timeoutMs: options.timeout === undefined && isLoad ? LOAD_MS : context.timeoutMs,
          ...(onProgress === undefined ? {} : { onProgress }),
        }),
      );
    const watched = onProgress === undefined ? {} : { onProgress: onProgress.bind(undefined, 1) };
    if (!(given instanceof Array)) {
      if (protocol !== 'multi') throw new UsageError(ONE_VALUE);
      return withClient(context, ['proposer'], (client) => proposeMany(opener(client), given, base64, printer, signal));
    }
    // Validate all values before proposing any.
    const checked = given.map((each, at) =>
      readValue(each, base64, given.length === 1 ? '' : placeOf(options.file, at + 1)),
    );
    const [only] = checked;
    if (only === undefined) throw new UsageError(NO_VALUES);
    if (protocol !== 'multi' && checked.length > 1) throw new UsageError(ONE_VALUE);
    return withClient(context, ['proposer'], async (client) => {
      if (checked.length > 1) return proposeMany(opener(client), checked, false, printer, signal);
      await changeBy(context.io, client, async () => {
        if (isDecree && protocol !== 'multi')
          printer.decided(await client.decide(options.log, only, { ...watched, protocol }));
        else if (protocol === 'fast')
          printer.proposed(await client.propose(options.log, only, { ...watched, protocol }), only);
        else printer.proposed(await client.propose(options.log, only, watched), only);
      });
      return OK;
    });
  },
});

function parseProtocol(given: string): 'multi' | 'basic' | 'fast' {
  if (given === 'multi' || given === 'basic' || given === 'fast') return given;
  throw new UsageError(`--protocol must be multi, basic or fast, not ${JSON.stringify(given)}`);
}

const ONE_VALUE = 'with --protocol basic or fast one value is proposed at a time: give exactly one VALUE';
/**
 * The default time limit for each answer when values come from a file or standard input, in milliseconds. It is long
 * enough for a cluster to restart.
 */
const LOAD_MS = 60_000;

/** Returns the values from the file, from the arguments, or else from standard input. */
async function source(
  values: readonly string[],
  file: string | undefined,
  { io }: Context,
): Promise<readonly Given[] | AsyncIterable<Uint8Array>> {
  if (file !== undefined) {
    if (values.length > 0) throw new UsageError('give values or --file, not both');
    return file === '-' ? linesOf(io.input) : linesOfFile(file);
  }
  if (values.length > 0) return values;
  if (io.piped) return linesOf(io.input);
  throw new UsageError('give at least one VALUE, or --file F, or values on standard input, one a line');
}

function placeOf(file: string | undefined, number: number): string {
  return file === undefined ? `VALUE ${number}: ` : `line ${number} of ${showName(file)}: `;
}
