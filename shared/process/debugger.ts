/** Node opens its debugger on a SIGUSR1 that comes while it still loads the program, before anything can listen to signals. */

/** Closes the debugger unless a flag of Node asked for it. */
export function closeStrayDebugger(): void {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ');
  if (!process.features.inspector || /--inspect(?!-p)/.test(flags)) return;
  const inspector = process.getBuiltinModule('node:inspector');
  if (inspector.url() !== undefined) inspector.close();
}
