import { simulate, type SimResult } from './world.ts';

/** Runs one seed in this process. Rejects if it breaks a rule, with the command that repeats it. */
export async function run(seed: number): Promise<SimResult> {
  const result = await simulate(seed);
  if (result.violation !== undefined)
    throw new Error(`seed ${seed}: ${result.violation}\n  repeat: npm run sim -- --seed ${seed} --trace`);
  return result;
}
