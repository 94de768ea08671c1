/** Nothing takes as long, however busy the machine is: it only ends what hangs. */
export const HANGS_MS = 300_000;

/** Waits until a condition gives something; fails with what was waited for when that hangs. */
export async function eventually<T>(
  what: string,
  condition: () => Promise<T | undefined | false> | T | undefined | false,
  msMax = HANGS_MS,
  pollMs = 20,
): Promise<T> {
  for (const end = performance.now() + msMax; ;) {
    const found = await condition();
    if (found !== undefined && found !== false) return found;
    if (performance.now() > end) throw new Error(`not within ${msMax} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}

/** `eventually` for a condition within this process: it is cheap to look at often, and its own text names it. */
export async function until(condition: () => boolean, msMax = HANGS_MS): Promise<void> {
  await eventually(condition.toString(), condition, msMax, 2);
}
