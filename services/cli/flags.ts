/** How arguments and flags are declared, and the flags that many commands share. */
import { Command } from '@commander-js/extra-typings';
import type { OptionValues } from '@commander-js/extra-typings';
import { readName } from '#shared/ops/text.ts';
import { parseTimeout } from './parse.ts';

// eslint-disable-next-line @typescript-eslint/no-generated-empty-object-type -- Commander intersects each flag's type with this one.
type NoFlags = Record<never, never>;

/** The type of the parsed flags of a `syntax()`. */
export type FlagsOf<Syntax extends { opts(): object }> = Readonly<ReturnType<Syntax['opts']>>;

/**
 * Begins a list of arguments and flags, with the flags of up to two other lists. Continue with commander's `.argument()`
 * and `.option()`, from which TypeScript infers the types. The result is only a template, and never parses anything.
 */
export function syntax<A extends OptionValues = NoFlags, B extends OptionValues = NoFlags>(
  first?: Command<[], A>,
  second?: Command<[], B>,
): Command<[], A & B> {
  const template = new Command<[], A & B>();
  for (const option of [...(first?.options ?? []), ...(second?.options ?? [])]) template.addOption(option);
  return template;
}

/** The heading in `--help` for the flags that most commands have. */
export const COMMON_HEADING = 'Common options:';

export const JSON_FLAG = syntax().optionsGroup(COMMON_HEADING).option('--json', 'print JSON, one object per line');

const LOCAL_AND_TLS_FLAGS = syntax(JSON_FLAG)
  .optionsGroup(COMMON_HEADING)
  .option('--port-base <n>', 'use the local cluster with this port base (SYNOD_PORT_BASE; default 7000)')
  .option('--tls-ca <file>', "connect over TLS, and trust the cluster's CA certificates in this file (SYNOD_TLS_CA)")
  .option('--tls-cert <file>', 'your client certificate (SYNOD_TLS_CERT)')
  .option('--tls-key <file>', 'the private key of that certificate (SYNOD_TLS_KEY)');

export const CLUSTER_FLAGS = syntax(LOCAL_AND_TLS_FLAGS)
  .optionsGroup(COMMON_HEADING)
  .option(
    '--endpoints <list>',
    'the members to call: ROLE=HOST:PORT,… or ROLE=dns:HOST:PORT, where ROLE is proposer, learner, acceptor or store (SYNOD_ENDPOINTS)',
  )
  .option('--timeout <seconds>', 'time limit of the command (default 5)', parseTimeout);

export type ClusterFlags = FlagsOf<typeof CLUSTER_FLAGS>;

/** The flags for connecting to a store, apart from its address and user. */
export const CONNECTION_FLAGS = syntax(LOCAL_AND_TLS_FLAGS)
  .optionsGroup(COMMON_HEADING)
  .option(
    '--timeout <seconds>',
    'time limit of each request (default 5), except for downloading a snapshot; for lock and elect, how long to wait (default: forever)',
    parseTimeout,
  );

export const STORE_FLAGS = syntax(CONNECTION_FLAGS)
  .optionsGroup(COMMON_HEADING)
  .option('--endpoint <address>', 'HOST:PORT of a store or an etcd; separate several with commas (SYNOD_ENDPOINT)')
  .option('--endpoints <list>', 'the members of the cluster; only the items store=HOST:PORT are used (SYNOD_ENDPOINTS)')
  .option('--user <name:password>', 'log in as this user of the store; the password can also be in SYNOD_PASSWORD');

/** `readName` also accepts the quoted form in which tables print a name that has control characters. */
export const LOG_FLAG = syntax().option('-l, --log <name>', 'the name of the log', readName, 'default');
