/**
 * Decides whether an uncaught error is a module's or Synod's. Users bring modules along, and a promise or a timer that one of them forgets must not end the learner:
 * the same command would do so at every learner, at every start. An error of Synod's must end it. All that tells them apart is the error.
 */
import { sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { InvariantError } from '../base/assert.ts';
import { SynodError } from '../base/errors.ts';
import { ClientError } from './grpc/call-error.ts';

/** The first file of each module, as stacks may name it. */
export const MODULES = new Set<string>();

const inPackage = (name: string): string => `${sep}node_modules${sep}${name}${sep}`;

/** What stacks call Synod's built code, its sources (with `--enable-source-maps`), and the packages that hold its state. */
const OWN_CODE = [
  new URL('../../', import.meta.url).href,
  ...['shared', 'services'].map((folder) => fileURLToPath(new URL(`../../../${folder}/`, import.meta.url))),
  ...['lmdb', '@grpc'].map(inPackage),
];
/** Node, and packages that both Synod and a module may call. Their frames are a sign of neither. */
const COMMON_CODE = [
  '(node:',
  ' node:',
  ...['@bufbuild', 'prom-client', 'pino', 'ordered-binary', 'msgpackr'].map(inPackage),
];
/** What modules can call: their rows, and the client. Synod catches what these throw, so an uncaught error from there has passed through a module. */
const BORDER = /shared[\\/](replica[\\/]machine-state\.[jt]s:|client[\\/])/;
/** A line of a stack that names a place. Built-in functions have none. */
const FRAME = /^\s+at .*:\d+:\d+\)?$/gm;

/**
 * The module that is blamed for an uncaught error; undefined if there is none, or if the error is Synod's. It is Synod's if it shows a sign of
 * Synod and none of other code: a module may have any number of files and packages, and many of its errors have no frame of it at all.
 */
export function moduleToBlame(error: unknown): string | undefined {
  const stack = error instanceof Error ? String(error.stack) : '';
  const named = [...MODULES].find((file) => stack.includes(file));
  if (error instanceof InvariantError) return named;
  const frames = (stack.match(FRAME) ?? []).filter((frame) => !isIn(COMMON_CODE, frame));
  const isOwn =
    (isOwnKind(error) || frames.length > 0) &&
    frames.every((frame) => isIn(OWN_CODE, frame) && !BORDER.test(frame)) &&
    // It may be made outside the client's own files. Whoever made the call, its failure leaves nothing half done here.
    !(error instanceof ClientError);
  return named ?? (isOwn ? undefined : [...MODULES][0]);
}

/** These need no stack to be known, and a module's package may have turned stacks off for the whole process. */
export function isOwnKind(error: unknown): boolean {
  return error instanceof InvariantError || error instanceof SynodError;
}

function isIn(places: readonly string[], frame: string): boolean {
  return places.some((place) => frame.includes(place));
}
