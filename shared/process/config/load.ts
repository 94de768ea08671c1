/**
 * Loads settings from flags, environment variables, a YAML file and defaults, in this order of precedence.
 *
 * A schema is a flat zod object whose keys are the documented names of the settings. For `trim.holders`, the flag is
 * `--trim-holders`, the variable is `SYNOD_TRIM_HOLDERS`, and the file may use dots or nesting. All errors are reported
 * together.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import type * as Yaml from 'yaml';
import type { z } from 'zod';
import { distance } from 'fastest-levenshtein';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import { adviceOnEtcdSetting } from './etcd-settings.ts';
import type { Meta } from './values.ts';

export interface LoadOptions {
  /** The program's name in help and errors: `synod acceptor`. */
  readonly name: string;
  /** One sentence for `--help`. */
  readonly summary: string;
  /** Arguments without the interpreter and script. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The base directory for relative paths in the settings. Default: the working directory. */
  readonly directory?: string;
  /** Reads a file named by `--config`. Default: from the disk. */
  readonly readFile?: (path: string) => Uint8Array;
}

export type Loaded<T> =
  | { readonly kind: 'help'; readonly text: string }
  | {
      readonly kind: 'config';
      readonly config: T;
      /** Each setting's value as text, with its source. Secrets are hidden, so this is safe to log. */
      readonly shown: Readonly<Record<string, string>>;
      /** Likely mistakes that do not prevent a start, such as a misspelled environment variable. */
      readonly warnings: readonly string[];
    };

/** The error for an invalid configuration. `faults` has one sentence for each problem. */
export class ConfigError extends SynodError {
  readonly faults: readonly string[];
  constructor(name: string, faults: readonly string[]) {
    super('INVALID_ARGUMENT', `Cannot start (${name} --help lists every setting):\n  ${faults.join('\n  ')}`);
    this.faults = faults;
  }
}

interface Given {
  readonly text: string;
  /** The source of the value, such as `--trim-holders`, `SYNOD_TRIM_HOLDERS` or `file.yaml: trim.holders`. */
  readonly from: string;
}

/** Loads a configuration. Throws ConfigError. */
export function loadConfig<S extends z.ZodObject>(schema: S, options: LoadOptions): Loaded<z.output<S>> {
  const keys = Object.keys(schema.shape);
  const faults: string[] = [];
  const flags = readFlags(options.argv, keys, schema, faults);
  if (flags === 'help') return { kind: 'help', text: helpText(schema, options) };

  const { directory: directory } = options;
  const pathOf = (text: string): string => (directory === undefined || text === '' ? text : resolve(directory, text));
  const fileName = flags.get(CONFIG)?.text ?? options.env['SYNOD_CONFIG'];
  const inFile: string[] = [];
  const file = fileName === undefined ? new Map<string, Given>() : readYaml(pathOf(fileName), keys, options, inFile);
  // Stop here if the file has errors. Otherwise the settings in it would also be reported as missing.
  if (inFile.length > 0) throw new ConfigError(options.name, [...faults, ...inFile]);
  const given = new Map<string, Given>();
  for (const key of keys) {
    const env = options.env[envOf(key)];
    const found = flags.get(key) ?? (env === undefined ? undefined : { text: env, from: envOf(key) }) ?? file.get(key);
    if (found === undefined) continue;
    const isPath = ['FILE', 'DIR'].includes(metaOf(schema, key)?.form ?? '');
    given.set(key, isPath ? { ...found, text: pathOf(found.text) } : found);
    if (HOME.test(found.text))
      faults.push(`${found.from} begins with ~, which only a shell expands: write the whole path`);
  }
  const result = schema.safeParse(Object.fromEntries([...given].map(([key, { text }]) => [key, text])));
  if (!result.success) faults.push(...result.error.issues.map((issue) => formatIssue(issue, given, schema)));
  if (faults.length > 0 || !result.success) throw new ConfigError(options.name, faults);
  return {
    kind: 'config',
    config: result.data,
    shown: showSettings(keys, given, schema),
    warnings: strayVariables(options.env, keys),
  };
}

/** `trim.holders` → `--trim-holders` */
export function flagOf(key: string): string {
  return `--${key.replaceAll('.', '-')}`;
}

/** `trim.holders` → `SYNOD_TRIM_HOLDERS` */
export function envOf(key: string): string {
  return `SYNOD_${key.replaceAll(/[.-]/g, '_').toUpperCase()}`;
}

const CONFIG = 'config';
const HOME = /^~(?:\/|$)/;
/**
 * Matches an unexpanded variable: `${NAME}` anywhere, or `$NAME` as the whole value or the first component of a path.
 */
const VARIABLE = /\$\{\w[^}]*\}|^\$[A-Z_]+(?:\/|$)/;
/**
 * Parses unquoted `~` and `null` as null, as other YAML parsers do. The failsafe schema alone would read them as text.
 */
const NULL: Yaml.ScalarTag = {
  tag: 'tag:yaml.org,2002:null',
  default: true,
  test: /^(?:~|null|Null|NULL)$/,
  resolve: () => null,
};

function readFlags(
  argv: readonly string[],
  keys: readonly string[],
  schema: z.ZodObject,
  faults: string[],
): Map<string, Given> | 'help' {
  const known = new Map(keys.map((key) => [flagOf(key), key]));
  known.set(flagOf(CONFIG), CONFIG);
  const given = new Map<string, Given>();
  for (let i = 0; i < argv.length; i++) {
    const argument = argv[i] as string;
    if (argument === '--help' || argument === '-h') return 'help';
    if (argument === '--') continue;
    const equals = argument.indexOf('=');
    const flag = equals < 0 ? argument : argument.slice(0, equals);
    const key = known.get(flag);
    if (key === undefined) {
      faults.push(
        argument.startsWith('-')
          ? unknownSetting(flag, [...known.keys()])
          : `${JSON.stringify(argument)} is not expected: settings are written as --name value`,
      );
      // The value of an unknown flag is not reported as a second fault.
      if (argument.startsWith('-') && equals < 0 && argv[i + 1]?.startsWith('-') === false) i++;
      continue;
    }
    if (given.has(key)) faults.push(`${flag} is given twice`);
    const next = argv[i + 1];
    if (equals >= 0) given.set(key, { text: argument.slice(equals + 1), from: flag });
    else if (metaOf(schema, key)?.form === 'true|false' && next !== 'true' && next !== 'false')
      given.set(key, { text: 'true', from: flag });
    else if (next === undefined || next.startsWith('--')) faults.push(`${flag} needs a value`);
    else {
      given.set(key, { text: next, from: flag });
      i++;
    }
  }
  return given;
}

/** Loads the YAML parser lazily, so that only programs with a `--config` file pay for it. */
const yaml = (): typeof Yaml => createRequire(import.meta.url)('yaml') as typeof Yaml;

function readYaml(name: string, keys: readonly string[], options: LoadOptions, faults: string[]): Map<string, Given> {
  const out = new Map<string, Given>();
  let root: unknown;
  try {
    const content = decodeFile((options.readFile ?? readFileSync)(name));
    // The failsafe schema keeps every value a string, as with flags, so that a name like 1234e5678 does not become a
    // number. Warnings are off because they quote the file, which may contain the secret.
    root = yaml().parse(content, { schema: 'failsafe', customTags: [NULL], logLevel: 'error' });
  } catch (error) {
    faults.push(`the file of --config, ${name}, cannot be read: ${whyUnreadable(error)}`);
    return out;
  }
  if (root === null || root === '') return out;
  if (!isMap(root)) {
    faults.push(`the file of --config, ${name}, must hold settings as name: value`);
    return out;
  }
  const set = (key: string, value: unknown): void => {
    const [text, from] = [yamlText(value), `${name}: ${key}`];
    if (out.has(key)) faults.push(`${from} is given twice, nested and with dots`);
    else if (value === null) faults.push(`${from} is null: give it a value, or remove it`);
    else if (VARIABLE.test(text))
      faults.push(`${from} names a variable, and none is expanded here: write its value, or set ${envOf(key)}`);
    out.set(key, { text, from });
  };
  const visit = (path: string, value: unknown): void => {
    // A name can be both a setting and a section, as with `http` and `http.insecure`.
    const isSection = keys.some((key) => key.startsWith(`${path}.`));
    // A section whose lines are all commented out parses as an empty string.
    if (isSection && value === '') return;
    if (isSection && isMap(value)) for (const [name, inner] of Object.entries(value)) visit(`${path}.${name}`, inner);
    else if (keys.includes(path)) set(path, value);
    else if (isSection) faults.push(`${name}: ${path} is a section: it must hold settings as name: value`);
    else faults.push(`${name}: ${unknownSetting(path, keys)}`);
  };
  for (const [key, value] of Object.entries(root)) visit(key, value);
  return out;
}

/** Describes a YAML error without the parser's own message, which quotes the file and so could reveal the secret. */
function whyUnreadable(error: unknown): string {
  if (error instanceof ReferenceError) return 'it is not valid YAML: a value that begins with * needs quotes';
  if (!(error instanceof yaml().YAMLError)) return messageOf(error);
  const [at] = error.linePos ?? [];
  const where = at === undefined ? '' : ` at line ${at.line}, column ${at.col}`;
  return `it is not valid YAML${where} (${error.code.toLowerCase().replaceAll('_', ' ')})`;
}

/**
 * Converts a YAML value to the text that a flag would have: lists are joined with commas, and maps become `key=value`
 * pairs.
 */
function yamlText(value: unknown): string {
  if (Array.isArray(value)) return value.map(yamlText).join(',');
  if (isMap(value))
    return Object.entries(value)
      .map(([key, inner]) => `${key}=${yamlText(inner)}`)
      .join(',');
  return typeof value === 'string' ? value : '';
}

function isMap(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function formatIssue(issue: z.core.$ZodIssue, given: ReadonlyMap<string, Given>, schema: z.ZodObject): string {
  const key = String(issue.path[0] ?? '');
  // An issue without a key concerns several settings, and its message already names them.
  if (key === '') return issue.message;
  const meta = metaOf(schema, key);
  const value = given.get(key);
  if (value === undefined) {
    if (issue.code === 'custom') return `${flagOf(key)} ${issue.message}`;
    return `${flagOf(key)} is missing (${meta?.describe ?? key}; also ${envOf(key)}, or ${key} in the file of --config)`;
  }
  if (value.text === '' && issue.message.includes('empty')) return `${value.from} ${issue.message}`;
  const shown = meta?.secret === true ? '(hidden)' : JSON.stringify(value.text);
  return `${value.from} ${issue.message}, not ${shown}`;
}

function showSettings(
  keys: readonly string[],
  given: ReadonlyMap<string, Given>,
  schema: z.ZodObject,
): Record<string, string> {
  const out: Record<string, string> = {};
  for (const key of keys) {
    const meta = metaOf(schema, key);
    const value = given.get(key);
    const text = value?.text ?? meta?.default;
    if (text === undefined) continue;
    out[key] = `${meta?.secret === true ? '(hidden)' : text} (${value?.from ?? 'default'})`;
  }
  return out;
}

/**
 * Returns warnings about environment variables that look like a misspelled setting or belong to etcd. They are not
 * errors, because other software sets similar names: Kubernetes gives every pod SYNOD_ACCEPTOR_PORT once a service is
 * called synod-acceptor.
 */
function strayVariables(env: LoadOptions['env'], keys: readonly string[]): string[] {
  const known = [...keys.map(envOf), 'SYNOD_CONFIG'];
  return Object.keys(env).flatMap((name) => {
    const advice = name.startsWith('ETCD_') ? adviceOnEtcdSetting(name) : undefined;
    if (advice !== undefined) return `the variable ${name} ${advice}`;
    const meant = name.startsWith('SYNOD_') && !known.includes(name) ? nearest(name, known) : undefined;
    return meant === undefined ? [] : `the variable ${name} is not used; did you mean ${meant}?`;
  });
}

function unknownSetting(name: string, known: readonly string[]): string {
  const meant = nearest(name, known);
  const advice =
    adviceOnEtcdSetting(name) ?? `is not a setting${meant === undefined ? '' : `; did you mean ${meant}?`}`;
  return `${name} ${advice}`;
}

function metaOf(schema: z.ZodObject, key: string): Meta | undefined {
  return (schema.shape[key] as z.ZodType | undefined)?.meta() as Meta | undefined;
}

/** The text of `--help`: every setting with its flag, variable, default and purpose. */
export function helpText(schema: z.ZodObject, options: Pick<LoadOptions, 'name' | 'summary'>): string {
  const rows = Object.keys(schema.shape).map((key) => {
    const meta = metaOf(schema, key);
    const needed = (schema.shape[key] as z.ZodType).safeParse(undefined).success ? '' : ' (required)';
    const preset = meta?.default === undefined ? needed : ` (default ${meta.default})`;
    const flag = meta?.form === 'true|false' ? flagOf(key) : `${flagOf(key)} ${meta?.form ?? 'TEXT'}`;
    return `  ${flag}\n        ${meta?.describe ?? ''}${preset}; ${envOf(key)}`;
  });
  rows.push(`  --config FILE\n        A YAML file with settings by name (trim.holders: 3, or nested); SYNOD_CONFIG`);
  rows.push('  --help\n        This text');
  return `${options.name}: ${options.summary}\n\nFlags win over environment variables, these over the file, that over defaults.\n\n${rows.join('\n')}\n`;
}

/**
 * Returns the known word that a typo most likely means, or undefined if none is close. It allows one edit per three
 * letters, but at least 2 and at most 4 edits. Swapping two letters counts as two edits.
 */
export function nearest(word: string, known: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestEdits = Math.max(2, Math.min(4, Math.floor(word.length / 3))) + 1;
  for (const candidate of known) {
    const edits = distance(word.toLowerCase(), candidate.toLowerCase());
    if (edits < bestEdits) {
      best = candidate;
      bestEdits = edits;
    }
  }
  return best;
}
