/** The cards that show the configuration, its history, the progress of its last change, and the leaders. */
import type { VNode } from 'preact';
import type { ChangeProgress, Members, PastConfiguration } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { LogLink } from '../overview/log-link.tsx';
import { ActButton } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { AssessmentState, Shape, State } from '../parts/state.tsx';
import { andMore } from '../units.ts';
import { Bar, MemberLink, NONE, Table, dateText, firstLogs } from './parts.tsx';

export function ConfigurationCard({ cluster: { history, progress } }: { readonly cluster: Members }): VNode {
  const { params, set } = useAddress();
  const [current] = history;
  if (current === undefined)
    return (
      <Card title={t('Configuration')}>
        <p class="empty">{t('No acceptor reports its configuration. The table below says which ones answer.')}</p>
      </Card>
    );
  const isOpen = params['history'] !== undefined;
  const tools = (
    <>
      {history.length > 1 && (
        <button type="button" aria-pressed={isOpen} onClick={() => set({ history: isOpen ? undefined : 'all' })}>
          {t('History')}
        </button>
      )}
      <ActButton right="operate" onClick={() => set({ act: 'quorum' })}>
        {t('Set the quorum system')}
      </ActButton>
    </>
  );
  return (
    <Card title={t('Configuration {number}', { number: current.number })} tools={tools}>
      <div class="stack">
        <ol class="members-history">
          {(isOpen ? history : [current]).map((each) => (
            <Past key={each.number} past={each} />
          ))}
        </ol>
        {progress !== undefined && <Progress progress={progress} />}
      </div>
    </Card>
  );
}

function Past({ past: { number, acceptors, quorum, change, by, atMs } }: { readonly past: PastConfiguration }): VNode {
  return (
    <li value={number}>
      {t('acceptors')} <b>{acceptors.join(', ')}</b> · <code>{quorum}</code>
      <p class="hint">
        {inUserLanguage(change)}
        {number > 1 && (
          <>
            {' '}
            · <bdi>{by || NONE}</bdi> · {dateText(atMs)}
          </>
        )}
      </p>
    </li>
  );
}

interface NoticeProps {
  readonly number: number;
  readonly cluster: Members;
  readonly onClose: () => void;
}

/**
 * A floating card that shows the progress of a change to the user who made it. It stays visible wherever the page is
 * scrolled.
 */
export function ChangeNotice({ number, cluster: { history, progress }, onClose }: NoticeProps): VNode {
  const isReported = progress !== undefined && (history[0]?.number ?? 0) >= number;
  const close = (
    <button type="button" onClick={onClose}>
      {t('Close')}
    </button>
  );
  return (
    <Card class="floating members-notice" title={t('Change to configuration {number}', { number })} tools={close}>
      <div class="stack" role="status">
        {isReported ? (
          <Progress progress={progress} />
        ) : (
          <State health="warn">{t('It is agreed. Asking the acceptors how far they are …')}</State>
        )}
      </div>
    </Card>
  );
}

function Progress({ progress: { stage, verdict, members } }: { readonly progress: ChangeProgress }): VNode {
  if (stage === 'unknown') return <AssessmentState assessment={verdict} />;
  const stages = [
    ['agreed', t('Agreed'), t('the successor is chosen')],
    ['closed', t('Closed'), t('the old one decides no more')],
    ['done', t('Done'), t('the votes are copied')],
  ] as const;
  const reached = stages.findIndex(([name]) => name === stage);
  return (
    <>
      <ol class="members-stages">
        {stages.map(([name, title, meaning], at) => (
          <li key={name} class={at <= reached ? 'good' : 'unknown'} aria-current={at === reached ? 'step' : undefined}>
            <b>
              <Shape health={at <= reached ? 'good' : 'unknown'} /> {title}
            </b>
            <p class="hint">{at <= reached ? meaning : t('not yet')}</p>
          </li>
        ))}
      </ol>
      <AssessmentState assessment={verdict} />
      {members.map(({ id, verdict: doing, copied, logs, trouble }) => (
        <p key={id} class="row">
          <MemberLink role="acceptor" id={id} />
          {logs > 0 && <Bar part={copied} of={logs} />}
          <AssessmentState assessment={doing} />
          <span class="hint">
            <Quote>{trouble}</Quote>
          </span>
        </p>
      ))}
    </>
  );
}

export function LeadersCard({ cluster: { leaders, logsMax } }: { readonly cluster: Members }): VNode {
  const more = leaders.total - leaders.shown.length;
  const { set } = useAddress();
  const title = t('Leaders');
  const tools = (
    <ActButton right="operate" onClick={() => set({ act: 'move' })}>
      {t('Move a leader')}
    </ActButton>
  );
  return (
    <Card title={title} tools={tools} {...(logsMax !== undefined && { hint: firstLogs(logsMax) })}>
      {leaders.total === 0 && logsMax === undefined ? (
        <p class="empty">{t('No log has a leader. A log gets one with its next proposal.')}</p>
      ) : (
        <Table label={title} heads={[t('Store or log'), t('Leader'), t('Actions')]}>
          {leaders.shown.map(({ log, store, leader, canMove }) => (
            <tr key={log} class="members-leader">
              <th scope="row">
                <LogLink log={log} store={store} />
              </th>
              <td>
                <MemberLink role="proposer" id={leader} />
              </td>
              <td>
                {canMove ? (
                  <ActButton
                    right="operate"
                    class="members-small"
                    label={t('Move the leader of {store}', { store: store ?? log })}
                    onClick={() => set({ act: 'move', log })}
                  >
                    {t('Move')}
                  </ActButton>
                ) : (
                  <span class="muted">{t('Synod’s own log')}</span>
                )}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {more > 0 && <p class="hint">{andMore(more) + t('. “Move a leader” takes any name.')}</p>}
    </Card>
  );
}
