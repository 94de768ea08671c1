/** The owner of a certificate, by its SPIFFE id, the only URI among its names (SPIFFE X509-SVID, section 2). */
import type { Caller } from '../../wire/codec/header.ts';
import { ID_MAX, memberNumber } from '../../process/config/values.ts';

const MEMBERS = ['acceptor', 'proposer', 'learner'] as const;
const CALLERS = [...MEMBERS, 'operator', 'client', 'reader', 'tenant'] as const;

/** The default of the setting `tls.id`. */
export const SPIFFE_IDS = 'spiffe://{cluster}/{role}/{id}';

/** Whether a text can be the setting `tls.id`. */
export function isIdForm(form: string): boolean {
  return (
    /^spiffe:\/\/[^/?#\s]+\/[^?#\s]+$/.test(form) && form.split('{role}').length === 2 && form.split('{id}').length <= 2
  );
}

/** Reads callers from certificates. */
export class Identities {
  readonly #pattern: RegExp;
  readonly #form: string;

  /** `form`: how ids look, see `SPIFFE_IDS`. Without `{id}`, or with an id that ends before it, a certificate is for all members of a role. */
  constructor(cluster: string, form: string = SPIFFE_IDS) {
    // The names of SPIFFE's domains are in lower case.
    this.#form = form.replace('{cluster}', cluster.toLowerCase());
    const pattern = this.#form
      .replaceAll(/[.*+?^$()|[\]\\]/g, '\\$&')
      .replace('{role}', `(?<role>${CALLERS.join('|')})`)
      .replace('/{id}', '(?:/(?<id>[A-Za-z0-9._-]+))?')
      .replace('{id}', '(?<id>[A-Za-z0-9._-]+)');
    this.#pattern = new RegExp(`^${pattern}$`);
  }

  /** The caller that a certificate names, or why it names none: `…, not spiffe://a/acceptor/1`. */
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
    const id = numberOf(given);
    return id === undefined ? wanted : { role, id, name: `${role} ${id}` };
  }
}

export function isMember(role: Caller['role']): role is (typeof MEMBERS)[number] {
  return (MEMBERS as readonly string[]).includes(role);
}

/** `3`, or the name of a pod that ends in its number. */
function numberOf(given: string): number | undefined {
  if (!/^[1-9]\d{0,4}$/.test(given)) return memberNumber(given);
  return Number(given) <= ID_MAX ? Number(given) : undefined;
}

/** Node writes names as `DNS:a, URI:b`, and in quotes those that could be mistaken for more than one. */
export function namesIn(subjectAltName: string): { readonly kind: string; readonly value: string }[] {
  const names = subjectAltName.match(/(?:[^,"]|"(?:[^"\\]|\\.)*")+/g) ?? [];
  return names.map((name) => {
    const [kind = '', ...value] = name.trim().split(':');
    return { kind, value: value.join(':') };
  });
}
