/**
 * Synod's Install service, which replaces a store's contents. Values that could differ between learners, the minimum
 * TTL and a password's hash, are fixed here before a step is proposed.
 */
import { LIMITS } from '#shared/base/limits.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { InstallRequest, InstallServiceService } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import type { InstallPart, InstallPublish, InstallResponse } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import { served } from '#shared/wire/raw.ts';
import { requireInstaller } from './privilege.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '#shared/wire/calls.ts';

/**
 * Maximum size of one install step. It fits the largest key and value of a put with their revisions, and leaves room
 * for the enclosing command.
 */
const STEP_BYTES_MAX = LIMITS.valueBytesMax - 32 * 1024;
/**
 * An install is refused once indexes use this fraction of their memory. The rest is for the parts already in flight.
 */
const INDEX_PART_MAX = 0.9;
const NO_ROOM = 'the install exceeds the quota of the store, or the disk or memory of a learner';

export function installService(store: ServedStore): ServedService {
  return service(served(InstallServiceService), {
    install: async (request, call) => {
      await requireInstaller(store, call);
      if (InstallRequest.encode(request).finish().length > STEP_BYTES_MAX) throw new Refusal('request is too large');
      if (request.step?.$case === 'publish') store.settings.onManaging?.('install', '', call);
      const value = await settled(store, request, call);
      const { install } = await store.node.submit({ request: { $case: 'install', value } }, call);
      return install as InstallResponse;
    },
  });
}

async function settled(store: ServedStore, { id, step }: InstallRequest, call: Call): Promise<InstallRequest> {
  if (step === undefined) throw new Refusal('the install names no step');
  if (step.$case === 'part') return { id, step: { $case: 'part', value: await admitted(store, id, step.value) } };
  if (step.$case !== 'publish') return { id, step };
  // Check the space once more: the last part may have filled the store, which would then refuse its first put.
  await requireRoom(store, id);
  return { id, step: { $case: 'publish', value: await hashed(store, step.value, call) } };
}

/**
 * Throws a Refusal unless the staged state fits into the quota by itself, and its index fits into memory beside that of
 * the live state.
 */
async function requireRoom({ node, settings }: ServedStore, id: bigint): Promise<void> {
  const quota = (await settings.quotaNow?.()) ?? settings.quotaBytes;
  const { staged, live, installs } = node.state;
  if (staged === undefined || installs.last !== Number(id)) return;
  const { indexBytes, indexBytesMax } = node.ports.learner.replica;
  const lacksMemory =
    indexBytes - live.memoryBytes >= indexBytesMax / 2 || indexBytes >= INDEX_PART_MAX * indexBytesMax;
  if (staged.events.bytes >= quota || lacksMemory) throw new Refusal(NO_ROOM);
}

async function admitted(store: ServedStore, id: bigint, part: InstallPart): Promise<InstallPart> {
  await requireRoom(store, id);
  if (store.node.shortage === 'disk') throw new Refusal(NO_ROOM);
  const ttlMin = BigInt(store.settings.ttlMin);
  for (const { record } of part.records)
    if (record?.$case === 'lease' && record.value.grantedTtl < ttlMin) record.value.grantedTtl = ttlMin;
  return part;
}

async function hashed(store: ServedStore, publish: InstallPublish, call: Call): Promise<InstallPublish> {
  const { origin, rootPassword } = publish;
  if ((origin?.revision ?? 0n) > LIMITS.firstRevisionMax)
    throw new Refusal('a revision or version of the install is out of range');
  if (rootPassword === '') return publish;
  return { ...publish, rootPassword: await store.ports.secrets.hashPassword(rootPassword, call) };
}
