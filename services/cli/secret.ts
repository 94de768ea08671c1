import { createInterface } from 'node:readline/promises';
import { nothingDone } from './exit.ts';

/** Reads a line at the terminal without showing it. Rejects after Ctrl-C or Ctrl-D. */
export async function askSecret(prompt: string, signal: AbortSignal): Promise<string> {
  // Without an output, nothing is echoed. The terminal stops echoing before the prompt invites anybody to type.
  const lines = createInterface({ input: process.stdin, terminal: true, historySize: 0, signal });
  process.stderr.write(prompt);
  try {
    for await (const line of lines) return line;
    throw nothingDone();
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
}
