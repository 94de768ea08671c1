/** etcd's Lock service. */
import { SynodError } from '../../../shared/base/errors.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { requireKey } from '../../../shared/kv/checks.ts';
import { LockService } from '../../../shared/wire/gen-store/etcd/lock.ts';
import { served } from '../../../shared/wire/raw.ts';
import { takePlace, waitForTurn } from './line.ts';
import type { ServedStore } from './served-store.ts';

const NOTHING = new Uint8Array(0);

export function lockService(store: ServedStore): ServedService {
  return service(served(LockService), {
    lock: async ({ name, lease }, call) => {
      const place = await takePlace(store, call, { name, lease, value: NOTHING });
      if (!(await waitForTurn(store, call, name, place))) throw new SynodError('UNKNOWN', 'mutex: session is expired');
      return { header: store.header(), key: place.key };
    },
    unlock: async ({ key }, call) => {
      requireKey({ key });
      const { revision } = await store.change(call, {
        $case: 'deleteRange',
        value: { key, rangeEnd: NOTHING, prevKv: false },
      });
      return { header: store.header(revision) };
    },
  });
}
