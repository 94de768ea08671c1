/**
 * The formats of the `password` field of a user's record, in ASCII:
 *
 * - empty, if the user cannot log in with a password;
 * - a bcrypt hash, exactly as etcd stores it (`$2a$10$…`);
 * - `scrypt.SALT.HASH`, written by releases up to 0.2.
 */

/** The bcrypt cost of new hashes, which is also etcd's default. Each increment doubles the time of a login. */
export const BCRYPT_COST = 10;
/**
 * The accepted range of costs. The minimum is bcrypt's own. At the maximum, each login attempt occupies a thread for
 * about a second.
 */
export const BCRYPT_COSTS = { min: 4, max: 14 } as const;
/** bcrypt ignores the bytes of a password beyond this length. */
export const PASSWORD_BYTES_MAX = 72;

/**
 * Returns the cost of a bcrypt hash, or undefined if `hash` is not one. etcd can verify every hash that this accepts.
 */
export function bcryptCostOf(hash: string): number | undefined {
  const cost = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/.exec(hash)?.[1];
  return cost === undefined ? undefined : Number(cost);
}

/** Whether `hash` is a bcrypt hash with an accepted cost. With any other bcrypt hash, every password is rejected. */
export function isUsableBcrypt(hash: string): boolean {
  const cost = bcryptCostOf(hash);
  return cost !== undefined && cost >= BCRYPT_COSTS.min && cost <= BCRYPT_COSTS.max;
}
