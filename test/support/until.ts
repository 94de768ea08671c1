/** A timeout that only a hung test reaches, even on a very busy machine. */
export const HANGS_MS = 300_000;

/**
 * Polls `condition` until it returns something other than undefined or false, and returns that. After `msMax`, throws
 * an error that names `what`.
 */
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

/**
 * Like `eventually`, for a cheap in-process condition: it polls more often, and the error quotes the condition's
 * source.
 */
export async function until(condition: () => boolean, msMax = HANGS_MS): Promise<void> {
  await eventually(condition.toString(), condition, msMax, 2);
}
