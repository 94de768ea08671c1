/** etcd's Auth service. Passwords are hashed here, before they enter the log. */
import type { Change } from '#shared/kv/command.ts';
import { ROOT } from '#shared/kv/users.ts';
import { hashToken, makeToken } from './logins.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { AuthenticateRequest, AuthenticateResponse, ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import { givenHash } from './secrets.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '#shared/wire/calls.ts';

const TOKEN_BYTES = 24;
const EVERYTHING = { permType: Permission_Type.READWRITE, key: new Uint8Array(0), rangeEnd: Uint8Array.of(0) };

export function authService(store: ServedStore): ServedService {
  const { secrets } = store.ports;
  const change = async (call: Call, request: Change): Promise<{ readonly header: ResponseHeader }> => {
    const { revision } = await store.change(call, request);
    return { header: store.header(revision) };
  };
  /** Returns the hash to store. As in etcd, a plain password takes precedence over a given hash. */
  const hashOf = async (password: string, given: string, call: Call): Promise<string> =>
    password === '' && given !== '' ? givenHash(given) : secrets.hashPassword(password, call);
  return service(served(AuthService), {
    authEnable: (value, call) => change(call, { $case: 'authEnable', value }),
    authDisable: (value, call) => change(call, { $case: 'authDisable', value }),
    authStatus: async (_request, call) => {
      const { isOn, revision } = await store.look(call, 'linearizable', ({ live }) => live.users);
      return { header: store.header(), enabled: isOn, authRevision: BigInt(revision) };
    },
    authenticate: (request, call) => authenticate(store, request, call),
    userAdd: async ({ name, password, hashedPassword: given, options }, call) => {
      // Check for root before hashing, so that other callers cannot trigger that expensive work.
      await store.requireRoot(call);
      const hashedPassword = options?.noPassword === true ? '' : await hashOf(password, given, call);
      return change(call, { $case: 'userAdd', value: { name, options, hashedPassword, password: '' } });
    },
    userGet: async ({ name }, call) => {
      const user = await store.look(call, 'linearizable', ({ live }, access) => {
        access.see({ user: name });
        return live.users.user(name);
      });
      if (user === undefined) throw new Refusal('user name not found');
      return { header: store.header(), roles: user.roles };
    },
    userList: async (_request, call) => {
      const users = await store.look(call, 'linearizable', ({ live }, access) => {
        access.manage();
        return live.users.names('user');
      });
      return { header: store.header(), users };
    },
    userDelete: (value, call) => change(call, { $case: 'userDelete', value }),
    userChangePassword: async ({ name, password, hashedPassword: given }, call) => {
      await store.requireRoot(call);
      // As in etcd, a user with an empty password cannot log in.
      const hashedPassword = password === '' && given === '' ? '' : await hashOf(password, given, call);
      return change(call, { $case: 'userChangePassword', value: { name, hashedPassword, password: '' } });
    },
    userGrantRole: (value, call) => change(call, { $case: 'userGrantRole', value }),
    userRevokeRole: (value, call) => change(call, { $case: 'userRevokeRole', value }),
    roleAdd: (value, call) => change(call, { $case: 'roleAdd', value }),
    roleGet: async ({ role: name }, call) => {
      const role = await store.look(call, 'linearizable', ({ live }, access) => {
        access.see({ role: name });
        return live.users.role(name);
      });
      if (role === undefined) throw new Refusal('role name not found');
      return { header: store.header(), perm: name === ROOT ? [EVERYTHING] : role.keyPermission };
    },
    roleList: async (_request, call) => {
      const roles = await store.look(call, 'linearizable', ({ live }, access) => {
        access.manage();
        return live.users.names('role');
      });
      return { header: store.header(), roles };
    },
    roleDelete: (value, call) => change(call, { $case: 'roleDelete', value }),
    roleGrantPermission: (value, call) => change(call, { $case: 'roleGrantPermission', value }),
    roleRevokePermission: (value, call) => change(call, { $case: 'roleRevokePermission', value }),
  });
}

async function authenticate(
  store: ServedStore,
  { name, password }: AuthenticateRequest,
  call: Call,
): Promise<AuthenticateResponse> {
  const { secrets } = store.ports;
  // Read the state directly, without the caller's permissions, because the call may still carry an expired token.
  await store.catchUp(call, 'linearizable');
  const { users } = store.node.state.live;
  if (!users.isOn) throw new Refusal('authentication is not enabled');
  const [hash, revision] = [users.user(name)?.password, BigInt(users.revision)];
  const token = makeToken(secrets.cryptography.randomBytes(TOKEN_BYTES), users);
  const failed = new Refusal('authentication failed, invalid user ID or password');
  if (hash === undefined || !(await secrets.isPassword(password, Buffer.from(hash).toString(), call))) throw failed;
  const request = { $case: 'login', value: hashToken(token) } as const;
  // The store refuses this login if the password has changed since `revision`, while it was being checked.
  await store.node
    .submit({ user: name, authRevision: revision, loginRevision: revision, request }, call)
    .catch((error: unknown) => {
      throw error instanceof Refusal ? failed : error;
    });
  return { header: store.header(), token };
}
