import type { Log } from '#shared/base/log.ts';

const nothing = (): void => undefined;

/** A logger that discards everything. */
export const silentLog: Log = { debug: nothing, info: nothing, warn: nothing, error: nothing, fatal: nothing };
