/** Where the members of a local cluster listen. `npm start` assigns these ports, and synodctl looks there. */
export const ROLES = ['acceptor', 'proposer', 'learner'] as const;
export type RoleName = (typeof ROLES)[number];

// A CommonJS bundle has no `import.meta.url`.
const { url = '' } = import.meta as Partial<ImportMeta>;
/** Matches this file as source, and the bundles that Synod's own build makes. */
const OWN_FILE = /\/local-ports\.|\/dist\/(?:services|shared)\/(?:acceptor|proposer|learner|node|cli|parts)\//;
/** This is the package in somebody's project or bundle, which has none of the repository's scripts. */
export const IS_INSTALLED = url.includes('/node_modules/') || !OWN_FILE.test(url);
/** The command that starts a local cluster, and the form of it that flags can follow. */
export const [START, START_WITH] = IS_INSTALLED ? ['synod start', 'synod start'] : ['npm start', 'npm start --'];

export const HOST = '127.0.0.1';
export const DEFAULT_PORT_BASE = 7000;
/** The gRPC port of the first member of each role, as an offset from the port base. */
export const FIRST_PORT: Readonly<Record<RoleName, number>> = { acceptor: 101, proposer: 201, learner: 301 };
/** The port of the console, as an offset from the port base. */
export const CONSOLE_PORT = 701;
/** The number of ports per role that are probed for members. */
export const LOOKED_AT = 20;
/** The number of members of each role that a local cluster has by default. */
export const USUAL: Readonly<Record<RoleName, number>> = { acceptor: 3, proposer: 2, learner: 2 };

/**
 * The first port for etcd clients, as an offset from the port base. Each additional store uses ports 10 higher, so all
 * other ports of the cluster lie below this one. Otherwise a store could take the port of a member that is briefly
 * down, and the member could not restart. On the default port base, synodctl may mistake another program on these ports
 * for a learner, so they avoid popular ports such as 8501.
 */
export const ETCD_PORT = 1_601;
/**
 * The client ports of etcd's own example cluster. On the default port base, learners use those of them that are free.
 */
export const USUAL_ETCD_PORTS: readonly number[] = [2_379, 22_379, 32_379];
