/**
 * Parses the flags of `npm start` and `npm run monitor`, with the same syntax and error messages as the roles'
 * settings.
 */
import type { z } from 'zod';
import { flagOf, loadConfig } from '#shared/process/config/load.ts';
import { integer } from '#shared/process/config/values.ts';
import type { Meta } from '#shared/process/config/values.ts';

/** The only environment variables that these scripts read. Others, such as SYNOD_ACCEPTORS, are meant for the roles. */
const VARIABLES = ['SYNOD_PORT_BASE', 'SYNOD_QUORUM'];

export const portBase = integer({
  describe:
    'a multiple of 20; gRPC ports are N+101, N+201, N+301 and up, HTTP ports 1000 above, etcd API ports N+1601 and up; also SYNOD_PORT_BASE',
  default: '7000',
  min: 1_024,
  max: 63_900,
});

/**
 * Parses the flags in `argv`. `script` is the command to show in messages, such as `npm start --`. For `--help`,
 * returns the help text instead. Throws a ConfigError that lists every invalid flag.
 */
export function readFlags<S extends z.ZodObject>(
  script: string,
  schema: S,
  argv: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): z.output<S> | string {
  const own = Object.fromEntries(VARIABLES.map((name) => [name, env[name] === '' ? undefined : env[name]]));
  const loaded = loadConfig(schema, { name: script, summary: '', argv, env: own });
  if (loaded.kind === 'config') return loaded.config;
  const lines = Object.entries(schema.shape).map(([key, type]) => {
    const { form, describe, default: preset = 'none' } = (type as z.ZodType).meta() as unknown as Meta;
    const flag = form === 'true|false' ? flagOf(key) : `${flagOf(key)} ${form}`;
    return `  ${flag.padEnd(24)}  ${describe}${form === 'true|false' ? '' : ` (default ${preset})`}`;
  });
  return [`${script} [flags]`, '', ...lines, ''].join('\n');
}
