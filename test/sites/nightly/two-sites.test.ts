/**
 * Goal: with two sites and a witness, either site can be cut off or destroyed; writes go on, and none is lost. Method: five hosts in
 * network namespaces, with 10 ms between the sites, and a writer and a reader on each host that has a learner.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { eventually } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { namespacesMissing, Sites } from '../sites.ts';

const STORE_LOG = 'synod.machine.store.1';
const GAP_MS_MAX = 2_000;
/** This is the fault itself, and longer than any time for which acceptors keep a silent learner's connection. */
const PAUSE_MS = 35_000;

interface Status {
  readonly zones: readonly { name: string; risk: string }[];
  readonly downZones: readonly string[];
  readonly members: readonly { role: string; id: number; zone: string; state: string; notes: string[] }[];
  readonly logs: readonly { log: string; leader: number | null; floor: number | null }[];
}

describeWith({ missing: namespacesMissing }, 'two sites and a witness', () => {
  for (const [lost, kept] of [
    ['east', 'west'],
    ['west', 'east'],
  ] as const)
    describeWith({ missing: namespacesMissing }, `when ${lost} fails`, () => {
      let sites: Sites;
      const gapsMs: number[] = [];

      const hostsIn = (site: string) => sites.hosts.filter((host) => host.site === site);
      const idsIn = (site: string) => hostsIn(site).map(({ id }) => id);
      const status = async () =>
        JSON.parse((await sites.synodctl('status', '--json', '--all', '--timeout', '2')).out) as Status;
      const store = async () => (await status()).logs.find(({ log }) => log === STORE_LOG);
      const leaderIsIn = (site: string) =>
        eventually(`${site} leads`, async () => idsIn(site).includes((await store())?.leader ?? 0), undefined, 500);

      function noteGap(what: string, sinceMs: number): void {
        const gapMs = sites.clients.longestGapMs(sinceMs);
        process.stderr.write(`${lost} ${what}: the longest gap between writes was ${gapMs.toFixed(0)} ms\n`);
        gapsMs.push(gapMs);
      }

      beforeAll(async () => {
        sites = await Sites.create(['east', 'east', 'west', 'west', 'cloud']);
        const named = sites.hosts.map(({ site, address }) => `${site}=${address}`);
        await sites.init([...named.slice(0, 4), '--witness', named[4]!], (host) => {
          if (host.site === kept) for (const role of ['learner', 'acceptor'] as const) host.start([role]);
          host.start();
        });
        for (const host of sites.hosts.slice(0, 4)) sites.startClients(host);
        await sites.clients.waitForWrites();
      });
      afterAll(() => (sites as Sites | undefined)?.close());

      test('status says that any zone may fail, and the leader goes to the preferred one', async () => {
        expect(await sites.synodctlOrThrow('status')).toContain('zones  any one of zones cloud, east, west may fail');
        await sites.synodctlOrThrow('zone', 'prefer', lost);
        await leaderIsIn(lost);
        expect((await sites.synodctl('zone', 'lost', lost, '--yes')).err).toContain(`zone ${lost} is not lost`);
      });

      test('writes go on while it is cut off, and the leader returns when it is healed', async () => {
        const startMs = performance.now();
        await sites.cutOff(lost);
        await sites.clients.waitForWrites(idsIn(kept));
        noteGap('is cut off', startMs);
        await eventually('the other site is needed', async () =>
          (await status()).zones.some(({ name, risk }) => name === kept && risk === 'quorum'),
        );
        await eventually('the site is down', async () => (await status()).downZones.join() === lost);
        await sites.heal(lost);
        await sites.clients.waitForWrites();
        await sites.waitUntilReady();
        await leaderIsIn(lost);
      });

      test('it is destroyed after the learners of the other site were paused, and writes resume there', async () => {
        const floor = (await store())?.floor ?? 0;
        await eventually('the floor rises', async () => ((await store())?.floor ?? 0) > floor, undefined, 1_000);
        for (const host of hostsIn(kept)) host.pause('learner');
        await sleep(PAUSE_MS);
        await sites.clients.waitForWrites(idsIn(lost));
        const startMs = performance.now();
        await sites.destroy(hostsIn(lost));
        for (const host of hostsIn(kept)) host.resume('learner');
        await sites.clients.waitForWrites(idsIn(kept));
        noteGap('is destroyed', startMs);
      });

      test('a surviving acceptor restarts, waits for the lost learners, and goes on once the zone is declared lost', async () => {
        const host = hostsIn(kept)[0]!;
        await host.kill('acceptor');
        host.start(['acceptor']);
        await eventually('the acceptor waits', async () =>
          (await status()).members.some(
            ({ role, id, notes }) => role === 'acceptor' && id === host.id && notes.join().includes('zone lost'),
          ),
        );
        expect(await sites.synodctlOrThrow('zone', 'lost', lost, '--dir', sites.dir, '--yes')).toContain(
          `acceptors ${host.id} no longer wait`,
        );
        await sites.clients.waitForWrites();
        await sites.waitUntilReady();
        expect((await status()).members.filter(({ zone, state }) => zone === lost || state !== 'ready')).toEqual([]);
        const floor = (await store())?.floor ?? 0;
        await eventually('the floor rises again', async () => ((await store())?.floor ?? 0) > floor, undefined, 1_000);
      });

      test('writes resumed within two seconds, after the cut and after the loss', () => {
        expect(gapsMs).toHaveLength(2);
        expect(Math.max(...gapsMs)).toBeLessThan(GAP_MS_MAX);
      });

      test('no acknowledged write is lost, and the history is linearizable', async () => {
        expect(await sites.clients.stopAndVerify()).toEqual([]);
      });
    });
});
