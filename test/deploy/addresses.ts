/** Whether the addresses in the settings of an overlay lead to its own members. */
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { ROLES } from './edges.ts';
import type { Role } from './edges.ts';
import type { KubeObject } from './kustomize.ts';
import { settingsOf, statefulSet } from './kustomize.ts';

const PORT: Readonly<Record<Role, number>> = { acceptor: 7101, proposer: 7201, learner: 7301 };

/** What is wrong, a line each. Names without a domain are looked up in the namespace of the pods. */
export function wrongAddresses(objects: readonly KubeObject[]): string[] {
  const { data = {} } = settingsOf(objects);
  const services = objects.filter(({ kind }) => kind === 'Service').map(({ metadata }) => metadata.name);
  const serviceOf = (role: Role): string => statefulSet(objects, role).spec!.serviceName!;
  const found = (role: Role): string => `dns:${serviceOf(role)}:${PORT[role]}`;
  const { metadata, spec } = statefulSet(objects, 'acceptor');
  const pods = Array.from({ length: spec!.replicas! }, (_, at) => {
    const id = String(at + 1);
    return `${id}=${metadata!.name!}-${id}.${serviceOf('acceptor')}:${PORT.acceptor}`;
  });
  const acceptors = acceptorSettings.shape.acceptors.safeParse(data['SYNOD_ACCEPTORS']);
  const wanted: readonly [string, string, string | undefined][] = [
    ['SYNOD_ACCEPTORS', pods.join(), [...(acceptors.data ?? [])].map(([id, at]) => `${id}=${at}`).join()],
    ['SYNOD_PROPOSERS', found('proposer'), data['SYNOD_PROPOSERS']],
    ['SYNOD_LEARNERS', found('learner'), data['SYNOD_LEARNERS']],
    ['SYNOD_ENDPOINTS', ROLES.map((role) => `${role}=${found(role)}`).join(), data['SYNOD_ENDPOINTS']],
  ];
  return [
    ...ROLES.filter((role) => !services.includes(serviceOf(role))).map((role) => `${role}s have no Service`),
    ...wanted
      .filter(([, right, is]) => right !== is)
      .map(([name, right, is]) => `${name} is ${String(is)}, not ${right}`),
  ];
}
