/**
 * Installs the packages and runs the build when they are missing or stale. This is plain JavaScript without packages,
 * because it runs on a fresh clone, and must be able to tell an older Node that it is too old.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { locked } from './build-lock.mjs';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

const NODE_MIN = 26;
const LOCK_FILE = join(ROOT, 'package-lock.json');
const PACKAGES_STAMP = join(ROOT, 'node_modules', '.synod-stamp');
const BUILD_STAMP = join(ROOT, 'dist', '.synod-stamp');

/** Prints a line for each thing that it does, and nothing when all is current. Ends the process if a step fails. */
export async function prepare({ mayInstall = true } = {}) {
  if (parseInt(process.versions.node) < NODE_MIN)
    fail(
      `Synod needs Node ${NODE_MIN} or newer and this is Node ${process.versions.node}; install a newer one from https://nodejs.org.`,
    );
  const mustInstall = () => mayInstall && !isInstalled();
  if (!mustInstall() && isBuilt()) return;
  await locked(ROOT, () => {
    if (mustInstall()) install();
    if (!isBuilt()) build();
  });
}

/** Renews only a build that `prepare` made. A server's checkout is built with `npm run build`, and may be read-only. */
export async function rebuildIfEdited() {
  if (existsSync(BUILD_STAMP) && isInstalled()) await prepare();
}

/** After `npm ci` by hand there is no stamp, and npm's own record must be newer than the lock file. */
function isInstalled() {
  const record = join(ROOT, 'node_modules', '.package-lock.json');
  // `npm prune --omit=dev` leaves both records, and removes the compiler.
  if (!existsSync(record) || !existsSync(join(ROOT, 'node_modules', 'typescript'))) return false;
  if (existsSync(PACKAGES_STAMP)) return readFileSync(PACKAGES_STAMP, 'utf8') === sha256(readFileSync(LOCK_FILE));
  return statSync(record).mtimeMs >= statSync(LOCK_FILE).mtimeMs;
}

function install() {
  // npm names its own script in the environment of the scripts that it runs.
  const npm = process.env.npm_execpath?.endsWith('.js') ? [process.execPath, process.env.npm_execpath] : ['npm'];
  // With NODE_ENV=production, npm would leave out the compiler. Under `npm pack --dry-run`, it would install nothing.
  const flags = ['--include=dev', '--no-dry-run', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  run('Installing packages (npm ci), which can take a few minutes the first time', [...npm, 'ci', ...flags]);
  writeFileSync(PACKAGES_STAMP, sha256(readFileSync(LOCK_FILE)));
}

function isBuilt() {
  return existsSync(BUILD_STAMP) && readFileSync(BUILD_STAMP, 'utf8') === hashSources();
}

function build() {
  const hash = hashSources();
  run('Building', [process.execPath, 'scripts/build.ts']);
  writeFileSync(BUILD_STAMP, hash);
}

/** Names, sizes and times are cheap to read, and differ after every edit. */
function hashSources() {
  const sources = ['shared', 'services', 'proto']
    .flatMap((top) => readdirSync(join(ROOT, top), { recursive: true }).map((path) => `${top}/${path}`))
    // Hidden files are skipped, because an editor's lock file may be a link that leads nowhere.
    .filter((path) => /\.(tsx?|css|html|svg|proto)$/.test(path) && !path.includes('/.'));
  const lines = [...sources.sort(), 'scripts/build.ts', 'package-lock.json', 'tsconfig.json'].map((path) => {
    const { size, mtimeMs } = statSync(join(ROOT, path));
    return `${path} ${size} ${mtimeMs}`;
  });
  return sha256(lines.join('\n'));
}

function sha256(data) {
  return createHash('sha256').update(data).digest('hex');
}

/** All output goes to stderr, because scripts read the stdout of `npm pack` and of synodctl. */
function run(activity, [command, ...args]) {
  process.stderr.write(`${activity} …\n`);
  const { status, error } = spawnSync(command, args, { cwd: ROOT, stdio: ['ignore', 2, 2] });
  if (status !== 0) fail(`This step failed: ${error?.message ?? 'the cause is above'}. Nothing was started.`);
}

function fail(line) {
  process.stderr.write(`${line}\n`);
  process.exit(1);
}
