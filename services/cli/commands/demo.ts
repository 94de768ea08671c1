/** `synodctl demo …`: shows Paxos on a running cluster, and explains what its members do. */
import { sleep } from '#shared/base/retry.ts';
import { memberName } from '#shared/client/trace.ts';
import { realClock } from '#shared/process/clock.ts';
import { checkCluster, DEMOS, playDemo } from '#shared/ops/demo/demos.ts';
import { DemoError } from '#shared/ops/demo/stage.ts';
import type { Kill, Stage } from '#shared/ops/demo/stage.ts';
import { withPresentAcceptors } from '#shared/ops/gather.ts';
import { showName } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';
import { TerminalNarrator } from '../demo/narrator.ts';
import { EXIT, PartialError } from '../exit.ts';
import { renderSvg } from '../trace/svg.ts';
import { requireSvgFile, writeSvgFile } from '../trace/svg-file.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';

export const demoCommands = group(
  'demo',
  'Demonstrate Paxos on the running cluster, and explain what its members do; for clusters started with --faults.',
  Object.entries(DEMOS).map(([name, { about }]) =>
    clusterCommand({
      name,
      summary: about.en,
      examples: [`synodctl demo ${name}`, `synodctl demo ${name} --fast`],
      takes: syntax()
        .option('--fast', 'do not pause for reading')
        .option('--svg <file>', 'write a chart of the messages to this SVG file at the end'),
      run: (_args, flags, context) => demo(name, flags, context),
    }),
  ),
);

/**
 * Plays a demonstration. Throws a PartialError if the recorded events contradict its text. `kill` ends the process of a
 * proposer; only a caller that started the cluster can pass it.
 */
export async function demo(
  name: string,
  options: { readonly fast?: boolean; readonly svg?: string },
  given: Context,
  kill?: Kill,
): Promise<number> {
  const found = Object.hasOwn(DEMOS, name) ? DEMOS[name] : undefined;
  if (found === undefined)
    throw new UsageError(`there is no demonstration ${showName(name)}; there are ${Object.keys(DEMOS).join(', ')}`);
  const context = await withPresentAcceptors(given, { standbys: false });
  await checkCluster(name, found, context);
  const { io, json } = context;
  const { fast = false, svg } = options;
  if (svg !== undefined) requireSvgFile(svg);
  const wait = (ms: number): Promise<void> => sleep(realClock, ms, io.signal);
  const undone = io.undoing?.();
  try {
    await playDemo(found, context, {
      demo: name,
      kill,
      signal: io.signal,
      narrator: ({ lanes }) => new TerminalNarrator(io, { demo: name, json, fast, lanes, wait }),
      onAgain: (why) => io.err(`${why}; once more, with another log`),
      onClosed: (stage) => {
        // With `kill`, the cluster was started for this demonstration and is about to be stopped, so remaining faults
        // do not matter.
        if (kill === undefined && stage.unhealed.length > 0)
          io.err(
            `no answer from ${stage.unhealed.map(memberName).join(', ')}: faults there may last up to ${stage.faultMs / 60_000} minutes; end them with synodctl fault heal`,
          );
        // Write the chart even if the demonstration failed, to show how far it got.
        if (svg !== undefined) writePicture(svg, found.caption ?? found.about.en, stage);
      },
    });
    return OK;
  } catch (error) {
    throw error instanceof DemoError ? new PartialError(error.message, EXIT.refused) : error;
  } finally {
    undone?.();
  }
}

function writePicture(file: string, title: string, { picture, lanes }: Stage): void {
  writeSvgFile(file, renderSvg(picture.scenes(), { title: title.replace(/\.$/, ''), lanes, notes: picture.notes() }));
}
