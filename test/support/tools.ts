/**
 * Checks that the external programs a test needs are installed. Versions are enforced elsewhere, by files such as
 * go.mod.
 */
import { spawnSync } from 'node:child_process';

const SOURCES = {
  go: 'Go 1.27 or newer',
  python3: 'Python 3.15',
  cargo: 'Rust 1.100 or newer',
  javac: 'JDK 25 or newer',
  mvn: 'Maven 3.10 or newer',
  protoc: 'protoc (on Debian: protobuf-compiler)',
  h2load: 'h2load (on Debian: nghttp2-client)',
  openssl: 'OpenSSL',
};

export interface Tools {
  /** A description of what to install, or undefined if nothing is missing. */
  readonly missing: string | undefined;
}

export function tools(...commands: readonly (keyof typeof SOURCES)[]): Tools {
  const absent = commands.filter((command) => spawnSync('which', [command], { stdio: 'ignore' }).status !== 0);
  return { missing: absent.length === 0 ? undefined : absent.map((command) => SOURCES[command]).join(', ') };
}
