/**
 * Loaded into a role with `--import`, this module appends to the file LONG_TURNS_FILE the processor time of each turn of the event loop
 * that needed more than LONG_TURNS_MS. Unlike the time on the clock, that does not grow when a busy machine makes the process wait.
 */
import { appendFileSync } from 'node:fs';

const { LONG_TURNS_FILE, LONG_TURNS_MS } = process.env;
if (!LONG_TURNS_FILE || !LONG_TURNS_MS) throw new Error('LONG_TURNS_FILE and LONG_TURNS_MS must be set');

function usedMs() {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

let before = usedMs();
setInterval(() => {
  const ms = usedMs() - before;
  before += ms;
  if (ms > Number(LONG_TURNS_MS)) appendFileSync(LONG_TURNS_FILE, `${Math.round(ms)} ms\n`);
}, 10).unref();
