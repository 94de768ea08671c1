/**
 * Advice on what replaces each of etcd's settings, for users who migrate and carry over etcd's flags, variables or
 * configuration file.
 */

const LEARNERS = (setting: string): string => `Synod's learners have the setting ${setting}`;
const ALL = (setting: string): string => `Synod has the setting ${setting}`;
const KEEP = LEARNERS('store.keep.time or store.keep.revisions');
const MEMBERS = 'synodctl init writes the settings of all members, and synodctl host changes them';
const FIXED = 'this limit is fixed in Synod: see docs/guarantees.md';
const NEEDLESS = 'Synod needs no such setting';

const INSTEAD: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'quota-backend-bytes': LEARNERS('store.quota'),
    'auto-compaction-retention': KEEP,
    'auto-compaction-mode': KEEP,
    'watch-progress-notify-interval': LEARNERS('store.progress'),
    'listen-client-urls': LEARNERS('etcd.listen'),
    'advertise-client-urls': LEARNERS('etcd.url'),
    'listen-metrics-urls': LEARNERS('etcd.metrics.listen'),
    'cert-file': LEARNERS('etcd.cert'),
    'key-file': LEARNERS('etcd.key'),
    'trusted-ca-file': LEARNERS('etcd.ca'),
    'client-cert-auth': LEARNERS('etcd.clients'),
    'client-crl-file': LEARNERS('etcd.crl'),
    'tls-min-version': LEARNERS('etcd.tls.min'),
    'cipher-suites': LEARNERS('etcd.ciphers'),
    'data-dir': ALL('data'),
    'listen-peer-urls': ALL('listen'),
    'peer-cert-file': ALL('tls.cert'),
    'peer-key-file': ALL('tls.key'),
    'peer-trusted-ca-file': ALL('tls.ca'),
    'log-level': ALL('log.level'),
    'config-file': 'Synod reads a file of its own settings with --config',
    'heartbeat-interval': "Synod's proposers have the setting heartbeat.interval",
    'election-timeout': "Synod's proposers have the setting peer.silence.min",
    name: MEMBERS,
    'initial-cluster': MEMBERS,
    'initial-cluster-state': MEMBERS,
    'initial-cluster-token': MEMBERS,
    'initial-advertise-peer-urls': MEMBERS,
    'max-request-bytes': FIXED,
    'max-txn-ops': FIXED,
    'snapshot-count': NEEDLESS,
    'max-snapshots': NEEDLESS,
    'max-wals': NEEDLESS,
    'wal-dir': NEEDLESS,
    'enable-v2': 'Synod has no API v2',
  }),
);

/**
 * Returns advice to print after the name of an etcd setting (`--data-dir`, `data-dir` or `ETCD_DATA_DIR`). Returns
 * undefined for any other name.
 */
export function adviceOnEtcdSetting(name: string): string | undefined {
  const flag = name.startsWith('ETCD_') ? name.slice(5).toLowerCase().replaceAll('_', '-') : name.replace(/^--?/, '');
  const instead = INSTEAD.get(flag.replace(/^experimental-/, ''));
  return instead === undefined ? undefined : `is a setting of etcd, and is not used: ${instead}`;
}
