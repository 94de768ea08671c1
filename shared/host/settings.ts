/** The settings that several roles share, defined once so that their names and help texts are the same everywhere. */
import { messageOf } from '#shared/base/errors.ts';
import { ZONE_FORM, ZONE_NAME } from '#shared/membership/member-list.ts';
import { QUORUM_FORMS, isQuorumSetting, quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { ID_MAX } from '#shared/process/config/values.ts';
import { isSecret } from '#shared/rpc/membership-secret.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import {
  choice,
  duration,
  endpoints,
  hostPort,
  integer,
  ipPort,
  members,
  optional,
  optionalOrEmpty,
  setting,
  size,
  text,
  yesNo,
} from '#shared/process/config/values.ts';
import { SERVER_LIMITS } from '#shared/rpc/server/limits.ts';
import { SPIFFE_IDS, isIdForm } from '#shared/rpc/tls/identity.ts';

const file = (describe: string) => optional(text({ describe, form: 'FILE' }));

/** The settings with which a role presents its own certificate and verifies those of others. */
const tlsSettings = {
  'tls.cert': file('the certificate of this process, in PEM; with tls.key and tls.ca, it turns TLS on'),
  'tls.key': file('the private key of the certificate'),
  'tls.ca': file('the authorities that sign the certificates of members'),
  'tls.clients.ca': file('the authorities that sign the certificates of clients and operators (default: tls.ca)'),
  'tls.clients': choice(['certificate', 'anybody'], {
    describe: 'whether clients must present a certificate, or anybody may propose and read',
    default: 'certificate',
  }),
  'tls.id': setting(
    'SPIFFE',
    { describe: 'the template of the SPIFFE ids in certificates', default: SPIFFE_IDS },
    (given) =>
      isIdForm(given)
        ? { value: given }
        : { must: `must be an id with {role}, and {id} and {cluster} where they are needed, such as ${SPIFFE_IDS}` },
  ),
};

/** The smallest allowed memory budget of a role. */
export const MEMORY_BYTES_MIN = 32 * 1024 ** 2;

/**
 * The settings of every role. Spread them into the role's schema, together with the entries of `addressBook` that the
 * role needs.
 */
export const commonSettings = {
  cluster: text({
    describe: 'the id of the cluster; the same for all roles',
    pattern: /^[A-Za-z0-9._-]{1,64}$/,
    must: '1 to 64 letters, digits, dots, dashes or underscores',
  }),
  id: integer({ describe: 'the number of this process within its role', min: 1, max: ID_MAX }),
  zone: optionalOrEmpty(
    text({
      describe: 'the zone of this member: a set of machines that may fail together',
      pattern: ZONE_NAME,
      must: ZONE_FORM,
    }),
  ),
  listen: hostPort({ describe: 'the address for gRPC' }),
  http: optional(
    hostPort({ describe: 'the address for metrics and health (default: the gRPC host, and the gRPC port + 1000)' }),
  ),
  secret: optional(
    setting(
      'TEXT',
      {
        describe:
          'the shared secret that authenticates members and operators on loopback without TLS; npm start and synodctl init generate it',
        secret: true,
      },
      (given) =>
        isSecret(given)
          ? { value: given }
          : { must: 'must be one secret of 16 to 256 printable characters, without spaces or commas' },
    ),
  ),
  quorum: setting(
    'SYSTEM',
    {
      describe:
        'the quorum system; the same for all roles: majority, sizes:Q1,Q2[,QF], grid:RxC, weighted:… or sets:… (synodctl quorum --help)',
      default: 'majority',
    },
    (given) => (isQuorumSetting(given) ? { value: given } : { must: `must be ${QUORUM_FORMS}` }),
  ),
  'log.level': choice(['debug', 'info', 'warn', 'error', 'silent'], {
    describe: 'the lowest level that is logged; silent logs only why the process ends',
    default: 'info',
  }),
  memory: optional(
    size({
      describe:
        'the memory budget for requests, answers, streams and state (default: half of the heap or of the container)',
      min: MEMORY_BYTES_MIN,
    }),
  ),
  'connections.max': integer({
    describe: 'the maximum number of connections of clients, at all ports together',
    default: String(SERVER_LIMITS.connectionsMax),
    min: 1,
    max: 1_000_000,
  }),
  'connection.calls.max': integer({
    describe: 'the maximum number of calls in progress on one connection',
    default: String(SERVER_LIMITS.callsPerConnectionMax),
    min: 1,
    max: 1_000_000,
  }),
  ...tlsSettings,
  'call.deadline': duration({
    describe: 'the deadline of calls that have none',
    default: '5s',
    min: 10,
    max: 3_600_000,
  }),
  'stop.grace': duration({ describe: 'how long a graceful stop may take', default: '5s', max: 600_000 }),
  faults: yesNo({ describe: 'allow synodctl fault to inject faults, for tests', default: 'false' }),
  reflection: optional(
    yesNo({ describe: 'serve gRPC reflection; if unset, only where `listen` is a loopback address' }),
  ),
};

/** The settings that give the addresses of the other members. */
export const addressBook = {
  acceptors: endpoints({ describe: 'all acceptors of the cluster; the same ids for all roles' }),
  proposers: members({
    describe:
      'the addresses of the proposers, or a DNS name that lists them; the list of members in the cluster decides who is a member',
  }),
  learners: members({
    describe:
      'the addresses of the learners, or a DNS name that lists them; the list of members in the cluster decides who is a member',
  }),
};

/** The settings that control polling of DNS for member lists of the form `dns:…`. */
export const discoverySettings = {
  'discovery.interval': duration({
    describe: 'how often DNS is queried for dns: lists',
    default: '2s',
    min: 100,
    max: 60_000,
  }),
  'discovery.forget': duration({
    describe:
      'how long to remember a member that neither responds nor appears in DNS; a forgotten proposer is also removed from the list of members',
    default: '5m',
    min: 100,
  }),
  'discovery.server': optional(
    ipPort({ describe: 'the DNS server for dns: lists (default: the DNS servers of this machine)' }),
  ),
};

/** R7: checks that the quorum system is safe for these acceptors. Returns an error message, or undefined if it is. */
export function quorumFault(config: {
  readonly quorum: string;
  readonly acceptors: ReadonlyMap<number, string>;
}): string | undefined {
  try {
    quorumSystem(config.quorum, [...config.acceptors.keys()]);
    return undefined;
  } catch (error) {
    return `--quorum with --acceptors: ${messageOf(error)}`;
  }
}

/** The `data` setting of a role that stores data on disk. */
export const dataDirectorySetting = text({
  describe: 'the data directory of this process; created if it is missing',
  form: 'DIR',
});

/**
 * Returns the HTTP address of a process: the `http` setting, or else the gRPC host with the gRPC port + 1000. Port 0
 * (any free port) stays 0.
 */
export function httpAddress(config: { readonly listen: HostPort; readonly http: HostPort | undefined }): HostPort {
  if (config.http !== undefined) return config.http;
  const { host, port } = config.listen;
  return { host, port: port === 0 ? 0 : (port + 1_000) % 65_536 };
}
