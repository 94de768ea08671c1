/**
 * Gives a test file free ports from a claimed range, which no other test file or cluster on this machine uses
 * meanwhile.
 */
import { afterAll } from '@jest/globals';
import { claimPortBase, isFree } from '../../services/local/layout.ts';
import type { PortClaim } from '../../services/local/layout.ts';

let claim: PortClaim | undefined;
let ports: number[] = [];

afterAll(async () => {
  await claim?.release();
});

/**
 * Returns free loopback ports. The range is used round-robin, so that an earlier test's ports are reused as late as
 * possible.
 */
export async function freePorts(count: number): Promise<number[]> {
  claim ??= await claimPortBase();
  if (ports.length === 0) ports = claim.ports;
  const found: number[] = [];
  for (let tries = ports.length; found.length < count && tries > 0; tries--) {
    const port = ports.shift() ?? 0;
    ports.push(port);
    if (await isFree(port)) found.push(port);
  }
  if (found.length < count) throw new Error(`${count} ports are wanted, ${found.length} are free`);
  return found;
}
