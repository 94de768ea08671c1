/**
 * Preloaded into a role with `--import`. Appends a line to LONG_TURNS_FILE for each turn of the event loop that used
 * more than LONG_TURNS_MS of CPU time. Unlike elapsed time, CPU time does not grow when a busy machine makes the
 * process wait.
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
