/**
 * The certificate, the key and the authorities of this process, read from files again and again: what is new is used for new connections, and
 * those that are open stay, unless the other side's certificate is revoked. What is wrong is said, and the old ones stay in use.
 */
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { readFileSync } from 'node:fs';
import fs from 'node:fs/promises';
import { createSecureContext, rootCertificates } from 'node:tls';
import type { PeerCertificate, SecureContext, SecureContextOptions, TLSSocket } from 'node:tls';
import { SynodError, messageOf } from '../../base/errors.ts';
import { isShortage } from '../../base/disk.ts';
import { canSignInTls13, countDamaged, endOfChain, isValidNow, leadsToRoot } from './chain.ts';
import { serialsInCrl } from './crl.ts';
import { callerContext, shakeHands } from './handshake.ts';
import type { Secure } from './handshake.ts';
import { pemText } from './pem.ts';
import { isRevoked, revokedIn, serialLine, shownOf, soundLines } from './revoked.ts';
import type { Shown } from './revoked.ts';
import { faultInHandshake, TOO_SLOW } from './trial.ts';
import type { Use } from './trial.ts';

/** PEM files. Without a certificate and its key, this process shows none. */
export interface CertificateFiles {
  /** The authorities that sign the certificates of others. Default: those that Node knows. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** The authorities that sign the certificates of clients. Default: `ca`. */
  readonly clientsCa?: string | undefined;
  /** A certificate revocation list, which may also be in DER. */
  readonly crl?: string | undefined;
  /** The first word of the settings that name these files, for messages. Default `tls`. */
  readonly section?: string;
}

interface Loaded {
  readonly ca: Buffer;
  readonly clientsCa: Buffer;
  /** The lists in both files, and that of `crl`. */
  readonly revoked: ReadonlySet<string>;
  readonly own: { readonly cert: Buffer; readonly key: Buffer; readonly x509: X509Certificate } | undefined;
}

export interface CertificatesOptions {
  readonly files: CertificateFiles;
  /** Why a certificate is not for this process. Default: every one is. */
  readonly check?: (certificate: X509Certificate) => string | undefined;
  /** `ca` signs the certificate of a member, too. Others may have an authority of their own. */
  readonly use: Use;
  /** New files are in use. */
  readonly onRenewed?: () => void;
  /** New files cannot be used, and why. Called once for each reason. */
  readonly onTrouble?: (why: string) => void;
}

/** How often the files are read. Milliseconds. */
const READ_MS = 5_000;
const MEMBER_USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' };

export class Certificates {
  readonly #options: CertificatesOptions;
  readonly #timer: NodeJS.Timeout;
  /** Open connections, with the certificate of the other side. */
  readonly #admitted = new Map<TLSSocket, Shown>();
  #loaded: Loaded;
  /** Of `#loaded`, from the first connection on. */
  #context: SecureContext | undefined;
  #expiresAt: number | undefined;
  /** The list that holds now. It may have more than `#loaded`, from files that cannot be used otherwise. */
  #revoked: ReadonlySet<string>;
  /** Why the files could not be used when they were last read, and what was said of it. */
  #trouble: string | undefined;
  #said: string | undefined;
  #isReading = false;
  #isClosed = false;

  /**
   * Throws FAILED_PRECONDITION if the files cannot be used, UNAVAILABLE if one is empty or key and certificate do not fit together, and
   * RESOURCE_EXHAUSTED if no more files can be opened.
   */
  constructor(options: CertificatesOptions) {
    this.#options = options;
    // A shell may hand over a key in a pipe. Later, none is waited for.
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

  /** When the certificate of this process, or an authority above it, expires: milliseconds since 1970. NaN without a certificate. */
  get expiresAt(): number {
    return (this.#expiresAt ??= this.own === undefined ? NaN : endOfChain(this.own.cert, this.ca));
  }

  /** How many ids and serial numbers are revoked. */
  get revokedCount(): number {
    return this.#revoked.size;
  }

  get isOwnRevoked(): boolean {
    return this.own !== undefined && isRevoked(this.#revoked, shownOf(this.own.x509));
  }

  /**
   * False if the certificate of the other side is revoked. Otherwise, the connection is closed if that happens later. Call it only for
   * a certificate that is valid.
   */
  admits(socket: TLSSocket): boolean {
    if (socket.destroyed) return true;
    const { subjectaltname, serialNumber = '' } = socket.getPeerCertificate() as Partial<Shown>;
    const shown = { subjectaltname, serialNumber };
    if (isRevoked(this.#revoked, shown)) return false;
    if (this.#admitted.has(socket)) return true;
    this.#admitted.set(socket, shown);
    socket.once('close', () => this.#admitted.delete(socket));
    return true;
  }

  /** Looks at the files now, unless the last look is still under way. */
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

  /** Whether new files were taken. */
  async #renew(readFile: (file: string) => Buffer): Promise<boolean> {
    try {
      const loaded = this.#load(readFile, this.#loaded);
      const isNew = !isSame(loaded, this.#loaded);
      if (isNew) await this.#requireUsable(loaded);
      this.#trouble = undefined;
      this.#said = undefined;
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

  /** A fault in another file or line must not keep a stolen key valid. Only files that can all be used take a revocation back. */
  #addRevoked(readFile: (file: string) => Buffer): void {
    const { ca, clientsCa, crl } = this.#options.files;
    const revoked = new Set(this.#revoked);
    for (const file of [ca, clientsCa, crl].filter((each) => each !== undefined))
      try {
        const bytes = readFile(file);
        for (const line of file === crl ? linesOfCrl(bytes, file) : soundLines(bytes.toString('latin1')))
          revoked.add(line);
      } catch {
        // That it cannot be read is reported.
      }
    this.#revoked = revoked;
  }

  #note(trouble: string): void {
    // The first time, somebody may be writing the files one after the other.
    if (trouble === this.#trouble && trouble !== this.#said) this.#options.onTrouble?.((this.#said = trouble));
    this.#trouble = trouble;
  }

  /**
   * For channels to servers whose certificates `check` takes: it returns what is wrong with others. Each new connection uses the files as
   * they are then.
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
   * Why others will probably refuse the files of the start. That is no reason to end: there are no older ones, the clock may be wrong for
   * now, and the next files are taken while the process runs.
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
    // A start can keep the process busy for longer than a trial may take.
    while (!this.#isClosed) {
      const fault = await faultInHandshake(tlsOf(loaded), use, hasAuthority);
      if (fault !== TOO_SLOW) return fault === undefined ? undefined : failsTrial(files, fault);
    }
    return undefined;
  }

  /** Throws if others would refuse the new files. Open connections would hide that until some restart. */
  async #requireUsable(loaded: Loaded): Promise<void> {
    const { own, ca } = loaded;
    const old = this.own;
    if (own === undefined || old === undefined) return;
    const { files, use } = this.#options;
    if (!own.cert.equals(old.cert) && !isValidNow(own.x509)) throw refusal(notValidNow(files, own.x509));
    // A CRL is about clients, whose authority may number its certificates as that of this one does.
    if (files.crl === undefined && !own.cert.equals(old.cert) && isRevoked(loaded.revoked, shownOf(own.x509)))
      throw refusal(`${ownIn(files)} is revoked in ${named(files, 'ca')}: issue another`);
    const [hasAuthority, hadAuthority] = [leadsToRoot(own.cert, ca), leadsToRoot(old.cert, this.ca)];
    // Where the old one did not lead to these authorities either, the others may trust other ones.
    if (use === 'member' && hadAuthority && !hasAuthority) throw refusal(notSigned(files));
    const fault = await faultInHandshake(tlsOf(loaded), use, hasAuthority);
    if (fault === undefined) return;
    // A certificate that fails already, as after it has expired, is no reason to go on with the old authorities.
    if (own.cert.equals(old.cert) && fault === (await faultInHandshake(tlsOf(this.#loaded), use, hadAuthority))) return;
    throw refusal(failsTrial(files, fault));
  }

  #load(readFile: (file: string) => Buffer, old?: Loaded): Loaded {
    const read = (file: string, setting: string): Buffer => {
      // The error of a read would show the name, which is then a key.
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
    const x509 = certificateOf(cert, files.cert);
    const wrong = this.#options.check?.(x509);
    if (wrong !== undefined) throw refusal(`${ownIn(files)} is not for this process: ${wrong}`);
    requireFitForTls(cert, x509, named(files, 'cert'));
    if (this.#options.use === 'member') requireMemberUsages(x509, named(files, 'cert'));
    if (/BEGIN ENCRYPTED |Proc-Type: 4,ENCRYPTED/.test(key.toString('latin1')))
      throw refusal(
        `the key in ${named(files, 'key')} is encrypted, and Synod takes no passphrase: decrypt it with openssl pkey`,
      );
    // An empty one may be being written, like one that does not fit.
    if (key.length > 0 && !key.includes('PRIVATE KEY-----'))
      throw refusal(`${named(files, 'key')} holds no private key in PEM`);
    try {
      createSecureContext({ cert, key });
      // OpenSSL compares the two only if they are of one algorithm.
      if (!x509.checkPrivateKey(createPrivateKey(key))) throw new Error('they are of different algorithms');
    } catch (error) {
      // Perhaps they are being renewed: then the next start finds both.
      throw new SynodError(
        'UNAVAILABLE',
        `the key in ${named(files, 'key')} does not fit ${ownIn(files)}: ${messageOf(error)}`,
      );
    }
    return { ca, clientsCa, revoked, own: { cert, key, x509 } };
  }
}

/** A file with its setting. */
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

/** A file may hold hundreds of them, so it is checked only if it has changed. */
function checkAuthorities(pem: Buffer, file: string | undefined, old: Buffer | undefined): void {
  if (file !== undefined && old?.equals(pem) !== true) certificateOf(pem, file);
}

function certificateOf(pem: Buffer, file: string): X509Certificate {
  // Perhaps it is being written: then the next start finds it whole.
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
  // A certificate that names no usages is good for all.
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

/** A key that was handed over in a pipe cannot be read twice: the read would wait without end. */
async function readAgain(file: string): Promise<Buffer> {
  if (!(await fs.stat(file)).isFile()) throw new Error(`${file} is not a file`);
  return fs.readFile(file);
}
