/** Generates the reference page of error reasons from the tables that the members and the client use. */
import {
  CALLER_REASONS,
  CLIENT_REASONS,
  GENERAL_REASONS,
  LOG_REASONS,
  MACHINE_REASONS,
  STORE_REASONS,
} from '#shared/base/reasons.ts';
import { code, page, table } from './markdown.ts';

function reasonsTable(reasons: Readonly<Record<string, string>>): string {
  return table(
    ['reason', 'meaning'],
    Object.entries(reasons).map(([reason, meaning]) => [code(reason), meaning]),
  );
}

export function errorsPage(): string {
  const general = Object.entries(GENERAL_REASONS).map(([name, [reason, meaning]]) => [
    code(reason),
    code(name),
    meaning,
  ]);
  return page('Errors', 'shared/base/reasons.ts', [
    'Every error of a proposer or a learner has a reason: the trailer `synod-reason` in [gRPC](../use/grpc.md#errors), and `error.reason` in [TypeScript](../use/typescript.md#errors). A later release may give an error a more specific reason, so go by the code where you do not know one.',
    '## Logs and proposals',
    reasonsTable(LOG_REASONS),
    '## State machines',
    reasonsTable(MACHINE_REASONS),
    '## The wrong caller or cluster',
    reasonsTable(CALLER_REASONS),
    '## Stores',
    "The port of a store answers with etcd's sentences. `synod/client` turns them into these reasons.",
    reasonsTable(STORE_REASONS),
    '## Found by the TypeScript client',
    reasonsTable(CLIENT_REASONS),
    '## All other errors',
    table(['reason', 'code', 'meaning'], general),
  ]);
}
