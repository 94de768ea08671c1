/**
 * What a user's record holds as `password`, in ASCII: nothing, if nobody can log in by one; a hash of bcrypt, byte for
 * byte as etcd keeps it (`$2a$10$…`); or `scrypt.SALT.HASH`, which releases up to 0.2 made.
 */

/** Of new hashes, and etcd's default. Each step doubles the time of a login. */
export const BCRYPT_COST = 10;
/** The least is bcrypt's own. At the most, anybody who tries to log in keeps a thread busy for about a second. */
export const BCRYPT_COSTS = { min: 4, max: 14 } as const;
/** bcrypt reads no more of a password. */
export const PASSWORD_BYTES_MAX = 72;

/** Undefined for what is no hash of bcrypt. etcd can check every hash that has a cost. */
export function bcryptCostOf(hash: string): number | undefined {
  const cost = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/.exec(hash)?.[1];
  return cost === undefined ? undefined : Number(cost);
}

/** Whether this is a hash of bcrypt that a learner checks. With any other one, no password is right. */
export function isUsableBcrypt(hash: string): boolean {
  const cost = bcryptCostOf(hash);
  return cost !== undefined && cost >= BCRYPT_COSTS.min && cost <= BCRYPT_COSTS.max;
}
