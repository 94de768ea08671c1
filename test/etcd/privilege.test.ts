/** Goal: password hashes and installs are for root and operators, also while login is off. Method: each kind of caller, at a served store. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { isPrivileged, requireInstaller } from '../../services/learner/etcd/privilege.ts';
import { ANONYMOUS, SECRET_HOLDER } from '#shared/wire/codec/header.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';
import type { Call } from '#shared/wire/calls.ts';
import { MemoryCall } from '../support/calls.ts';

function callOf(caller: Caller, hasTls = true): Call {
  return new MemoryCall({ caller, hasCertificate: hasTls && caller !== ANONYMOUS });
}

const named = (role: Caller['role'], name: string): Caller => ({ role, id: undefined, name: `${role} ${name}` });

const CALLS = {
  operator: callOf(named('operator', 'admin')),
  root: callOf(named('client', 'root')),
  client: callOf(named('client', 'ann')),
  'client without a certificate': callOf(ANONYMOUS),
  'anybody without TLS': callOf(ANONYMOUS, false),
  'holder of the secret': callOf(SECRET_HOLDER, false),
};

const PRIVILEGED = ['operator', 'root', 'holder of the secret'];

describe.each(['off', 'on'])('while login is %s', (login) => {
  let store: LocalStore;
  beforeAll(async () => {
    store = await LocalStore.start();
    const peer = new Peer(store.address);
    for (const name of ['root', 'ann'])
      await peer.call(AuthService.userAdd, { name, password: 'p', hashedPassword: '' });
    await peer.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
    if (login === 'on') await peer.call(AuthService.authEnable, {});
    peer.close();
  });
  afterAll(() => store.stop());

  async function whoMay(may: (call: Call) => Promise<unknown>): Promise<string[]> {
    const found: string[] = [];
    for (const [who, call] of Object.entries(CALLS))
      if ((await may(call).catch(() => false)) !== false) found.push(who);
    return found;
  }

  test('a snapshot has the hashes only for root and operators', async () => {
    const { served } = store;
    const may = (call: Call): Promise<boolean> => served.look(call, 'serializable', () => isPrivileged(served, call));
    expect(await whoMay(may)).toEqual(PRIVILEGED);
  });

  test('no mere client may install', async () => {
    expect(await whoMay((call) => requireInstaller(store.served, call))).toEqual(PRIVILEGED);
  });
});
