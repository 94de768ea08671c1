/** Where the members of a local cluster listen. `npm start` assigns these ports, and synodctl looks there. */
export const ROLES = ['acceptor', 'proposer', 'learner'] as const;
export type RoleName = (typeof ROLES)[number];

// A bundle in CommonJS has none.
const { url = '' } = import.meta as Partial<ImportMeta>;
/** Matches this file as source, and the bundles that Synod's own build makes. */
const OWN_FILE = /\/local-ports\.|\/dist\/(?:services|shared)\/(?:acceptor|proposer|learner|node|cli|parts)\//;
/** This is the package in somebody's project or bundle, which has none of the repository's scripts. */
export const IS_INSTALLED = url.includes('/node_modules/') || !OWN_FILE.test(url);
/** The command that starts a local cluster, and the same where flags follow. */
export const [START, START_WITH] = IS_INSTALLED ? ['synod start', 'synod start'] : ['npm start', 'npm start --'];

export const HOST = '127.0.0.1';
export const DEFAULT_PORT_BASE = 7000;
/** The gRPC port of the first member of a role, above the port base. */
export const FIRST_PORT: Readonly<Record<RoleName, number>> = { acceptor: 101, proposer: 201, learner: 301 };
/** The port of the console, above the port base. */
export const CONSOLE_PORT = 701;
/** The number of ports per role where members are looked for. */
export const LOOKED_AT = 20;
/** The members that a local cluster has at least, unless it was told otherwise. */
export const USUAL: Readonly<Record<RoleName, number>> = { acceptor: 3, proposer: 2, learner: 2 };

/**
 * Learners serve clients of etcd here, above the port base. Each further store has a port 10 higher, so all other ports
 * of the cluster are below: otherwise a store could take the port of a member that is down for a moment, and the member
 * could not come back. On the default port base, synodctl takes whoever listens here for a learner, so these are no
 * ports that other programs often have, as 8501 is.
 */
export const ETCD_PORT = 1_601;
/**
 * The ports of etcd itself, and of its own local cluster. On the default port base, learners take those that are free.
 */
export const USUAL_ETCD_PORTS: readonly number[] = [2_379, 22_379, 32_379];
