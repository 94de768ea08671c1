/**
 * The scaler's calls to the Kubernetes API. It reads StatefulSets and pods, and deletes the pod and claim of an
 * acceptor whose node is gone.
 */
import * as z from 'zod';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { CORE, OWN, bodyOf, find, isNotFound } from '#shared/process/kubernetes.ts';
import type { Api } from '#shared/process/kubernetes.ts';
import type { Pod, Pods } from './decisions.ts';

const SELECTED_NODE = 'volume.kubernetes.io/selected-node';

interface Identity {
  readonly name: string;
  readonly uid: string;
}

/** A pod that cannot be scheduled, because its volume is on a node that no longer exists. */
export interface Stranded {
  readonly pod: Identity;
  readonly claim: Identity;
  readonly volume: string;
  readonly node: string;
}

/** The StatefulSet of one group of learners. */
export interface LearnerSet extends Pods {
  /** The ordinals of the StatefulSet's desired pods, which are the learners' ids. */
  readonly ids: readonly number[];
  readonly uid: string;
  /** The labels by which it selects its pods. */
  readonly selector: Readonly<Record<string, string>>;
}

const port = z.object({ name: z.string().optional(), containerPort: z.int() });
const statefulSet = z.object({
  metadata: z.object({ namespace: z.string(), deletionTimestamp: z.string().optional() }),
  spec: z.object({
    replicas: z.int().min(0),
    serviceName: z.string(),
    template: z.object({ spec: z.object({ containers: z.array(z.object({ ports: z.array(port).default([]) })) }) }),
  }),
});
const acceptorSet = statefulSet.extend({
  spec: statefulSet.shape.spec.extend({ ordinals: z.object({ start: z.literal(1) }) }),
});
const learnerSet = z.object({
  metadata: statefulSet.shape.metadata.extend({ uid: z.string() }),
  spec: statefulSet.shape.spec.extend({
    ordinals: z.object({ start: z.int().min(1) }),
    selector: z.object({ matchLabels: z.record(z.string(), z.string()) }),
  }),
});

const objectMeta = z.object({
  uid: z.string(),
  deletionTimestamp: z.string().optional(),
  annotations: z.record(z.string(), z.string()).default({}),
});
const mounted = z.object({ name: z.string(), persistentVolumeClaim: z.object({ claimName: z.string() }).optional() });
const pod = z.object({
  metadata: objectMeta,
  spec: z.object({ nodeName: z.string().optional(), volumes: z.array(mounted).default([]) }),
  status: z.object({ conditions: z.array(z.object({ type: z.string(), reason: z.string().optional() })).default([]) }),
});
const running = z.object({
  metadata: objectMeta,
  status: z.object({ podIPs: z.array(z.object({ ip: z.string() })).default([]) }),
});
const claim = z.object({ metadata: objectMeta, spec: z.object({ volumeName: z.string().optional() }) });
const expression = z.object({ operator: z.string(), values: z.array(z.string()).default([]) });
const expressions = z.array(expression).default([]);
const selector = z.object({
  nodeSelectorTerms: z.array(z.object({ matchExpressions: expressions, matchFields: expressions })),
});
const volume = z.object({ spec: z.object({ nodeAffinity: z.object({ required: selector.optional() }).optional() }) });

/** Reads the acceptors' StatefulSet. Rejects with UNAVAILABLE. */
export function readPods(api: Api, name: string): Promise<Pods> {
  return readStatefulSet(api, name, (body) => toPods(name, acceptorSet.parse(body)));
}

/** Reads the StatefulSet of one group of learners. Rejects with UNAVAILABLE. */
export function readLearnerSet(api: Api, name: string): Promise<LearnerSet> {
  return readStatefulSet(api, name, (body) => {
    const found = learnerSet.parse(body);
    const [pods, { metadata, spec }] = [toPods(name, found), found];
    const ids = Array.from({ length: pods.replicas }, (_, at) => spec.ordinals.start + at);
    return { ...pods, ids, uid: metadata.uid, selector: spec.selector.matchLabels };
  });
}

async function readStatefulSet<T>(api: Api, name: string, parse: (body: unknown) => T): Promise<T> {
  try {
    return parse(bodyOf(await api('GET', `/apis/apps/v1/namespaces/${OWN}/statefulsets/${name}`)));
  } catch (error) {
    throw new SynodError('UNAVAILABLE', `the StatefulSet ${name} cannot be read: ${messageOf(error)}`, 'none', error);
  }
}

function toPods(name: string, { metadata, spec }: z.output<typeof statefulSet>): Pods {
  const grpc = spec.template.spec.containers.flatMap(({ ports }) => ports).find((each) => each.name === 'grpc');
  if (grpc === undefined) throw new Error('its pods have no port with the name grpc');
  const replicas = metadata.deletionTimestamp === undefined ? spec.replicas : 0;
  return { name, service: spec.serviceName, namespace: metadata.namespace, port: grpc.containerPort, replicas };
}

/** Reads a pod's IP addresses and whether it is being deleted. Returns undefined if it does not exist. */
export async function readPod(api: Api, name: string): Promise<Pod | undefined> {
  const found = await find(api, `${CORE}/pods/${name}`, running);
  if (found === undefined) return undefined;
  return { isDeleted: found.metadata.deletionTimestamp !== undefined, ips: found.status.podIPs.map(({ ip }) => ip) };
}

/**
 * Returns the pod and its claim if the pod is unschedulable and its volume is tied to a single node that has been
 * deleted; otherwise undefined. A node that is merely not ready or partitioned still exists, and does not count.
 */
export async function readStranded(api: Api, name: string): Promise<Stranded | undefined> {
  const ofPod = await find(api, `${CORE}/pods/${name}`, pod);
  if (ofPod === undefined || ofPod.spec.nodeName !== undefined) return undefined;
  if (!ofPod.status.conditions.some(({ type, reason }) => type === 'PodScheduled' && reason === 'Unschedulable'))
    return undefined;
  const claimName = ofPod.spec.volumes.find((each) => each.name === 'data')?.persistentVolumeClaim?.claimName;
  if (claimName === undefined) return undefined;
  const ofClaim = await find(api, `${CORE}/persistentvolumeclaims/${claimName}`, claim);
  const [node, volumeName] = [ofClaim?.metadata.annotations[SELECTED_NODE], ofClaim?.spec.volumeName];
  if (ofClaim === undefined || node === undefined || volumeName === undefined) return undefined;
  if ([ofPod, ofClaim].some(({ metadata }) => metadata.deletionTimestamp !== undefined)) return undefined;
  // The annotation only names the node for which the volume was provisioned. A network volume may have moved since, so
  // check its node affinity too.
  const ofVolume = await find(api, `/api/v1/persistentvolumes/${volumeName}`, volume);
  if (ofVolume === undefined || !isOnlyAt(node, ofVolume)) return undefined;
  if ((await find(api, `/api/v1/nodes/${encodeURIComponent(node)}`, z.unknown())) !== undefined) return undefined;
  return {
    pod: { name, uid: ofPod.metadata.uid },
    claim: { name: claimName, uid: ofClaim.metadata.uid },
    volume: volumeName,
    node,
  };
}

/**
 * Deletes the claim, then the pod; in the other order, the new pod would wait for the same claim. The uid preconditions
 * protect objects that were recreated under the same names.
 */
export async function deleteStranded(api: Api, stranded: Stranded): Promise<void> {
  const remove = async (kind: string, { name, uid }: Identity): Promise<void> => {
    const answer = await api('DELETE', `${CORE}/${kind}/${name}`, { preconditions: { uid } });
    if (!isNotFound(answer)) bodyOf(answer);
  };
  await remove('persistentvolumeclaims', stranded.claim);
  await remove('pods', stranded.pod);
}

/**
 * Whether the volume's node affinity allows only this node. Terms are alternatives, so each must have an expression
 * that names just this node. The label's key is ignored, because each storage driver uses its own.
 */
function isOnlyAt(node: string, { spec }: z.output<typeof volume>): boolean {
  const choices = spec.nodeAffinity?.required?.nodeSelectorTerms ?? [];
  const names = ({ operator, values }: z.output<typeof expression>): boolean =>
    operator === 'In' && values.length === 1 && values[0] === node;
  return choices.length > 0 && choices.every((each) => [...each.matchExpressions, ...each.matchFields].some(names));
}
