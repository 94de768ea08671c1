/** One table for each role. Their columns have fixed widths, so that live numbers move nothing. */
import { Fragment } from 'preact';
import type { ComponentChildren, VNode } from 'preact';
import type { MemberRow, Members, Verb } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { t } from '../language.ts';
import { ActButton } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { Says } from '../parts/state.tsx';
import { count, duration, size } from '../units.ts';
import { Journal, MemberLink, NONE, Table, firstLogs, lagText, notesOf, verbName } from './parts.tsx';

type Column = readonly [head: string, cell: (row: MemberRow) => ComponentChildren];

export function Tables({ cluster }: { readonly cluster: Members }): VNode {
  const { set } = useAddress();
  const { members, hasTls, logsMax } = cluster;
  const of = (role: string): MemberRow[] => members.filter((row) => row.role === role);
  const number = (n?: number): string => (n === undefined ? NONE : count(n));
  const add = (
    <ActButton right="operate" onClick={() => set({ act: 'add' })}>
      {t('Add an acceptor', '添加接受者')}
    </ActButton>
  );
  return (
    <>
      <Card
        class="members-table"
        title={t('Acceptors', '接受者')}
        tools={add}
        hint={t(
          'They promise and vote, and keep both in a journal until learners hold the values. Its size includes preallocated space.',
          '它们作出承诺并投票，并把两者保存在磁盘日志中，直到学习者保存了这些值。其大小包含预分配的空间。',
        )}
      >
        <Rows
          label={t('Acceptors', '接受者')}
          rows={of('acceptor')}
          hasTls={hasTls}
          first={[t('Journal', '磁盘日志'), (row) => <Journal row={row} />]}
          last={[t('Actions', '操作'), (row) => <AcceptorActs row={row} />]}
        />
      </Card>
      <Card
        class="members-table"
        title={t('Learners', '学习者')}
        hint={
          t('They apply what is chosen, and serve reads. ', '它们应用已选定的值，并提供读取。') +
          (logsMax === undefined ? '' : firstLogs(logsMax))
        }
      >
        <Rows
          label={t('Learners', '学习者')}
          rows={of('learner')}
          hasTls={hasTls}
          first={[t('Lag', '落后'), lagText]}
          last={[t('On disk', '磁盘占用'), ({ storeBytes }) => (storeBytes === undefined ? NONE : size(storeBytes))]}
        />
      </Card>
      <Card
        class="members-table"
        title={t('Proposers', '提议者')}
        hint={t('They take proposals and lead logs. They store nothing.', '它们接收提案并领导日志，不保存任何东西。')}
      >
        <Rows
          label={t('Proposers', '提议者')}
          rows={of('proposer')}
          hasTls={hasTls}
          first={[t('Logs led', '领导的日志'), ({ leads }) => number(leads)]}
          last={[t('Logs known', '已知的日志'), ({ logs }) => number(logs)]}
        />
      </Card>
    </>
  );
}

interface RowsProps {
  readonly label: string;
  readonly rows: readonly MemberRow[];
  readonly hasTls: boolean;
  /** The columns of this role. */
  readonly first: Column;
  readonly last: Column;
}

function Rows({ label, rows, hasTls, first, last }: RowsProps): VNode {
  if (rows.length === 0)
    return (
      <p class="empty">
        {t(
          'The console knows of none. Name them in SYNOD_ENDPOINTS.',
          '控制台不知道任何此类成员。请在 SYNOD_ENDPOINTS 中给出。',
        )}
      </p>
    );
  const tls: Column = [
    t('Certificate', '证书'),
    ({ certificate }) => (certificate === undefined ? NONE : <Says told={certificate.verdict} />),
  ];
  const columns: readonly Column[] = [
    [t('State', '状态'), ({ state }) => <Says told={state} />],
    first,
    [t('Address', '地址'), ({ address }) => <code title={address}>{address}</code>],
    [
      t('Fullest queue', '最满的队列'),
      ({ queue }) =>
        queue === undefined ? (
          NONE
        ) : (
          <span title={queue.name}>
            {`${Math.floor((100 * queue.length) / Math.max(1, queue.limit))}% `}
            <code>{queue.name}</code>
          </span>
        ),
    ],
    [
      t('Version · up', '版本 · 运行时间'),
      ({ version, uptimeMs }) => (uptimeMs === undefined ? NONE : `${version ?? NONE} · ${duration(uptimeMs)}`),
    ],
    ...(hasTls ? [tls] : []),
    last,
  ];
  return (
    <Table label={label} heads={[t('Member', '成员'), ...columns.map(([head]) => head)]}>
      {rows.map((row) => {
        const kept = row.journal === undefined || row.journal.health === 'good' ? [] : [row.journal.keptBecause];
        const notes = notesOf({ ...row, notes: [...row.notes, ...kept].filter((note) => note !== '') });
        return (
          <Fragment key={`${row.name} ${row.address}`}>
            <tr>
              <th scope="row">
                <MemberLink role={row.role} id={row.id} at={row.standby === undefined ? undefined : row.address} />
              </th>
              {columns.map(([head, cell]) => (
                <td key={head} data-head={head}>
                  {cell(row)}
                </td>
              ))}
            </tr>
            {notes.length > 0 && (
              <tr class="members-notes">
                <td colSpan={columns.length + 1}>
                  <p>{notes.flatMap((note, at) => (at === 0 ? [note] : [' · ', note]))}</p>
                </td>
              </tr>
            )}
          </Fragment>
        );
      })}
    </Table>
  );
}

function AcceptorActs({ row: { id, standby } }: { readonly row: MemberRow }): VNode {
  const { set } = useAddress();
  const verbs: Verb[] = standby === 'unlisted' ? ['add'] : ['replace', 'remove'];
  return (
    <>
      {verbs.map((act) => (
        <ActButton
          key={act}
          right="operate"
          class={act === 'replace' && standby === 'lost' ? 'members-small primary' : 'members-small'}
          label={verbName(act) + t(` acceptor ${id}`, `接受者 ${id}`)}
          onClick={() => set({ act, id: String(id) })}
        >
          {verbName(act)}
        </ActButton>
      ))}
    </>
  );
}
