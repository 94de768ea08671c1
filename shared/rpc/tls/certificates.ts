/**
 * This process's certificate, key and trusted CAs, reloaded from their files periodically. New files apply to new
 * connections. Open connections stay, unless the peer's certificate is revoked. If new files are unusable, the problem
 * is reported and the old ones stay in use.
 */
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { readFileSync } from 'node:fs';
import fs from 'node:fs/promises';
import { createSecureContext, rootCertificates } from 'node:tls';
import type { PeerCertificate, SecureContext, SecureContextOptions, TLSSocket } from 'node:tls';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { isShortage } from '#shared/base/disk.ts';
import { canSignInTls13, countDamaged, endOfChain, isValidNow, leadsToRoot } from './chain.ts';
import { serialsInCrl } from './crl.ts';
import { callerContext, shakeHands } from './handshake.ts';
import type { Secure } from './handshake.ts';
import { pemText } from './pem.ts';
import { isRevoked, revokedIn, serialLine, certificateIds, validRevocations } from './revoked.ts';
import type { CertificateIds } from './revoked.ts';
import { faultInHandshake, TOO_SLOW } from './trial.ts';
import type { Use } from './trial.ts';

/** Paths of PEM files. Without `cert` and `key`, this process presents no certificate. */
export interface CertificateFiles {
  /** The CAs that sign the certificates of peers. Default: Node's built-in root certificates. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** The authorities that sign the certificates of clients. Default: `ca`. */
  readonly clientsCa?: string | undefined;
  /** A certificate revocation list, which may also be in DER. */
  readonly crl?: string | undefined;
  /** The prefix of the settings that name these files, for error messages. Default `tls`. */
  readonly section?: string;
}

interface Loaded {
  readonly ca: Buffer;
  readonly clientsCa: Buffer;
  /** The revocations from the `ca`, `clientsCa` and `crl` files. */
  readonly revoked: ReadonlySet<string>;
  readonly own: { readonly cert: Buffer; readonly key: Buffer; readonly x509: X509Certificate } | undefined;
}

export interface CertificatesOptions {
  readonly files: CertificateFiles;
  /**
   * Returns why a certificate does not belong to this process, or undefined if it does. Default: any certificate is
   * accepted.
   */
  readonly check?: (certificate: X509Certificate) => string | undefined;
  /**
   * How the certificate is used. A member's certificate must be signed by `ca`; for other uses it may come from a
   * different CA.
   */
  readonly use: Use;
  /** Called after new files have been taken into use. */
  readonly onRenewed?: () => void;
  /** Called with the reason if new files cannot be used. The same reason is not reported twice in a row. */
  readonly onTrouble?: (why: string) => void;
}

/** How often the files are read. Milliseconds. */
const READ_MS = 5_000;
const MEMBER_USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' };

export class Certificates {
  readonly #options: CertificatesOptions;
  readonly #timer: NodeJS.Timeout;
  /** The open connections with their peers' certificates, so that they can be closed on revocation. */
  readonly #admitted = new Map<TLSSocket, CertificateIds>();
  #loaded: Loaded;
  /** The TLS context for outgoing connections, created from `#loaded` on first use. */
  #context: SecureContext | undefined;
  #expiresAt: number | undefined;
  /**
   * The revocations in force. These can be more than those in `#loaded`, because new revocations apply even if the new
   * files are otherwise unusable.
   */
  #revoked: ReadonlySet<string>;
  /** The error from the last reload, and the last error that was passed to `onTrouble`. */
  #trouble: string | undefined;
  #reported: string | undefined;
  #isReading = false;
  #isClosed = false;

  /**
   * Loads the files. Throws UNAVAILABLE if one is empty or the key does not match the certificate, RESOURCE_EXHAUSTED
   * if no file descriptor is left, and FAILED_PRECONDITION if they are otherwise unusable.
   */
  constructor(options: CertificatesOptions) {
    this.#options = options;
    // This first read also accepts a pipe, in which a shell may pass a key. Reloads accept only regular files.
    this.#loaded = this.#load(readFileSync);
    this.#revoked = this.#loaded.revoked;
    this.#timer = setInterval(() => {
      void this.reread();
    }, READ_MS).unref();
  }

  get ca(): Buffer {
    return this.#loaded.ca;
  }

  get clientsCa(): Buffer {
    return this.#loaded.clientsCa;
  }

  get own(): Loaded['own'] {
    return this.#loaded.own;
  }

  /** The earliest expiry in this process's certificate chain, in milliseconds since 1970. NaN without a certificate. */
  get expiresAt(): number {
    return (this.#expiresAt ??= this.own === undefined ? NaN : endOfChain(this.own.cert, this.ca));
  }

  /** How many ids and serial numbers are revoked. */
  get revokedCount(): number {
    return this.#revoked.size;
  }

  get isOwnRevoked(): boolean {
    return this.own !== undefined && isRevoked(this.#revoked, certificateIds(this.own.x509));
  }

  /**
   * Returns false if the peer's certificate is revoked. Otherwise it tracks the connection, and closes it if the
   * certificate is revoked later. Call this only after the certificate has been verified.
   */
  admits(socket: TLSSocket): boolean {
    if (socket.destroyed) return true;
    const { subjectaltname, serialNumber = '' } = socket.getPeerCertificate() as Partial<CertificateIds>;
    const shown = { subjectaltname, serialNumber };
    if (isRevoked(this.#revoked, shown)) return false;
    if (this.#admitted.has(socket)) return true;
    this.#admitted.set(socket, shown);
    socket.once('close', () => this.#admitted.delete(socket));
    return true;
  }

  /** Reloads the files now, unless a reload is already in progress. */
  async reread(): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    const { ca, clientsCa, cert, key, crl } = this.#options.files;
    const results = new Map<string, PromiseSettledResult<Buffer>>();
    for (const file of new Set([ca, clientsCa, cert, key, crl]))
      if (file !== undefined) results.set(file, (await Promise.allSettled([readAgain(file)]))[0]);
    const before = this.#revoked;
    const isRenewed = await this.#renew((file) => {
      const result = results.get(file);
      if (result?.status === 'fulfilled') return result.value;
      throw result?.reason;
    });
    this.#isReading = false;
    if (!this.#revoked.isSubsetOf(before))
      for (const [socket, shown] of this.#admitted) if (isRevoked(this.#revoked, shown)) socket.destroy();
    if (isRenewed) this.#options.onRenewed?.();
  }

  /** Validates the files and takes them into use if they have changed. Returns whether it did. */
  async #renew(readFile: (file: string) => Buffer): Promise<boolean> {
    try {
      const loaded = this.#load(readFile, this.#loaded);
      const isNew = !isSame(loaded, this.#loaded);
      if (isNew) await this.#requireUsable(loaded);
      this.#trouble = undefined;
      this.#reported = undefined;
      this.#revoked = loaded.revoked;
      if (!isNew || this.#isClosed) return false;
      this.#loaded = loaded;
      this.#context = undefined;
      this.#expiresAt = undefined;
      return true;
    } catch (error) {
      this.#addRevoked(readFile);
      const added = this.#revoked.size - this.#loaded.revoked.size;
      const rest = added === 0 ? '' : `. New revocations hold all the same: ${added}`;
      if (!this.#isClosed) this.#note(messageOf(error) + rest);
      return false;
    }
  }

  /**
   * Adds the readable revocations from files that are otherwise unusable, because an error elsewhere must not keep a
   * stolen key valid. A revocation is lifted only by a fully successful reload.
   */
  #addRevoked(readFile: (file: string) => Buffer): void {
    const { ca, clientsCa, crl } = this.#options.files;
    const revoked = new Set(this.#revoked);
    for (const file of [ca, clientsCa, crl].filter((each) => each !== undefined))
      try {
        const bytes = readFile(file);
        for (const line of file === crl ? linesOfCrl(bytes, file) : validRevocations(bytes.toString('latin1')))
          revoked.add(line);
      } catch {
        // The caller already reports that the files are unusable.
      }
    this.#revoked = revoked;
  }

  #note(trouble: string): void {
    // Report an error only when it occurs twice in a row. The first time, the files may be in the middle of being
    // replaced.
    if (trouble === this.#trouble && trouble !== this.#reported) this.#options.onTrouble?.((this.#reported = trouble));
    this.#trouble = trouble;
  }

  /**
   * Returns the handshake function for outgoing connections. `check` returns an error if the server's certificate is
   * not the expected one. Each new connection uses the files that are current at that time.
   */
  secure(check: (certificate: PeerCertificate) => Error | undefined): Secure {
    return async (socket, servername) => {
      const secured = await shakeHands(socket, {
        secureContext: (this.#context ??= callerContext(tlsOf(this.#loaded))),
        servername,
        checkServerIdentity: (_, certificate) => check(certificate),
      });
      if (this.admits(secured)) return secured;
      secured.destroy();
      throw new Error('the certificate of the other side is revoked (see the file of tls.ca)');
    };
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
  }

  /**
   * Returns why peers will probably refuse the initial certificate, or undefined if it looks fine. This is only worth a
   * warning: there is no older certificate to fall back on, the clock may be temporarily wrong, and better files are
   * picked up without a restart.
   */
  faultAtStart(): Promise<string | undefined> {
    return this.#faultIn(this.#loaded).catch(messageOf);
  }

  async #faultIn(loaded: Loaded): Promise<string | undefined> {
    const { own, ca } = loaded;
    if (own === undefined) return undefined;
    const { files, use } = this.#options;
    if (!isValidNow(own.x509)) return notValidNow(files, own.x509);
    const hasAuthority = leadsToRoot(own.cert, ca);
    if (use === 'member' && !hasAuthority) return notSigned(files);
    // Retry after a timeout, because startup can keep the process busy for longer than a trial handshake may take.
    while (!this.#isClosed) {
      const fault = await faultInHandshake(tlsOf(loaded), use, hasAuthority);
      if (fault !== TOO_SLOW) return fault === undefined ? undefined : failsTrial(files, fault);
    }
    return undefined;
  }

  /**
   * Throws if peers would refuse the new files. Otherwise open connections would hide the problem until the next
   * restart.
   */
  async #requireUsable(loaded: Loaded): Promise<void> {
    const { own, ca } = loaded;
    const old = this.own;
    if (own === undefined || old === undefined) return;
    const { files, use } = this.#options;
    if (!own.cert.equals(old.cert) && !isValidNow(own.x509)) throw refusal(notValidNow(files, own.x509));
    // Skip this check if there is a CRL. A CRL lists client certificates, whose serial numbers may collide with that of
    // our own.
    if (files.crl === undefined && !own.cert.equals(old.cert) && isRevoked(loaded.revoked, certificateIds(own.x509)))
      throw refusal(`${ownIn(files)} is revoked in ${named(files, 'ca')}: issue another`);
    const [hasAuthority, hadAuthority] = [leadsToRoot(own.cert, ca), leadsToRoot(old.cert, this.ca)];
    // Require a chain to `ca` only if the old certificate had one. If it did not, the peers may trust other CAs.
    if (use === 'member' && hadAuthority && !hasAuthority) throw refusal(notSigned(files));
    const fault = await faultInHandshake(tlsOf(loaded), use, hasAuthority);
    if (fault === undefined) return;
    // If the certificate is unchanged and already fails in the same way, for example because it has expired, accept the
    // new CAs anyway.
    if (own.cert.equals(old.cert) && fault === (await faultInHandshake(tlsOf(this.#loaded), use, hadAuthority))) return;
    throw refusal(failsTrial(files, fault));
  }

  #load(readFile: (file: string) => Buffer, old?: Loaded): Loaded {
    const read = (file: string, setting: string): Buffer => {
      // Catch PEM text given in place of a file name. The error of a failed read would print it, and it may be a
      // private key.
      if (file.includes('-----BEGIN')) throw refusal(`${setting} holds PEM text: give the name of a file instead`);
      try {
        return readFile(file);
      } catch (error) {
        const code = isShortage(error) ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION';
        throw new SynodError(code, `the file of ${setting} cannot be read: ${messageOf(error)}`);
      }
    };
    const pem = (file: string, setting: string): Buffer =>
      Buffer.from(pemText(read(file, setting), `${file} (${setting})`));
    const { files } = this.#options;
    const { section = 'tls' } = files;
    const ca = files.ca === undefined ? Buffer.from(rootCertificates.join('\n')) : pem(files.ca, `${section}.ca`);
    const clientsCa = files.clientsCa === undefined ? ca : pem(files.clientsCa, 'tls.clients.ca');
    checkAuthorities(ca, files.ca, old?.ca);
    checkAuthorities(clientsCa, files.clientsCa, old?.clientsCa);
    const revoked = new Set([
      ...revokedIn(ca.toString('latin1'), files.ca ?? ''),
      ...revokedIn(clientsCa.toString('latin1'), files.clientsCa ?? ''),
      ...(files.crl === undefined ? [] : linesOfCrl(read(files.crl, `${section}.crl`), files.crl)),
    ]);
    if (files.cert === undefined && files.key === undefined) return { ca, clientsCa, revoked, own: undefined };
    if (files.cert === undefined || files.key === undefined)
      throw refusal('a certificate (tls.cert) and its key (tls.key) belong together, and only one is given');
    const [cert, key] = [pem(files.cert, `${section}.cert`), pem(files.key, `${section}.key`)];
    const x509 = parseCertificate(cert, files.cert);
    const wrong = this.#options.check?.(x509);
    if (wrong !== undefined) throw refusal(`${ownIn(files)} is not for this process: ${wrong}`);
    requireFitForTls(cert, x509, named(files, 'cert'));
    if (this.#options.use === 'member') requireMemberUsages(x509, named(files, 'cert'));
    if (/BEGIN ENCRYPTED |Proc-Type: 4,ENCRYPTED/.test(key.toString('latin1')))
      throw refusal(
        `the key in ${named(files, 'key')} is encrypted, and Synod takes no passphrase: decrypt it with openssl pkey`,
      );
    // An empty key file may still be being written, so it gets the retryable error below instead.
    if (key.length > 0 && !key.includes('PRIVATE KEY-----'))
      throw refusal(`${named(files, 'key')} holds no private key in PEM`);
    try {
      createSecureContext({ cert, key });
      // OpenSSL compares key and certificate only if they use the same algorithm, so check that case too.
      if (!x509.checkPrivateKey(createPrivateKey(key))) throw new Error('they are of different algorithms');
    } catch (error) {
      // The two files may be in the middle of a renewal, so use UNAVAILABLE: a restart may succeed.
      throw new SynodError(
        'UNAVAILABLE',
        `the key in ${named(files, 'key')} does not fit ${ownIn(files)}: ${messageOf(error)}`,
      );
    }
    return { ca, clientsCa, revoked, own: { cert, key, x509 } };
  }
}

/** Returns a file's path followed by the name of its setting, for error messages. */
function named(files: CertificateFiles, which: 'ca' | 'cert' | 'key'): string {
  return `${files[which] ?? ''} (${files.section ?? 'tls'}.${which})`;
}

function ownIn(files: CertificateFiles): string {
  return `the certificate in ${named(files, 'cert')}`;
}

function linesOfCrl(bytes: Buffer, file: string): string[] {
  try {
    return serialsInCrl(bytes).map(serialLine);
  } catch (error) {
    throw refusal(`${file} holds no certificate revocation list: ${messageOf(error)}`);
  }
}

function notValidNow(files: CertificateFiles, { validFrom, validTo }: X509Certificate): string {
  return `${ownIn(files)} is valid from ${validFrom} to ${validTo}, and not now: issue another, or correct the clock`;
}

function notSigned(files: CertificateFiles): string {
  return `${ownIn(files)} is not signed by an authority in ${named(files, 'ca')}: add its authority there, and intermediate ones after the certificate`;
}

function failsTrial(files: CertificateFiles, fault: string): string {
  return `a trial handshake with ${ownIn(files)} fails: ${fault}`;
}

function tlsOf({ ca, own }: Loaded): SecureContextOptions {
  return { ca, cert: own?.cert, key: own?.key, minVersion: 'TLSv1.3' };
}

/** Validates a CA file. It may contain hundreds of certificates, so it is checked only if it has changed. */
function checkAuthorities(pem: Buffer, file: string | undefined, old: Buffer | undefined): void {
  if (file !== undefined && old?.equals(pem) !== true) parseCertificate(pem, file);
}

function parseCertificate(pem: Buffer, file: string): X509Certificate {
  // The file may still be being written, so use UNAVAILABLE: a restart may succeed.
  if (pem.length === 0) throw new SynodError('UNAVAILABLE', `${file} holds no certificate in PEM: it is empty`);
  let first: X509Certificate;
  try {
    first = new X509Certificate(pem);
  } catch (error) {
    throw refusal(`${file} holds no certificate in PEM: ${messageOf(error)}`);
  }
  if (countDamaged(pem) > 0)
    throw refusal(
      `${file} holds a certificate that is damaged or cut off, and TLS would ignore those after it: remove or replace it`,
    );
  return first;
}

function requireFitForTls(cert: Buffer, x509: X509Certificate, file: string): void {
  if (!canSignInTls13(x509))
    throw refusal(
      `TLS 1.3 cannot use the key of the certificate in ${file}: issue one with RSA, Ed25519, Ed448, or ECDSA on P-256, P-384 or P-521`,
    );
  try {
    createSecureContext({ cert });
  } catch (error) {
    throw refusal(
      `TLS refuses a certificate in ${file}: ${messageOf(error)}; use no signatures with SHA-1 or MD5, and no RSA keys below 2,048 bits`,
    );
  }
}

function requireMemberUsages(x509: X509Certificate, file: string): void {
  // A certificate without the extended key usage extension is valid for every usage.
  const usages = x509.keyUsage as readonly string[] | undefined;
  for (const [name, oid] of Object.entries(MEMBER_USAGES))
    if (usages?.includes(oid) === false)
      throw refusal(
        `the certificate in ${file} lacks the extended key usage ${name}: members would refuse it; issue one with both serverAuth and clientAuth`,
      );
}

function refusal(message: string): SynodError {
  return new SynodError('FAILED_PRECONDITION', message);
}

function isSame(a: Loaded, b: Loaded): boolean {
  const same = (one?: Buffer, other?: Buffer): boolean =>
    one === other || (other !== undefined && one?.equals(other) === true);
  return (
    same(a.ca, b.ca) && same(a.clientsCa, b.clientsCa) && same(a.own?.cert, b.own?.cert) && same(a.own?.key, b.own?.key)
  );
}

/**
 * Reads a file for a reload. It refuses anything but a regular file, because reading a pipe a second time would block
 * forever.
 */
async function readAgain(file: string): Promise<Buffer> {
  if (!(await fs.stat(file)).isFile()) throw new Error(`${file} is not a file`);
  return fs.readFile(file);
}
