/** The users of a store, for tests of the console. */
import { withStore } from '#shared/client/store/client.ts';
import { spanOf } from '#shared/client/store/keys.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import { AuthService, AuthUserAddRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { HANGS_MS } from './browser.ts';

/** Adds the users root and ann, both with the password `pw`. Ann may read and write the keys with these prefixes. */
export function turnLoginOn(addresses: readonly string[], prefixes: readonly string[]): Promise<void> {
  return withStore({ addresses, tls: undefined, user: undefined, timeoutMs: HANGS_MS }, async (admin) => {
    for (const name of ['root', 'ann']) {
      await admin.call(AuthService.userAdd, AuthUserAddRequest.create({ name, password: 'pw' }));
      if (name !== 'root') await admin.call(AuthService.roleAdd, { name });
      await admin.call(AuthService.userGrantRole, { user: name, role: name });
    }
    for (const prefix of prefixes) {
      const perm = { permType: Permission_Type.READWRITE, ...spanOf(Buffer.from(prefix), true) };
      await admin.call(AuthService.roleGrantPermission, { name: 'ann', perm });
    }
    await admin.call(AuthService.authEnable, {});
  });
}
