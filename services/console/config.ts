/** Declares the console's settings, and converts them to the options of its server. */
import { readFileSync } from 'node:fs';
import * as z from 'zod';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import { CONSOLE_PORT, DEFAULT_PORT_BASE, HOST } from '#shared/client/local-ports.ts';
import { commonSettings } from '#shared/host/settings.ts';
import { envOf } from '#shared/process/config/load.ts';
import { hostPort, integer, optional, setting, text, yesNo } from '#shared/process/config/values.ts';
import type { Configured } from '#shared/host/main.ts';
import { RIGHTS } from './api/protocol.ts';
import type { ConsoleOptions } from './server/console.ts';
import type { ConsoleContext } from './server/route.ts';

const TOKEN = { pattern: /^[!-~]{16,256}$/, must: '16 to 256 printable characters without spaces' };

const file = (describe: string) => optional(text({ describe, form: 'FILE' }));
const hidden = (describe: string) => optional(text({ describe, secret: true }));

const each = z.object({
  listen: optional(
    hostPort({
      describe: `the address of the page (default: ${HOST}, ${String(CONSOLE_PORT)} above the port base; for a recording, a free port)`,
    }),
  ),
  hosts: optional(
    setting(
      'NAME[,NAME]',
      { describe: 'the names by which browsers reach the console, besides localhost and IP addresses' },
      (given) =>
        /^[\w.-]+(,[\w.-]+)*$/.test(given)
          ? { value: given.toLowerCase().split(',') }
          : { must: 'must be host names without a scheme or a port, such as synod.example.com' },
    ),
  ),
  endpoints: optional(
    text({ describe: 'the members, as for synodctl: ROLE=HOST:PORT or ROLE=dns:HOST:PORT', form: 'LIST' }),
  ),
  'port.base': integer({
    describe: 'the port base of the local cluster to show if no endpoints are given',
    ...{ default: String(DEFAULT_PORT_BASE), min: 1_024, max: 63_900 },
  }),
  endpoint: optional(text({ describe: 'where the store is served, as for synodctl', form: 'HOST:PORT' })),
  recording: file('a saved trace or a run of the simulator, which is shown instead of a cluster'),
  allow: setting(
    'RIGHT[,RIGHT]',
    {
      describe:
        'what users may do: write (keys and leases), operate (leaders and acceptors), faults (disrupt the cluster)',
      default: 'none',
    },
    (given) => {
      const names = given === 'none' ? [] : given.split(',');
      const value = RIGHTS.filter((right) => names.includes(right));
      return value.length === new Set(names).size ? { value } : { must: `must be none, or some of ${RIGHTS.join()}` };
    },
  ),
  open: yesNo({ describe: 'open the page in a browser', default: 'false' }),
  token: optional(
    text({
      describe: 'the token that users sign in with (default: a random one, printed at the start)',
      secret: true,
      ...TOKEN,
    }),
  ),
  'token.file': file('a file that holds the token'),
  'tls.ca': file('the authorities that sign the certificates of members'),
  'tls.cert': file('the certificate with which the console calls members: that of an operator or a reader'),
  'tls.key': file('the private key of --tls-cert'),
  secret: hidden('the secret of a local cluster that another user runs'),
  user: optional(text({ describe: 'the user of the store', form: 'NAME[:PASSWORD]', secret: true })),
  password: hidden('the password of that user'),
  'https.cert': file('the certificate that the console shows to browsers; it turns HTTPS on'),
  'https.key': file('the private key of --https-cert'),
  'https.users.ca': file('the authorities whose certificates sign users in'),
  'http.insecure': yesNo({
    describe: 'allow plain HTTP on a non-loopback address, for use behind a tunnel or a proxy that terminates TLS',
    default: 'false',
  }),
  cluster: optional(commonSettings.cluster),
  'tls.id': commonSettings['tls.id'],
  'log.level': commonSettings['log.level'],
  'stop.grace': commonSettings['stop.grace'],
});

export const consoleSettings = each.superRefine((config, context) => {
  const fault = (message: string): void => context.addIssue({ code: 'custom', message });
  const has = (key: keyof typeof config): boolean => config[key] !== undefined;
  for (const kind of ['tls', 'https'] as const)
    if (has(`${kind}.cert`) !== has(`${kind}.key`))
      fault(`a certificate and its key belong together: give both --${kind}-cert and --${kind}-key, or neither`);
  if (has('https.users.ca') && !(has('https.cert') && has('cluster')))
    fault('--https-users-ca needs --https-cert, and --cluster with the id that the certificates of users name');
  if (has('token') && has('token.file')) fault('give --token or --token-file, not both');
  if (config.user?.includes(':') === false && !has('password'))
    fault('--user must be NAME:PASSWORD, or NAME with the password in SYNOD_PASSWORD');
  if (has('recording') && config.allow.length > 0) fault('a recording cannot be changed: leave out --allow');
});

type Config = z.output<typeof consoleSettings>;

/**
 * Settings that are passed on as environment variables, because the code that finds and calls the cluster is shared
 * with synodctl and reads them from there.
 */
const FOR_VIEWS = [
  'endpoints',
  'port.base',
  'endpoint',
  'tls.ca',
  'tls.cert',
  'tls.key',
  'secret',
  'user',
  'password',
] as const;

/** Builds the server's options. Throws FAILED_PRECONDITION if the token file is unreadable or invalid. */
export function buildOptions(
  { config, shown }: Pick<Configured<Config>, 'config' | 'shown'>,
  variables: ConsoleContext['env'],
): Omit<ConsoleOptions, 'page' | 'log'> {
  const env = { ...variables, ...Object.fromEntries(FOR_VIEWS.map((key) => [envOf(key), config[key]?.toString()])) };
  const isFlag = (key: keyof Config): boolean => shown[key]?.includes('(--') === true;
  // As in synodctl, the flag --port-base overrides the variable SYNOD_ENDPOINTS.
  if (isFlag('port.base') && !isFlag('endpoints')) env['SYNOD_ENDPOINTS'] = undefined;
  // When a flag selects the cluster, ignore SYNOD_ENDPOINT. Otherwise the Store view could write to a different cluster
  // than the one that the page names.
  if ((isFlag('port.base') || isFlag('endpoints')) && !isFlag('endpoint')) env['SYNOD_ENDPOINT'] = undefined;
  const { 'https.cert': cert, 'https.key': key, 'https.users.ca': ca, cluster = '' } = config;
  const users = ca === undefined ? undefined : { ca, cluster, idForm: config['tls.id'] };
  // A recording gets a free port, because a running cluster's console often has the usual one.
  const usualPort = config.recording === undefined ? config['port.base'] + CONSOLE_PORT : 0;
  return {
    ...(config.listen ?? { host: HOST, port: usualPort }),
    env,
    hosts: config.hosts,
    isInsecure: config['http.insecure'],
    rights: config.allow,
    recording: config.recording,
    token: config['token.file'] === undefined ? config.token : readTokenFile(config['token.file']),
    https: cert === undefined || key === undefined ? undefined : { cert, key, users },
  };
}

function readTokenFile(name: string): string {
  let token: string;
  try {
    token = decodeFile(readFileSync(name)).trim();
  } catch (error) {
    throw new SynodError('FAILED_PRECONDITION', `the file of --token-file cannot be read: ${messageOf(error)}`);
  }
  if (TOKEN.pattern.test(token)) return token;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${name} (--token-file) must hold ${TOKEN.must}; openssl rand -hex 32 makes such a token`,
  );
}
