/** The settings of the scaler. */
import * as z from 'zod';
import { commonSettings } from '#shared/host/settings.ts';
import { duration, hostPort, optional, text } from '#shared/process/config/values.ts';

export const scalerSettings = z
  .object(commonSettings)
  .pick({
    cluster: true,
    'tls.id': true,
    'log.level': true,
  })
  .extend({
    'tls.cert': text({ describe: 'the certificate of operator/scaler, in PEM', form: 'FILE' }),
    'tls.key': text({ describe: 'the private key of the certificate', form: 'FILE' }),
    'tls.ca': text({ describe: 'the authorities that sign the certificates of members', form: 'FILE' }),
    statefulset: text({ describe: "the name of the acceptors' StatefulSet, in the namespace of this pod" }),
    'learners.statefulset': optional(
      text({
        describe:
          "the names of the learners' StatefulSets, separated by commas, with the default group's first; a learner without a pod in any of them is removed from the list of members",
      }),
    ),
    'store.services': optional(
      text({
        describe:
          'create a Service PREFIX-NAME for each store, and update it when the store moves to another group; needs learners.statefulset',
        form: 'PREFIX',
      }),
    ),
    http: hostPort({ describe: 'the address for probes, and for pods that ask whether they may stop' }),
    'replace.after': optional(
      duration({
        describe:
          'delete the volume claim of an acceptor, and replace it, once its pod has waited this long for a disk on a deleted node; if not set, the scaler deletes nothing',
        min: 1_000,
      }),
    ),
  });
