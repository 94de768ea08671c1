/** The learner's settings. */
import * as z from 'zod';
import { KEEP_MS_MAX } from '#shared/machine/stores.ts';
import { GROUP_FORM, GROUP_NAME } from '#shared/membership/groups.ts';
import {
  addressBook,
  commonSettings,
  dataDirectorySetting,
  discoverySettings,
  quorumFault,
} from '#shared/host/settings.ts';
import {
  choice,
  duration,
  httpUrl,
  integer,
  listenUrls,
  optional,
  optionalOrEmpty,
  setting,
  size,
  text,
  yesNo,
} from '#shared/process/config/values.ts';
import { cipherList } from '#shared/rpc/tls/ciphers.ts';
import { STORE_CLIENTS } from '#shared/rpc/tls/store-certificates.ts';

const file = (describe: string) => optional(text({ describe, form: 'FILE' }));

/** The TLS settings for the ports on which stores serve etcd clients. */
const storeTlsSettings = {
  'etcd.cert': file(
    "the server certificate of the stores, with its intermediates (etcd's --cert-file; default: tls.cert)",
  ),
  'etcd.key': file("the private key of etcd.cert (etcd's --key-file)"),
  'etcd.ca': file("with etcd.cert: the authorities that sign the certificates of clients (etcd's --trusted-ca-file)"),
  'etcd.crl': file("a list of revoked certificates of clients, in DER or PEM (etcd's --client-crl-file)"),
  'etcd.clients': optional(
    choice(STORE_CLIENTS, {
      describe:
        "how clients authenticate if etcd.cert is set. certificate (default): a client certificate is required, and its common name is the user (etcd's --client-cert-auth); trusted: one is required, but does not select a user; anybody: none is required",
    }),
  ),
  'etcd.tls.min': choice(['TLS1.2', 'TLS1.3'], {
    describe: "the oldest TLS version that stores accept (etcd's --tls-min-version)",
    default: 'TLS1.2',
  }),
  'etcd.ciphers': optional(
    setting(
      'NAME,…',
      { describe: "the cipher suites of TLS 1.2 (etcd's --cipher-suites; default: ECDHE with AES-GCM or ChaCha20)" },
      (given) => {
        const value = cipherList(given.split(',').map((name) => name.trim()));
        return value === undefined
          ? { must: 'must be names of suites with AES or ChaCha20, such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256' }
          : { value };
      },
    ),
  ),
};

/** Pairs of settings in which the first requires the second. */
const NEEDS = [
  ['etcd.cert', 'etcd.key'],
  ['etcd.key', 'etcd.cert'],
  ['etcd.ca', 'etcd.cert'],
  ['etcd.clients', 'etcd.cert'],
  ['etcd.crl', 'etcd.ca'],
  ['etcd.metrics.listen', 'etcd.listen'],
] as const;

export const learnerSettings = z
  .object({
    ...commonSettings,
    ...addressBook,
    ...discoverySettings,
    data: dataDirectorySetting,
    group: optionalOrEmpty(
      text({
        describe:
          'the group of this learner; it holds only the stores that are placed in that group (default: default)',
        pattern: GROUP_NAME,
        must: GROUP_FORM,
      }),
    ),
    machines: optional(
      text({ describe: 'a JavaScript module with state machines of your own, the same at all learners', form: 'FILE' }),
    ),
    'apply.interval': duration({
      describe: 'the longest time before applied values are written to disk; reads do not wait for that write',
      default: '500ms',
      min: 1,
    }),
    'check.interval': duration({
      describe:
        'how often a background scan checks all data on disk, beginning at startup; a damaged log is copied from another learner',
      default: '24h',
      min: 1_000,
    }),
    'etcd.listen': optional(
      listenUrls({
        describe:
          "the addresses or URLs at which clients of etcd are served (etcd's --listen-client-urls); without it, this learner serves none",
      }),
    ),
    'etcd.metrics.listen': optional(
      listenUrls({
        describe:
          "additional addresses or URLs that serve only the default store's metrics and health endpoints (etcd's --listen-metrics-urls)",
      }),
    ),
    ...storeTlsSettings,
    'etcd.url': optional(
      httpUrl({
        describe:
          'where clients of etcd reach this learner, HOST:PORT or a URL; needed if etcd.listen is 0.0.0.0 (default: the first address in etcd.listen that is not loopback)',
      }),
    ),
    'etcd.insecure': yesNo({
      describe:
        'serve stores without TLS even on addresses other than loopback, unless etcd.cert is set or the URL begins with https://. Anyone who can connect is then a client, so use it only behind a proxy that terminates TLS, or on a container port that is published on loopback',
      default: 'false',
    }),
    'store.quota': size({
      describe:
        'the maximum size of the keys and values of a store, including old revisions; a full store refuses writes that add data',
      default: '2GiB',
      min: 1024 * 1024,
    }),
    'store.keep.time': optional(
      duration({
        describe: 'compact revisions of a store that are older than this (default: keep them until a client compacts)',
        min: 1_000,
        max: KEEP_MS_MAX,
      }),
    ),
    'store.keep.revisions': optional(
      integer({
        describe:
          'compact all but the latest N revisions of a store; if store.keep.time is set too, a revision stays until both allow its removal',
        min: 1,
        max: Number.MAX_SAFE_INTEGER,
      }),
    ),
    'store.lease.min': duration({
      describe: 'the minimum TTL of a lease; a shorter TTL is raised to this',
      default: '2s',
      min: 1_000,
    }),
    'store.progress': duration({
      describe: 'the interval of progress notifications for idle watches that request them',
      default: '5s',
      min: 100,
    }),
    'compare.interval': duration({
      describe: 'how often learners exchange their progress and compare digests',
      default: '1s',
      min: 10,
      max: 60_000,
    }),
  })
  .superRefine((config, context) => {
    const fault = (message: string): void => context.addIssue({ code: 'custom', message });
    const unsafe = quorumFault(config);
    if (unsafe !== undefined) fault(unsafe);
    const any = config['etcd.listen']?.find(({ host }) => /^(0\.0\.0\.0|\[?::\]?)$/.test(host));
    if (any !== undefined && config['etcd.url'] === undefined)
      fault(
        `etcd.url is needed where etcd.listen is ${any.host}: clients would be told that address, and reach themselves`,
      );
    for (const [one, other] of NEEDS)
      if (config[one] !== undefined && config[other] === undefined) fault(`${one} needs ${other}`);
    if (config['etcd.cert'] !== undefined && config['etcd.ca'] === undefined && config['etcd.clients'] !== 'anybody')
      fault('etcd.cert needs etcd.ca to know its clients; or set etcd.clients to anybody');
  });

export type LearnerConfig = z.output<typeof learnerSettings>;
