/** Generates the reference page of who may call each method, from the same tables that the servers enforce. */
import { RIGHTS } from '#shared/wire/rights.ts';
import type { Rights } from '#shared/wire/rights.ts';
import { STORE_RIGHTS } from '#shared/wire/store-rights.ts';
import { code, grouped, page, table } from './markdown.ts';

/** Formats a table with one row for each combination of a service and a set of allowed callers. */
function rightsTable(rights: Rights): string {
  const methods = [...rights].map(([path, roles]) => {
    const [, service = '', method = ''] = /\.(\w+)\/(\w+)$/.exec(path) ?? [];
    const callers = roles.map((role) => `${role}s`).join(', ');
    return { service, method, callers: callers.replace('acceptors, proposers, learners', 'members') };
  });
  const rows = [...grouped(methods, ({ service, callers }) => `${service} ${callers}`).values()].map((same) => [
    code(same[0].service),
    same[0].callers,
    same.map(({ method }) => code(method)).join(', '),
  ]);
  return table(['service', 'callers', 'methods'], rows);
}

export function rightsPage(): string {
  return page('Who may call what', 'shared/wire/rights.ts and store-rights.ts', [
    'A caller is a reader, a client, an operator, or a member: an acceptor, a proposer or a learner. Anyone may call health and reflection.',
    '## At the port of a role',
    rightsTable(RIGHTS),
    "`Read` and `Subscribe` of a store's log, its values in a trace, and `Execute` for the state machines `stores` and `retention` are for operators. Only learners propose to logs whose names begin with `synod.`.",
    '## At the port of a store',
    rightsTable(STORE_RIGHTS),
    "This holds for gRPC and for JSON. Members are refused. The store's own users and roles can restrict a caller further. `Install`, and the password hashes in a `Snapshot`, are for root and operators.",
  ]);
}
