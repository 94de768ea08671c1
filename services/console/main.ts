/** The entry point of `synod console`. */
import { spawn } from 'node:child_process';
import { packageFile } from '#shared/process/package-files.ts';
import { messageOf } from '#shared/base/errors.ts';
import { Lifecycle } from '#shared/process/lifecycle.ts';
import { configure, runMain } from '#shared/host/main.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { standardOutput } from '#shared/process/telemetry/output.ts';
import { consoleSettings, buildOptions } from './config.ts';
import { startConsole } from './server/console.ts';
import { connectSupervisor } from './supervisor.ts';

const SUMMARY = 'serves a web page that shows what a cluster decides, and why.';
/** The directory of the bundled page, which the build writes next to this file. */
const PAGE = packageFile('dist/services/console/static');

runMain(async () => {
  const configured = configure(consoleSettings, 'synod console', SUMMARY);
  const { config, shown, warnings } = configured;
  const log = createLogger({ role: 'console', id: 1, level: config['log.level'] });
  const lifecycle = new Lifecycle({ log, graceMs: config['stop.grace'] });
  lifecycle.install();
  // Log unhandled rejections instead of exiting: the console has no state that one could leave half updated.
  process.removeAllListeners('unhandledRejection').on('unhandledRejection', (error) => {
    log.error({ stack: error instanceof Error ? error.stack : messageOf(error) }, 'a rejection that nobody caught');
  });
  for (const warning of warnings) log.warn({}, warning);
  log.info({ settings: shown }, 'starting');
  const supervisor = connectSupervisor(process);
  const options = buildOptions(configured, process.env);
  const running = await startConsole({ ...options, page: PAGE, log, processes: supervisor?.processes });
  lifecycle.onStop('console', running.close);
  // Under `npm start`, stdout goes to a log file. The URL contains the token, so send it to the supervisor instead.
  if (supervisor === undefined) standardOutput().write(`The console is at ${running.signInUrl}\n`);
  else supervisor.announce(running.signInUrl);
  if (config.open) openBrowser(running.signInUrl);
});

function openBrowser(url: string): void {
  const command = process.platform === 'darwin' ? 'open' : 'xdg-open';
  const failed = (): void => {
    standardOutput().write(`${command} could not open a browser. Open the address above yourself.\n`);
  };
  spawn(command, [url], { stdio: 'ignore', detached: true })
    .on('error', failed)
    .on('exit', (code) => code === 0 || failed())
    .unref();
}
