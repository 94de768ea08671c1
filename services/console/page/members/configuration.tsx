/** The configuration with its history and its last change, and who leads. */
import type { VNode } from 'preact';
import type { ChangeProgress, Members, PastConfiguration } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { said, t } from '../language.ts';
import { LogLink } from '../overview/log-link.tsx';
import { ActButton } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { Says, Shape, State } from '../parts/state.tsx';
import { andMore } from '../units.ts';
import { Bar, MemberLink, NONE, Table, dateText, firstLogs } from './parts.tsx';

export function ConfigurationCard({ cluster: { history, progress } }: { readonly cluster: Members }): VNode {
  const { params, set } = useAddress();
  const [current] = history;
  if (current === undefined)
    return (
      <Card title={t('Configuration', '配置')}>
        <p class="empty">
          {t(
            'No acceptor reports its configuration. The table below says which ones answer.',
            '没有接受者给出它的配置。下表列出了哪些接受者有应答。',
          )}
        </p>
      </Card>
    );
  const isOpen = params['history'] !== undefined;
  const tools = (
    <>
      {history.length > 1 && (
        <button type="button" aria-pressed={isOpen} onClick={() => set({ history: isOpen ? undefined : 'all' })}>
          {t('History', '历史')}
        </button>
      )}
      <ActButton right="operate" onClick={() => set({ act: 'quorum' })}>
        {t('Set the quorum system', '设置法定人数系统')}
      </ActButton>
    </>
  );
  return (
    <Card title={t(`Configuration ${current.number}`, `配置 ${current.number}`)} tools={tools}>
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
      {t('acceptors', '接受者')} <b>{acceptors.join(', ')}</b> · <code>{quorum}</code>
      <p class="hint">
        {said(change)}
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

/** How a change goes on, for whoever made it. It stays in the window, wherever the button for the change was. */
export function ChangeNotice({ number, cluster: { history, progress }, onClose }: NoticeProps): VNode {
  const isReported = progress !== undefined && (history[0]?.number ?? 0) >= number;
  const close = (
    <button type="button" onClick={onClose}>
      {t('Close', '关闭')}
    </button>
  );
  return (
    <Card
      class="floating members-notice"
      title={t(`Change to configuration ${number}`, `变更到配置 ${number}`)}
      tools={close}
    >
      <div class="stack" role="status">
        {isReported ? (
          <Progress progress={progress} />
        ) : (
          <State health="warn">
            {t('It is agreed. Asking the acceptors how far they are …', '已达成一致。正在询问各接受者的进度……')}
          </State>
        )}
      </div>
    </Card>
  );
}

function Progress({ progress: { stage, verdict, members } }: { readonly progress: ChangeProgress }): VNode {
  if (stage === 'unknown') return <Says told={verdict} />;
  const stages = [
    ['agreed', t('Agreed', '已达成一致'), t('the successor is chosen', '后继配置已选定')],
    ['closed', t('Closed', '已关闭'), t('the old one decides no more', '旧配置不再作决定')],
    ['done', t('Done', '已完成'), t('the votes are copied', '投票已复制')],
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
            <p class="hint">{at <= reached ? meaning : t('not yet', '尚未')}</p>
          </li>
        ))}
      </ol>
      <Says told={verdict} />
      {members.map(({ id, verdict: doing, copied, logs, trouble }) => (
        <p key={id} class="row">
          <MemberLink role="acceptor" id={id} />
          {logs > 0 && <Bar part={copied} of={logs} />}
          <Says told={doing} />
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
  const title = t('Leaders', '领导者');
  const tools = (
    <ActButton right="operate" onClick={() => set({ act: 'move' })}>
      {t('Move a leader', '迁移领导者')}
    </ActButton>
  );
  return (
    <Card title={title} tools={tools} {...(logsMax !== undefined && { hint: firstLogs(logsMax) })}>
      {leaders.total === 0 && logsMax === undefined ? (
        <p class="empty">
          {t(
            'No log has a leader. A log gets one with its next proposal.',
            '没有日志有领导者。日志会随下一个提案得到领导者。',
          )}
        </p>
      ) : (
        <Table label={title} heads={[t('Store or log', '存储或日志'), t('Leader', '领导者'), t('Actions', '操作')]}>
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
                    label={t(`Move the leader of ${store ?? log}`, `迁移 ${store ?? log} 的领导者`)}
                    onClick={() => set({ act: 'move', log })}
                  >
                    {t('Move', '迁移')}
                  </ActButton>
                ) : (
                  <span class="muted">{t('Synod’s own log', 'Synod 自己的日志')}</span>
                )}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {more > 0 && (
        <p class="hint">{andMore(more) + t('. “Move a leader” takes any name.', '。“迁移领导者”可以输入任意名称。')}</p>
      )}
    </Card>
  );
}
