/** The settings of the scaler. */
import * as z from 'zod';
import { commonSettings } from '../../shared/host/settings.ts';
import { duration, hostPort, optional, text } from '../../shared/process/config/values.ts';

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
          "the names of the learners' StatefulSets, with commas and that of the default group first; learners that are none of their pods are taken off the list of members",
      }),
    ),
    'store.services': optional(
      text({
        describe: 'give each store the Service PREFIX-NAME, which follows its moves; needs learners.statefulset',
        form: 'PREFIX',
      }),
    ),
    http: hostPort({ describe: 'the address for probes, and for pods that ask whether they may stop' }),
    'replace.after': optional(
      duration({
        describe:
          'how long the pod of an acceptor waits for a disk on a node that was deleted, until the scaler deletes its claim and replaces it; if not set, the scaler deletes nothing',
        min: 1_000,
      }),
    ),
  });
