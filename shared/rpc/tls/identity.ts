/**
 * Identifies the owner of a certificate by its SPIFFE id, which must be its only URI name (SPIFFE X509-SVID, section
 * 2).
 */
import type { Caller } from '#shared/wire/codec/header.ts';
import { ID_MAX, memberNumber } from '#shared/process/config/values.ts';

const MEMBERS = ['acceptor', 'proposer', 'learner'] as const;
const CALLERS = [...MEMBERS, 'operator', 'client', 'reader', 'tenant'] as const;

/** The default of the setting `tls.id`. */
export const SPIFFE_IDS = 'spiffe://{cluster}/{role}/{id}';

/** Whether `form` is a valid value for the setting `tls.id`. */
export function isIdForm(form: string): boolean {
  return (
    /^spiffe:\/\/[^/?#\s]+\/[^?#\s]+$/.test(form) && form.split('{role}').length === 2 && form.split('{id}').length <= 2
  );
}

/** Parses the SPIFFE id in a certificate into a `Caller`. */
export class Identities {
  readonly #pattern: RegExp;
  readonly #form: string;

  /**
   * `form` is the template of ids, such as `SPIFFE_IDS`. A certificate whose id has no `{id}` part is valid for all
   * members of its role.
   */
  constructor(cluster: string, form: string = SPIFFE_IDS) {
    // SPIFFE trust domains are lower case.
    this.#form = form.replace('{cluster}', cluster.toLowerCase());
    const pattern = this.#form
      .replaceAll(/[.*+?^$()|[\]\\]/g, '\\$&')
      .replace('{role}', `(?<role>${CALLERS.join('|')})`)
      .replace('/{id}', '(?:/(?<id>[A-Za-z0-9._-]+))?')
      .replace('{id}', '(?<id>[A-Za-z0-9._-]+)');
    this.#pattern = new RegExp(`^${pattern}$`);
  }

  /** Returns the caller that a certificate identifies, or a string that explains why it identifies none. */
  read(subjectAltName: string | undefined): Caller | string {
    const uris = namesIn(subjectAltName ?? '').flatMap(({ kind, value }) => (kind === 'URI' ? [value] : []));
    const [uri] = uris;
    if (uri === undefined || uris.length > 1) return `it must have one URI among its names, not ${uris.length}`;
    const { role: name, id: given } = this.#pattern.exec(uri)?.groups ?? {};
    const role = CALLERS.find((each) => each === name);
    const wanted = `its id must look like ${this.#form} (tls.id), not ${uri}`;
    if (role === undefined) return wanted;
    if (!isMember(role)) return { role, id: undefined, name: given === undefined ? role : `${role} ${given}` };
    if (given === undefined) return { role, id: undefined, name: `all ${role}s` };
    const id = parseMemberId(given);
    return id === undefined ? wanted : { role, id, name: `${role} ${id}` };
  }
}

export function isMember(role: Caller['role']): role is (typeof MEMBERS)[number] {
  return (MEMBERS as readonly string[]).includes(role);
}

/** Parses a member id, given as a number such as `3` or as a pod name that ends in one. */
function parseMemberId(given: string): number | undefined {
  if (!/^[1-9]\d{0,4}$/.test(given)) return memberNumber(given);
  return Number(given) <= ID_MAX ? Number(given) : undefined;
}

/** Parses Node's `subjectaltname` string, such as `DNS:a, URI:b`. Node quotes a name that contains a comma. */
export function namesIn(subjectAltName: string): { readonly kind: string; readonly value: string }[] {
  const names = subjectAltName.match(/(?:[^,"]|"(?:[^"\\]|\\.)*")+/g) ?? [];
  return names.map((name) => {
    const [kind = '', ...value] = name.trim().split(':');
    return { kind, value: value.join(':') };
  });
}
