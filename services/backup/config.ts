/** The settings of `synod backup`. */
import * as z from 'zod';
import { DAY_MS } from '#shared/base/timing.ts';
import { DEFAULT_PORT_BASE } from '#shared/client/local-ports.ts';
import { commonSettings } from '#shared/host/settings.ts';
import { duration, integer, optional, text } from '#shared/process/config/values.ts';
import { IDLE_MS } from './follower.ts';

const file = (describe: string) => optional(text({ describe, form: 'FILE' }));

export const backupSettings = z
  .object({
    to: text({ describe: 'where to store the backup: a directory, or s3://BUCKET/PREFIX', form: 'WHERE' }),
    'key.file': file('the key that encrypts the backup'),
    keep: duration({
      describe: 'keep every point restorable for at least this long',
      default: '3d',
      max: 3_650 * DAY_MS,
    }),
    interval: duration({
      describe: 'how often to write the new entries to the backup, as a segment file',
      default: '1s',
      min: 10,
      max: IDLE_MS,
    }),
    'snapshot.interval': duration({
      describe:
        'the maximum time between two full snapshots; one is taken sooner if the segments since the last have grown much larger than it',
      ...{ default: '1d', min: 100, max: 365 * DAY_MS },
    }),
    endpoints: optional(
      text({ describe: 'the learners, as for synodctl: learner=HOST:PORT or learner=dns:HOST:PORT', form: 'LIST' }),
    ),
    'port.base': integer({
      describe: 'if endpoints is not set, back up the local cluster with this port base',
      ...{ default: String(DEFAULT_PORT_BASE), min: 1_024, max: 63_900 },
    }),
    'tls.ca': file('the authorities that sign the certificates of members'),
    'tls.cert': file("an operator's certificate"),
    'tls.key': file('the private key of that certificate'),
    secret: optional(
      text({ describe: "the cluster's secret, needed for a local cluster that another user started", secret: true }),
    ),
    'log.level': commonSettings['log.level'],
    'stop.grace': commonSettings['stop.grace'],
  })
  .superRefine((config, context) => {
    if ((config['tls.cert'] === undefined) !== (config['tls.key'] === undefined))
      context.addIssue({
        code: 'custom',
        message: 'a certificate and its key belong together: give both --tls-cert and --tls-key, or neither',
      });
  });
