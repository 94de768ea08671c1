/** The member tables, one per role. Columns have fixed widths, so that changing numbers do not shift the layout. */
import { Fragment } from 'preact';
import type { ComponentChildren, VNode } from 'preact';
import type { MemberRow, Members, Verb } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { t } from '../language.ts';
import { ActButton } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { AssessmentState } from '../parts/state.tsx';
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
      {t('Add an acceptor')}
    </ActButton>
  );
  return (
    <>
      <Card
        class="members-table"
        title={t('Acceptors')}
        tools={add}
        hint={t(
          'They promise and vote, and keep both in a journal until learners hold the values. Its size includes preallocated space.',
        )}
      >
        <Rows
          label={t('Acceptors')}
          rows={of('acceptor')}
          hasTls={hasTls}
          first={[t('Journal'), (row) => <Journal row={row} />]}
          last={[t('Actions'), (row) => <AcceptorActs row={row} />]}
        />
      </Card>
      <Card
        class="members-table"
        title={t('Learners')}
        hint={t('They apply what is chosen, and serve reads. ') + (logsMax === undefined ? '' : firstLogs(logsMax))}
      >
        <Rows
          label={t('Learners')}
          rows={of('learner')}
          hasTls={hasTls}
          first={[t('Lag'), lagText]}
          last={[t('On disk'), ({ storeBytes }) => (storeBytes === undefined ? NONE : size(storeBytes))]}
        />
      </Card>
      <Card
        class="members-table"
        title={t('Proposers')}
        hint={t('They take proposals and lead logs. They store nothing.')}
      >
        <Rows
          label={t('Proposers')}
          rows={of('proposer')}
          hasTls={hasTls}
          first={[t('Logs led'), ({ leads }) => number(leads)]}
          last={[t('Logs known'), ({ logs }) => number(logs)]}
        />
      </Card>
    </>
  );
}

interface RowsProps {
  readonly label: string;
  readonly rows: readonly MemberRow[];
  readonly hasTls: boolean;
  /** The two columns that are specific to this role. */
  readonly first: Column;
  readonly last: Column;
}

function Rows({ label, rows, hasTls, first, last }: RowsProps): VNode {
  if (rows.length === 0) return <p class="empty">{t('The console knows of none. Name them in SYNOD_ENDPOINTS.')}</p>;
  const tls: Column = [
    t('Certificate'),
    ({ certificate }) => (certificate === undefined ? NONE : <AssessmentState assessment={certificate.verdict} />),
  ];
  const columns: readonly Column[] = [
    [t('State'), ({ state }) => <AssessmentState assessment={state} />],
    first,
    [t('Address'), ({ address }) => <code title={address}>{address}</code>],
    [
      t('Fullest queue'),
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
      t('Version · up'),
      ({ version, uptimeMs }) => (uptimeMs === undefined ? NONE : `${version ?? NONE} · ${duration(uptimeMs)}`),
    ],
    ...(hasTls ? [tls] : []),
    last,
  ];
  return (
    <Table label={label} heads={[t('Member'), ...columns.map(([head]) => head)]}>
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
          label={verbName(act) + t(' acceptor {id}', { id })}
          onClick={() => set({ act, id: String(id) })}
        >
          {verbName(act)}
        </ActButton>
      ))}
    </>
  );
}
