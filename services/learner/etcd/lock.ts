/** etcd's Lock service. */
import { SynodError } from '../../../shared/base/errors.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { requireKey } from '../../../shared/kv/checks.ts';
import { LockService } from '../../../shared/wire/gen-store/etcd/lock.ts';
import { served } from '../../../shared/wire/raw.ts';
import { enqueue, waitUntilFirst } from './line.ts';
import type { ServedStore } from './served-store.ts';

const NOTHING = new Uint8Array(0);

export function lockService(store: ServedStore): ServedService {
  return service(served(LockService), {
    lock: async ({ name, lease }, call) => {
      const ticket = await enqueue(store, call, { name, lease, value: NOTHING });
      if (!(await waitUntilFirst(store, call, name, ticket)))
        throw new SynodError('UNKNOWN', 'mutex: session is expired');
      return { header: store.header(), key: ticket.key };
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
