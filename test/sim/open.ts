/** Implements `--open`, which shows a simulator run in the web console as a recording. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pino from 'pino';
import { startConsole } from '../../services/console/server/console.ts';
import { describe } from './plan.ts';
import type { Plan } from './plan.ts';
import type { Recorder } from './recorder.ts';
import type { SimResult } from './world.ts';

export { Recorder } from './recorder.ts';

/** Matches the kinds of plan parts that are client requests. They need no remark, because the trace shows them. */
const REQUEST = /propose|decree|^store|^read$/;

export interface Run {
  readonly plan: Plan;
  readonly keep: readonly number[] | undefined;
  readonly recorder: Recorder;
  readonly result: SimResult;
}

/** Writes the recording into `results/`, and serves it on a free port of this machine until the process ends. */
export async function open({ plan, keep, recorder, result }: Run, say: (line: string) => void): Promise<void> {
  for (const [number, part] of plan.parts.entries())
    if ((keep?.includes(number) ?? true) && part.at <= result.virtualMs && !REQUEST.test(part.kind))
      recorder.remark(
        part.at,
        `part ${number} of the plan: ${describe(part)
          .replace(/^.*? ms +/, '')
          .trim()}`,
      );
  // `virtualMs` is rounded to whole milliseconds, so add 0.5 to place this remark after all events.
  recorder.remark(result.virtualMs + 0.5, `seed ${plan.seed}: ${result.violation ?? 'nothing was broken'}`);
  const { lines, events, dropped } = recorder.finish();
  if (events === 0) {
    say('no member traced anything, so there is nothing to open');
    return;
  }
  const recording = join('results', `seed-${plan.seed}.jsonl`);
  mkdirSync('results', { recursive: true });
  writeFileSync(recording, `${lines.join('\n')}\n`);
  say(`${recording} has ${dropped === 0 ? 'all' : 'the last'} ${events} events`);
  const page = join(import.meta.dirname, '../../dist/services/console/static');
  const log = pino({ level: 'warn' }, process.stderr);
  const { signInUrl } = await startConsole({ port: 0, env: {}, rights: [], page, recording, log });
  say(`The console shows it at ${signInUrl}\nPress Ctrl-C to stop.`);
}
