/** A child process that runs the seeds sent by its parent and sends back each result. */
import { simulate, type SimResult } from './world.ts';

export type ToWorker = readonly number[];
export type FromWorker = SimResult;

// Skip stack traces for speed: a run creates many errors, and only their messages are reported.
Error.stackTraceLimit = 0;

process.on('message', (seeds: ToWorker) => {
  void run(seeds);
});

// Exit when the parent disconnects or dies.
process.on('disconnect', () => process.exit());

async function run(seeds: ToWorker): Promise<void> {
  for (const seed of seeds) process.send?.((await simulate(seed)) satisfies FromWorker);
}
