/** Nothing in the repository belongs to one machine. */
import { describe, expect, test } from '@jest/globals';
import { ROOT, filesOf, textOf } from '../support/source.ts';

/** A path of somebody's machine, at the start of a word. */
const MACHINE_PATH = /(?<![\w.:/@${}-])\/(home|root|Users|work|mnt|media)\/[\w.]/;

/** Hosts of package registries and mirrors, but for the public one of npm, which a lockfile names. */
const REGISTRY =
  /\b(?!registry\.npmjs\.org)[\w-]*(registry|artifactory|nexus|verdaccio|mirror|pypi|proxy)[\w-]*\.[\w.-]+\.(com|org|net|io|dev|internal|local|corp)\b/i;

const TEXT =
  /(\.(tsx?|mjs|cjs|js|json|proto|md|ya?ml|sh|toml|css|html|svg|txt|editorconfig)|(^|\/)(Dockerfile|LICENSE|run|nightly|\.npmrc|\.gitignore))$/;

function linesMatching(paths: readonly string[], pattern: RegExp, root = ROOT): string[] {
  return paths.flatMap((path) =>
    textOf(root, path)
      .split('\n')
      .flatMap((line, i) => (pattern.test(line) ? [`${path}:${i + 1}: ${line.trim()}`] : [])),
  );
}

describe('the repository speaks of Synod alone', () => {
  const here = 'test/tidy/names.test.ts';
  const paths = filesOf(ROOT, ['.'], (path) => TEXT.test(path) && path !== here);

  test('no file names a path of one machine', () => {
    expect(paths.length).toBeGreaterThan(30);
    expect(linesMatching(paths, MACHINE_PATH)).toEqual([]);
  });

  test('no file names a package registry or a mirror', () => {
    expect(linesMatching(paths, REGISTRY)).toEqual([]);
  });

  test('the checks see what they look for', () => {
    expect(MACHINE_PATH.test('cd /home/ann/synod')).toBe(true);
    expect(MACHINE_PATH.test('see docs/work/now.md or https://example.org/home/x')).toBe(false);
    expect(REGISTRY.test('https://npm-registry.example.com/denque')).toBe(true);
    expect(REGISTRY.test('https://registry.npmjs.org/denque')).toBe(false);
  });
});

test('no role declares a Map or Set of BigInts, whose hashes a caller can choose (shared/base/id-key.ts)', () => {
  const isOfRole = (path: string): boolean => /^(shared|services\/(acceptor|proposer|learner))\/.*\.ts$/.test(path);
  const ofRoles = filesOf(ROOT, ['shared', 'services'], isOfRole);
  expect(ofRoles).toContain('services/learner/etcd/watch.ts');
  expect(linesMatching(ofRoles, /(Map|Set)<bigint\b/)).toEqual([]);
});
