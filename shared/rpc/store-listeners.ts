/** Decides how each listen address of a store is secured, and how its clients are authenticated. */
import { SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import type { ListenUrl } from '#shared/process/config/values.ts';
import { ANONYMOUS } from '#shared/wire/codec/header.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { requireRight } from '#shared/wire/rights.ts';
import type { Rights } from '#shared/wire/rights.ts';
import type { CallHead } from './guard.ts';
import { isLoopback } from './loopback.ts';
import type { Membership, ServedPort } from './membership.ts';
import { TLS12_CIPHERS } from './tls/ciphers.ts';
import { StoreCertificates } from './tls/store-certificates.ts';
import type { StoreTlsConfig } from './tls/store-certificates.ts';
import { securePrivately } from './tls/tenants.ts';
import type { PrivateStore } from './tls/tenants.ts';

/** A learner's settings for the ports of its stores. Other roles have none of them. */
export interface StoreListenersConfig extends StoreTlsConfig {
  readonly 'etcd.listen'?: readonly ListenUrl[] | undefined;
  readonly 'etcd.metrics.listen'?: readonly ListenUrl[] | undefined;
  readonly 'etcd.insecure'?: boolean;
  readonly 'etcd.tls.min'?: 'TLS1.2' | 'TLS1.3';
  readonly 'etcd.ciphers'?: string | undefined;
}

export interface StoreListener {
  readonly port: ServedPort;
  /** Throws PERMISSION_DENIED if the caller may not make this call. */
  readonly admit: (call: CallHead, rights: Rights) => Caller | undefined;
}

export class StoreListeners {
  readonly #config: StoreListenersConfig;
  readonly #membership: Membership;
  /**
   * The certificates from `etcd.cert`. If undefined, stores present the learner's certificate and accept the cluster's
   * client certificates.
   */
  readonly #own: StoreCertificates | undefined;

  /**
   * `onRenewed` is called when new certificates have been loaded. Throws SynodError if the settings or files are
   * unusable.
   */
  constructor(config: StoreListenersConfig, membership: Membership, log: Log, onRenewed: () => void) {
    this.#config = config;
    this.#membership = membership;
    for (const name of ['etcd.listen', 'etcd.metrics.listen'] as const)
      for (const at of config[name] ?? []) this.#check(name, at);
    this.#rejectAccidentalPlaintext();
    this.#own =
      config['etcd.cert'] === undefined
        ? undefined
        : new StoreCertificates(config, membership.identities, log, onRenewed);
  }

  schemeAt({ scheme }: Pick<ListenUrl, 'scheme'>): 'http' | 'https' {
    if (scheme !== undefined) return scheme;
    const { 'etcd.cert': cert, 'etcd.insecure': isInsecure = false } = this.#config;
    return cert !== undefined || (this.#hasMemberTls && !isInsecure) ? 'https' : 'http';
  }

  /**
   * Returns the port options and the authorization check for one address. Throws FAILED_PRECONDITION for a private
   * store at an address without TLS.
   */
  at(listen: ListenUrl, store?: PrivateStore): StoreListener {
    const address = hostPortText(listen);
    const isPlain = this.schemeAt(listen) === 'http';
    if (isPlain && store !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `a private store knows its clients by their certificates, and ${address} has no TLS`,
      );
    if (isPlain && this.#hasMemberTls)
      return { port: { address }, admit: ({ path }, rights) => requireRight(ANONYMOUS, path, rights) };
    const authenticator = isPlain ? this.#membership : (this.#own ?? this.#membership);
    const [port = { address }] = authenticator.ports(listen);
    const admit: StoreListener['admit'] = (call, rights) => authenticator.admit(call, rights);
    if (port.secured === undefined) return { port, admit };
    const [{ identities }, own] = [
      this.#membership,
      this.#hasMemberTls ? this.#membership.ports(listen)[0]?.secured : undefined,
    ];
    const cluster = identities && own && { secured: own, identities };
    const secured = store === undefined ? port.secured : securePrivately(port.secured, store, cluster);
    // Allow TLS 1.2 by default, because many etcd clients and proxies do not support 1.3.
    const versions = {
      minVersion: this.#config['etcd.tls.min'] === 'TLS1.3' ? 'TLSv1.3' : 'TLSv1.2',
      ciphers: this.#config['etcd.ciphers'] ?? TLS12_CIPHERS,
    } as const;
    return { port: { address, secured: { ...secured, tls: () => ({ ...secured.tls(), ...versions }) } }, admit };
  }

  close(): void {
    this.#own?.close();
  }

  get #hasMemberTls(): boolean {
    return this.#membership.pages !== undefined;
  }

  /**
   * An operator may set `etcd.insecure` just to serve metrics over HTTP. Refuse to start if that would also turn off
   * TLS on a store's port.
   */
  #rejectAccidentalPlaintext(): void {
    const { 'etcd.listen': stores = [], 'etcd.metrics.listen': pages = [] } = this.#config;
    const isOpen = (at: ListenUrl): boolean => this.schemeAt(at) === 'http' && !isLoopback(at.host);
    const withoutScheme = stores.find((at) => at.scheme === undefined && isOpen(at));
    if (withoutScheme === undefined || !pages.some(isOpen)) return;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `etcd.listen has ${hostPortText(withoutScheme)}, which etcd.insecure opens to everybody, as it does etcd.metrics.listen: write https:// before it, or http:// if that is meant`,
    );
  }

  #check(setting: string, at: ListenUrl): void {
    const refuse = (why: string): never => {
      throw new SynodError('FAILED_PRECONDITION', `${setting} has ${hostPortText(at)}, which ${why}`);
    };
    if (this.schemeAt(at) === 'https') {
      if (this.#config['etcd.cert'] === undefined && !this.#hasMemberTls)
        refuse('is to speak https and has no certificate: set etcd.cert and etcd.key');
    } else if (!isLoopback(at.host) && this.#config['etcd.insecure'] !== true)
      refuse('is beyond loopback and has no TLS: set etcd.cert and etcd.key and use https, or set etcd.insecure');
  }
}
