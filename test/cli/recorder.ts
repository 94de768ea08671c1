/** Runs synodctl command lines in this process, and keeps a transcript of what a script would see of them. */
import { processIo } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';

/** JSON fields whose values differ between runs, because they depend on timing, elections or random ids. */
const VARYING = new Set(
  `at ballot by bytes bytesMax client cluster configuration daysLeft disk fingerprint from id leader left ms next session since slot
   time to until uptimeMs  readsPerSecond refusedPerSecond writesPerSecond rounds path`.split(/\s+/),
);

interface Result {
  readonly code: number;
  readonly out: readonly string[];
  readonly err: readonly string[];
}

export class Recorder {
  /** Every recorded command line, without `synodctl`. */
  readonly commandLines: string[] = [];
  readonly #lines: string[] = [];
  readonly #env: Readonly<Record<string, string>>;
  readonly #variables: Record<string, string> = {};

  constructor(env: Readonly<Record<string, string>>) {
    this.#env = env;
  }

  /** Gives values to placeholders such as `$DIR`. Command lines and the transcript have only the placeholders. */
  define(variables: Readonly<Record<string, string>>): void {
    Object.assign(this.#variables, variables);
  }

  get transcript(): string {
    return this.#lines.join('\n');
  }

  /** Records the exit code and the JSON output of each command line. */
  async values(...commandLines: string[]): Promise<void> {
    for (const line of commandLines) {
      const result = await this.run(line);
      this.#add(line, result, result.out.filter(isJson).map(normalize));
    }
  }

  /** Records the exit code, and only the top-level field names of the output: its values and number of lines depend on timing. */
  async fields(...commandLines: string[]): Promise<void> {
    for (const line of commandLines) {
      const result = await this.run(line);
      const names = new Set(result.out.filter(isJson).flatMap((each) => Object.keys(JSON.parse(each) as object)));
      this.#add(line, result, [`fields: ${[...names].sort().join(' ')}`]);
    }
  }

  /** Records only the exit code and the error of each command line. */
  async exitCodes(...commandLines: string[]): Promise<void> {
    for (const line of commandLines) this.#add(line, await this.run(line), []);
  }

  /** Runs a command line with `--json`, without recording it. Single quotes group words, as in a shell. */
  async run(commandLine: string): Promise<Result> {
    const words = Array.from(commandLine.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) =>
      (quoted ?? word).replaceAll(/\$[A-Z]+/g, (name) => this.#variables[name] ?? name),
    );
    const [out, err]: [string[], string[]] = [[], []];
    // The time limit is long enough for a machine that stalls. A command line can override it.
    const code = await run(['--json', '--timeout', '120', ...words], {
      ...processIo(new AbortController().signal),
      out: (line) => out.push(line),
      err: (line) => err.push(line),
      env: this.#env,
      input: (async function* () {})(),
      piped: true,
    });
    return { code, out, err };
  }

  #add(commandLine: string, { code, err }: Result, output: readonly string[]): void {
    const hide = (line: string): string =>
      Object.entries(this.#variables).reduce((text, [name, value]) => text.replaceAll(value, name), line);
    const errors = err.filter(isJson).map((line) => `stderr: ${normalize(line)}`);
    this.commandLines.push(commandLine);
    this.#lines.push(`$ synodctl ${commandLine}`, ...[...output, ...errors].map(hide), `exit ${code}`, '');
  }
}

/** Progress reports are left out: they appear only when a command is slow. */
function isJson(line: string): boolean {
  return line.startsWith('{') && !line.startsWith('{"progress":');
}

/** Masks the values that differ between runs, and error messages, whose wording is not part of the interface. */
function normalize(line: string): string {
  const masked = JSON.stringify(JSON.parse(line), (key, value: unknown) =>
    VARYING.has(key) || key === 'message' ? '*' : value,
  );
  return masked.replaceAll(/(127\.0\.0\.1):\d+/g, '$1:PORT');
}
