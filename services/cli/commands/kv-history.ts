/** `synodctl kv history` and `kv diff`: the values of a key at the revisions that are not yet compacted. */
import { diffArrays } from 'diff';
import { ClientError } from '#shared/client/index.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { OK } from '../context.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Io } from '../io.ts';
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import {
  formOf,
  jsonAuthor,
  jsonBytes,
  jsonKey,
  jsonKeyValue,
  showBytes,
  showKey,
  requireKey,
  FORM_FLAGS,
} from '../store/shown.ts';
import type { Form } from '../store/shown.ts';
import { findAuthor } from '#shared/ops/store/changes.ts';
import type { Author } from '#shared/ops/store/changes.ts';
import { showLine, showName, timeText } from '#shared/ops/text.ts';
import { leaseText, textOf } from '#shared/ops/values.ts';
import { listKeyChanges, readKey } from '#shared/ops/store/history.ts';
import type { KeyChange } from '#shared/ops/store/history.ts';
import { storeCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber, repeated } from '../parse.ts';

export const keyHistoryCommand = storeCommand({
  name: 'history',
  summary: 'Print all stored revisions of a key, with their times and users.',
  examples: ['synodctl kv history greeting'],
  takes: syntax(FORM_FLAGS).argument('<key>'),
  async run([given], options, context) {
    const { io, print, place } = context;
    const key = requireKey(given);
    const form = formOf(options);
    let count = 0;
    await withStore(place, async (client) => {
      for await (const { revision, kv } of listKeyChanges(client, key, io.signal)) {
        count++;
        const rev = Number(revision);
        const author = await findAuthor(client, revision);
        const change = kv
          ? { type: 'put', ...jsonKeyValue(kv, form) }
          : { type: 'del', ...jsonKey(key), revision: rev };
        print({ ...change, ...jsonAuthor(author) }, () => {
          if (kv === undefined) return `${rev}\tdel${showAuthor(author)}`;
          const lease = kv.lease === 0n ? '' : `\t(lease ${leaseText(kv.lease)})`;
          return `${rev}\tput\t${showBytes(kv.value, form)}${lease}${showAuthor(author)}`;
        });
      }
    });
    if (count > 0) return OK;
    io.err(`no revision of a key ${showKey(key)} is stored`);
    return EXIT.refused;
  },
});

function showAuthor(author: Author | undefined): string {
  if (author === undefined) return '';
  return `\t(${timeText(author.unixMs)}${author.user === '' ? '' : ` by ${showName(author.user)}`})`;
}

/** Returns the key's state before and after its last change. */
async function lastChange(
  client: StoreClient,
  key: Uint8Array,
  io: Io,
): Promise<[before: KeyValue | undefined, after: KeyValue | undefined]> {
  let before: KeyChange | undefined;
  let last: KeyChange | undefined;
  for await (const change of listKeyChanges(client, key, io.signal)) [before, last] = [last, change];
  const isFirst = last?.kv?.version === 1n || last === undefined;
  if (before === undefined && !isFirst)
    throw new ClientError('OUT_OF_RANGE', `what ${showKey(key)} was before its last change is compacted`, 'none');
  return [before?.kv, last?.kv];
}

export const diffCommand = storeCommand({
  name: 'diff',
  summary: 'Print how a key changed: in its last change, since a revision, or between two revisions.',
  examples: ['synodctl kv diff config/app', 'synodctl kv diff config/app 17 25'],
  takes: syntax(FORM_FLAGS)
    .argument('<key>')
    .argument('[revisions...]', 'up to two revisions', repeated(wholeNumber('REVISION', 1))),
  async run([given, revisions], options, context) {
    const { io, json, print, place } = context;
    const key = requireKey(given);
    const form = formOf(options);
    if (revisions.length > 2) throw new UsageError('give two REVISIONS at most');
    const [first, second] = revisions.map(BigInt);
    const [before, after] = await withStore(place, async (client) =>
      first === undefined
        ? lastChange(client, key, io)
        : [(await readKey(client, key, first)).kv, (await readKey(client, key, second ?? 0n)).kv],
    );
    if (!json && before === undefined && after === undefined) {
      io.err(`there is no key ${showKey(key)} at either revision`);
      return EXIT.refused;
    }
    const title = (kv: KeyValue | undefined): string => (kv === undefined ? 'absent' : `revision ${kv.modRevision}`);
    const side = (kv: KeyValue | undefined): object | null =>
      kv === undefined ? null : { revision: Number(kv.modRevision), ...jsonBytes(kv.value, form) };
    print({ ...jsonKey(key), before: side(before), after: side(after) }, () => [
      `--- ${showKey(key)}  ${title(before)}`,
      `+++ ${showKey(key)}  ${title(after)}`,
      ...differences(before?.value, after?.value, form).map(showLine),
    ]);
    return OK;
  },
});

/** Texts are compared line by line. If either value is no text, both are shown whole, so that no text can be mistaken for bytes. */
function differences(before: Uint8Array | undefined, after: Uint8Array | undefined, form: Form): string[] {
  const isText =
    form === 'text' && [before, after].every((value) => value === undefined || textOf(value) !== undefined);
  const linesOf = (value: Uint8Array | undefined): string[] => {
    if (value === undefined) return [];
    return isText ? (textOf(value) ?? '').replace(/\n$/, '').split('\n') : [showBytes(value, form)];
  };
  const lines = changedLines(linesOf(before), linesOf(after));
  const [had, has] = [before, after].map((value) => value?.at(-1) === 0x0a);
  if (!isText || before === undefined || after === undefined || had === has) return lines;
  return [...lines, `\\ a line break at the end was ${has === true ? 'added' : 'removed'}`];
}

/** The cost of a diff grows with the square of its changes. Beyond this many, both texts are shown whole. */
const EDITS_MAX = 5_000;

/** Each run of changed lines, after its place in the earlier text unless all lines have changed. */
export function changedLines(before: string[], after: string[]): string[] {
  const parts = diffArrays(before, after, { maxEditLength: EDITS_MAX }) ?? [
    { value: before, removed: true, added: false },
    { value: after, removed: false, added: true },
  ];
  const isKept = ({ added, removed }: (typeof parts)[number]): boolean => !added && !removed;
  let [line, needsPlace] = [1, parts.some(isKept)];
  return parts.flatMap((part) => {
    const place = needsPlace ? [`@@ line ${line} @@`] : [];
    needsPlace = isKept(part);
    if (!part.added) line += part.value.length;
    return isKept(part) ? [] : [...place, ...part.value.map((text) => `${part.added ? '+' : '-'} ${text}`)];
  });
}
