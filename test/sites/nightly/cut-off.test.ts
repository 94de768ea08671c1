/**
 * Goal: a cluster in three sites goes on without any one of them, and loses nothing. Method: three hosts in network namespaces, each with
 * a writer and a reader. Each test begins where the one before has ended.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { describeWith } from '../../support/examples.ts';
import type { Host } from '../host.ts';
import { namespacesMissing, Sites } from '../sites.ts';

const SITES = ['east', 'west', 'north'];
/** An election takes under a second. The rest allows for a busy machine. */
const GAP_MS_MAX = 5_000;

describeWith({ missing: namespacesMissing }, 'three hosts in three sites', () => {
  let sites: Sites;

  const othersThan = (host: Host): number[] => sites.hosts.flatMap(({ id }) => (id === host.id ? [] : id));

  /** Each fault hits the leader, since the loss of any other proposer interrupts nothing. */
  async function moveLeaderTo({ id }: Host): Promise<void> {
    expect(await sites.synodctl('leader', 'move', 'synod.machine.store.1', String(id))).toMatchObject({ code: 0 });
    await sites.clients.waitForWrites();
  }

  beforeAll(async () => {
    sites = await Sites.create(SITES);
    await sites.init(undefined, (host) => {
      if (host.id === 1) host.start(['learner']);
      host.start();
    });
    for (const host of sites.hosts) sites.startClients(host);
    await sites.clients.waitForWrites();
  });
  afterAll(() => (sites as Sites | undefined)?.close());

  test.each(SITES)('writes go on while %s is cut off, and its own resume when it is healed', async (site) => {
    const host = sites.hosts.find((each) => each.site === site)!;
    await moveLeaderTo(host);
    const startMs = performance.now();
    await sites.cutOff(site);
    const cutMs = performance.now();
    await sites.clients.waitForWrites(othersThan(host));
    // This waits five seconds for the site, so its connections have timed out before it is healed.
    expect((await sites.synodctl('status', '--json')).out).toContain(`acceptor ${host.id} does not answer`);
    expect(sites.clients.countWrites(host.id, cutMs)).toBe(0);
    await sites.heal(site);
    await sites.clients.waitForWrites();
    await sites.waitUntilReady();
    expect(sites.clients.longestGapMs(startMs)).toBeLessThan(GAP_MS_MAX);
  });

  test('writes go on while a learner is paused, and while its host is restarted', async () => {
    const host = sites.hosts[0]!;
    host.pause('learner');
    const pausedMs = performance.now();
    await sites.clients.waitForWrites(othersThan(host));
    expect(sites.clients.countWrites(host.id, pausedMs)).toBe(0);
    host.resume('learner');
    await sites.clients.waitForWrites();
    await host.kill();
    await sites.clients.waitForWrites(othersThan(host));
    host.start();
    await sites.waitUntilReady();
    await sites.clients.waitForWrites();
  });

  test('after a host is destroyed, the others have every acknowledged write, and the history is linearizable', async () => {
    const host = sites.hosts[2]!;
    await moveLeaderTo(host);
    await sites.destroy([host]);
    await sites.clients.waitForWrites();
    expect(await sites.clients.stopAndVerify()).toEqual([]);
  });
});
