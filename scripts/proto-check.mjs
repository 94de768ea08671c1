// Checks the .proto files: their style, that the generated code is up to date, and that no change breaks a released version.
//
//   node scripts/proto-check.mjs            lint, format, generated code, breaking changes
//   node scripts/proto-check.mjs --release  afterwards make the current files the new baseline
//
// The baseline, proto/baseline.binpb, is the image of the files as of the last release. It is kept in the repository, because a
// clone in CI may have neither the history nor a network to fetch it from.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');
const bin = join(root, 'node_modules/.bin');
const baseline = join('proto', 'baseline.binpb');
/** Each directory of generated code, with the buf template that generates it. */
const GENERATED = {
  [join('shared', 'wire', 'gen')]: 'buf.gen.yaml',
  [join('shared', 'wire', 'gen-store')]: 'buf.gen.store.yaml',
};

/** Runs buf in the repository. If buf fails, prints its output and exits. */
function buf(what, args) {
  const env = { ...process.env, PATH: `${bin}:${process.env.PATH ?? ''}` };
  const run = spawnSync(join(bin, 'buf'), args, { cwd: root, env, encoding: 'utf8' });
  if (run.error !== undefined) fail(`buf cannot be started (${run.error.message}): run npm ci first`);
  if (run.status !== 0) fail(`${what}\n${run.stdout}${run.stderr}`);
}

function fail(message) {
  console.error(`proto: ${message.trimEnd()}`);
  process.exit(1);
}

/** Reads all TypeScript files below a directory into a map from relative path to content. */
function contents(directory) {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'));
  return new Map(names.sort().map((name) => [name, readFileSync(join(directory, name), 'utf8')]));
}

function checkGenerated(generated, template) {
  const directory = mkdtempSync(join(tmpdir(), 'synod-gen-'));
  // Clean up in an exit handler, because `fail` calls process.exit, which skips `finally` blocks.
  process.on('exit', () => rmSync(directory, { recursive: true }));
  buf('the code cannot be generated', ['generate', '--template', template, '-o', directory]);
  const now = contents(join(root, generated));
  const fresh = contents(join(directory, generated));
  const wrong = [...new Set([...now.keys(), ...fresh.keys()])].filter((name) => now.get(name) !== fresh.get(name));
  if (wrong.length > 0) fail(`${generated} is out of date, run npm run gen: ${wrong.join(', ')}`);
}

buf('the .proto files break a rule of style', ['lint']);
buf('the .proto files are not formatted, run node_modules/.bin/buf format -w', ['format', '--diff', '--exit-code']);
for (const [directory, template] of Object.entries(GENERATED)) checkGenerated(directory, template);
if (existsSync(join(root, baseline)))
  buf(`a change breaks programs or disks of the last release (${baseline})`, ['breaking', '--against', baseline]);
else if (!process.argv.includes('--release')) fail(`${baseline} is missing: restore it from the repository`);
if (process.argv.includes('--release'))
  buf('the baseline cannot be written', ['build', '--exclude-source-info', '-o', baseline]);
console.log('proto: lint, format, generated code and compatibility are in order');
