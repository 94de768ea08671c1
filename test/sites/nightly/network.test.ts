/** Goal: the network of these tests delays and drops what it claims to. Method: TCP connections between hosts on which no member runs. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { describeWith } from '../../support/examples.ts';
import { waitForOutput } from '../namespace.ts';
import { DELAY_MS, namespacesMissing, Sites } from '../sites.ts';

/** It answers each byte with the address from which it came. */
const SERVER = `net.createServer((s) => s.on('data', () => s.write(s.remoteAddress)).on('error', () => {})).listen(7, '0.0.0.0', () => console.log('ready'))`;
/** It prints that address and the shortest of 50 round trips, or nothing if no answer comes for three seconds. */
const CLIENT = `
  const socket = net.connect({ port: 7, host: process.argv[1], timeout: 3000, noDelay: true }).on('timeout', () => process.exit());
  const times = [];
  let sentMs;
  const send = () => { sentMs = performance.now(); socket.write('x'); };
  socket.on('connect', send).on('data', (from) => {
    if (times.push(performance.now() - sentMs) < 50) return send();
    console.log(JSON.stringify({ from: String(from), ms: Math.min(...times) }));
    socket.destroy();
  });`;

describeWith({ missing: namespacesMissing }, 'the network of sites', () => {
  let sites: Sites;

  async function callFirstHost(id: number): Promise<{ from: string; ms: number } | undefined> {
    const command = [process.execPath, '-e', CLIENT, sites.hosts[0]!.address];
    const { out, err } = await sites.hosts[id - 1]!.namespace.run(command);
    expect(err).toBe('');
    return out === '' ? undefined : (JSON.parse(out) as { from: string; ms: number });
  }

  beforeAll(async () => {
    sites = await Sites.create(['east', 'east', 'west']);
    const server = sites.hosts[0]!.namespace.spawn([process.execPath, '-e', SERVER], { stdio: 'pipe' });
    await waitForOutput(server, 'the server');
  });
  afterAll(() => (sites as Sites | undefined)?.close());

  test('delays packets between sites only, and keeps their addresses', async () => {
    const [near, far] = [await callFirstHost(2), await callFirstHost(3)];
    expect([near?.from, far?.from]).toEqual(sites.hosts.slice(1).map(({ address }) => address));
    expect(near?.ms).toBeLessThan(DELAY_MS);
    expect(far?.ms).toBeGreaterThanOrEqual(2 * DELAY_MS);
    expect(far?.ms).toBeLessThan(4 * DELAY_MS);
  });

  test('is silent to the outside of a site that is cut off, and works within it', async () => {
    await sites.cutOff('east');
    expect([await callFirstHost(2), await callFirstHost(3)]).toEqual([expect.anything(), undefined]);
    await sites.heal('east');
    expect(await callFirstHost(3)).toBeDefined();
  });

  test('is silent even within the site of a host that is destroyed', async () => {
    await sites.destroy([sites.hosts[0]!]);
    expect(await callFirstHost(2)).toBeUndefined();
  });
});
