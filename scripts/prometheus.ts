/**
 * Runs the locally installed Prometheus as a child process, for `npm run monitor` and the tests of dashboards and
 * rules.
 */
import { spawn } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { makeDirectory } from '#shared/process/files.ts';

/** Installation instructions, shown when Prometheus is missing. */
export const HOW_TO_GET =
  'On Debian and Ubuntu: apt-get install prometheus (it brings promtool). Elsewhere: the archive or container image of ' +
  'prometheus.io; put the program on the PATH.';

/** Looks for `prometheus` or `promtool` on the PATH. Returns undefined if the program is not installed. */
export function findProgram(name: 'prometheus' | 'promtool'): string | undefined {
  return (process.env['PATH'] ?? '')
    .split(delimiter)
    .filter((directory) => directory !== '')
    .map((directory) => join(directory, name))
    .find((path) => {
      try {
        accessSync(path, constants.X_OK);
        return true;
      } catch {
        // The file is missing or not executable, so try the next directory.
        return false;
      }
    });
}

export interface PrometheusOptions {
  /** The path of the executable, from `findProgram`. */
  readonly program: string;
  readonly configFile: string;
  /** Prometheus's data directory, which is created if missing. Only one Prometheus can use it at a time. */
  readonly data: string;
  /** The port on 127.0.0.1 on which Prometheus listens. */
  readonly port: number;
  /** How long to wait for Prometheus to become ready. Default 30,000. */
  readonly readyMsMax?: number;
}

export interface RunningPrometheus {
  /** The base URL, such as `http://127.0.0.1:9090`. */
  readonly url: string;
  readonly pid: number;
  /** Resolves when the process has exited, with the end of its output. */
  readonly ended: Promise<string>;
  /** Makes Prometheus reload its configuration file. */
  reload(): void;
  /** Sends SIGTERM, and SIGKILL if the process is still running after `msMax` (default 10,000). */
  stop(msMax?: number): Promise<void>;
}

/** How many trailing characters of Prometheus's output are retained, to be shown when it exits. */
const OUTPUT_CHARS_MAX = 2_000;

/** Starts Prometheus and waits until it is ready. Throws UNAVAILABLE if it exits first or takes too long. */
export async function startPrometheus(options: PrometheusOptions): Promise<RunningPrometheus> {
  const { program, configFile, data, port, readyMsMax = 30_000 } = options;
  const address = `127.0.0.1:${port}`;
  makeDirectory(data);
  const child = spawn(
    program,
    [
      ...[`--config.file=${configFile}`, `--storage.tsdb.path=${data}`, `--web.listen-address=${address}`],
      ...['--storage.tsdb.retention.time=15d', '--log.level=warn'],
    ],
    { stdio: ['ignore', 'pipe', 'pipe'] },
  );
  let tail = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (tail = (tail + text).slice(-OUTPUT_CHARS_MAX)));
  const state = { isOver: false };
  const ended = new Promise<string>((resolve) => {
    const end = (output: string): void => {
      state.isOver = true;
      resolve(output);
    };
    child.on('error', (error) => {
      end(error.message);
    });
    child.on('close', () => {
      end(tail.trim());
    });
  });
  const stop = async (msMax = 10_000): Promise<void> => {
    if (state.isOver) return;
    child.kill('SIGTERM');
    const timer = setTimeout(() => child.kill('SIGKILL'), msMax);
    await ended;
    clearTimeout(timer);
  };
  const url = `http://${address}`;
  for (const end = performance.now() + readyMsMax; ;) {
    const why = await whyNotReady(url);
    if (why === undefined) break;
    if (state.isOver) throw new SynodError('UNAVAILABLE', `Prometheus ended before it was ready: ${await ended}`);
    if (performance.now() > end) {
      await stop();
      throw new SynodError('UNAVAILABLE', `Prometheus at ${url} was not ready within ${readyMsMax} ms: ${why}`);
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return { url, pid: child.pid ?? 0, ended, reload: () => child.kill('SIGHUP'), stop };
}

async function whyNotReady(url: string): Promise<string | undefined> {
  try {
    const answer = await fetch(`${url}/-/ready`, { signal: AbortSignal.timeout(2_000) });
    return answer.ok ? undefined : (await answer.text()).trim();
  } catch (error) {
    return messageOf(error);
  }
}
