/** The learner's settings. */
import { z } from 'zod';
import { KEEP_MS_MAX } from '../../shared/machine/stores.ts';
import { addressBook, commonSettings, dataFolder, discoverySettings, quorumFault } from '../../shared/host/settings.ts';
import {
  duration,
  hostPort,
  httpUrl,
  integer,
  optional,
  size,
  text,
  yesNo,
} from '../../shared/process/config/values.ts';

export const learnerSettings = z
  .object({
    ...commonSettings,
    ...addressBook,
    ...discoverySettings,
    data: dataFolder,
    machines: optional(
      text({ describe: 'a JavaScript module with state machines of your own, the same at all learners', form: 'FILE' }),
    ),
    'apply.interval': duration({
      describe: 'how often applied values are written to disk; reads do not wait for it',
      default: '100ms',
      min: 1,
    }),
    'check.interval': duration({
      describe:
        'how often everything on disk is read, slowly, to find damage, the first time at the start; a damaged log is copied from another learner',
      default: '24h',
      min: 1_000,
    }),
    'etcd.listen': optional(
      hostPort({ describe: 'the address at which clients of etcd are served; without it, this learner serves none' }),
    ),
    'etcd.url': optional(
      httpUrl({
        describe:
          'where clients of etcd reach this learner, HOST:PORT or a URL; needed if etcd.listen is 0.0.0.0 (default: etcd.listen)',
      }),
    ),
    'etcd.insecure': yesNo({
      describe:
        'serve stores without TLS, so that whoever reaches etcd.listen is a client: behind a proxy that ends TLS, or at a port of a container that is published on loopback',
      default: 'false',
    }),
    'store.quota': size({
      describe: 'the size of the keys and values of a store, old revisions included, above which it takes no more',
      default: '2GiB',
      min: 1024 * 1024,
    }),
    'store.keep.time': optional(
      duration({
        describe: 'how long the earlier revisions of a store can be read; without it, until a client compacts them',
        min: 1_000,
        max: KEEP_MS_MAX,
      }),
    ),
    'store.keep.revisions': optional(
      integer({
        describe: 'the same by their number; with both, a revision stays as long as one of them wants it',
        min: 1,
        max: Number.MAX_SAFE_INTEGER,
      }),
    ),
    'store.lease.min': duration({
      describe: 'the shortest time that a lease lives; shorter ones are raised to it',
      default: '2s',
      min: 1_000,
    }),
    'store.progress': duration({
      describe: 'how often a watch that wants it hears that nothing has happened',
      default: '10m',
      min: 100,
    }),
    'compare.interval': duration({
      describe: 'how often learners exchange their progress and compare digests',
      default: '500ms',
      min: 10,
      max: 60_000,
    }),
  })
  .superRefine((config, context) => {
    const unsafe = quorumFault(config);
    if (unsafe !== undefined) context.addIssue({ code: 'custom', message: unsafe });
    const { 'etcd.listen': listen, 'etcd.url': url } = config;
    if (listen !== undefined && url === undefined && /^(0\.0\.0\.0|\[?::\]?)$/.test(listen.host))
      context.addIssue({
        code: 'custom',
        message: `etcd.url is needed where etcd.listen is ${listen.host}: clients would be told that address, and reach themselves`,
      });
  });

export type LearnerConfig = z.output<typeof learnerSettings>;
