/**
 * Preloaded into a role's process with --import, to replace the system's resolver, which tests cannot change. Each
 * lookup reads the JSON file named by SYNOD_TEST_HOSTS, `{"name": "ip"}`. The rest of the process is unmodified.
 */
import dns from 'node:dns';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';

const file = process.env.SYNOD_TEST_HOSTS ?? '';

dns.promises.lookup = async (name) => {
  const address = isIP(name) === 0 ? JSON.parse(readFileSync(file, 'utf8'))[name] : name;
  if (address === undefined) throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' });
  return [{ address, family: isIP(address) }];
};
