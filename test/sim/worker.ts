/** A process of its own that runs the seeds it is sent, and sends back how each went. */
import { simulate, type SimResult } from './world.ts';

export type ToWorker = readonly number[];
export type FromWorker = SimResult;

// Only the texts of errors are reported, and refusals are many.
Error.stackTraceLimit = 0;

process.on('message', (seeds: ToWorker) => {
  void run(seeds);
});

// Whoever asked is gone.
process.on('disconnect', () => process.exit());

async function run(seeds: ToWorker): Promise<void> {
  for (const seed of seeds) process.send?.((await simulate(seed)) satisfies FromWorker);
}
