/** The detail page of one member. */
import { Fragment } from 'preact';
import type { ComponentChildren, VNode } from 'preact';
import type { MemberDetail } from '../../api/members.ts';
import { linkTo } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Await, Card } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { AssessmentState, State, roleName } from '../parts/state.tsx';
import { useFeed } from '../requests.ts';
import { count, duration, size } from '../units.ts';
import { Bar, Journal, MemberLink, Table, dateText, lagText, notesOf } from './parts.tsx';

export function Detail({ name, at }: { readonly name: string; readonly at: string | undefined }): VNode {
  const loaded = useFeed('members.one', { name, at });
  const { value } = loaded;
  return (
    <>
      <p>
        <a href={linkTo('members')}>{t('← All members')}</a>
      </p>
      <h1 class="members-title">{value ? `${roleName(value.role)} ${value.id}` : name}</h1>
      <Await loaded={loaded}>
        {(member) =>
          member === null ? <p class="empty">{t('The cluster has no such member.')}</p> : <Member member={member} />
        }
      </Await>
    </>
  );
}

function Member({ member }: { readonly member: MemberDetail }): VNode {
  const { state, problems, queues, links } = member;
  return (
    <>
      <div class={`members-verdict ${state.health}`}>
        <p role="status">
          <AssessmentState assessment={state} />
        </p>
        {problems.map(({ key, title, detail }) => (
          <p key={key}>
            <b>{inUserLanguage(title)}</b>
            <br />
            {inUserLanguage(detail)}
          </p>
        ))}
        {notesOf(member).map((note, at) => (
          <p key={at}>{note}</p>
        ))}
      </div>
      <div class="columns">
        <div class="stack">
          <Card title={t('Process and disk')}>
            <dl class="members-facts">
              {factsOf(member).map(([term, fact]) => (
                <Fragment key={term}>
                  <dt>{term}</dt>
                  <dd>{fact}</dd>
                </Fragment>
              ))}
            </dl>
          </Card>
          {queues.length > 0 && <Queues queues={queues} />}
        </div>
        {links.length > 0 && <Links links={links} />}
      </div>
    </>
  );
}

function factsOf(member: MemberDetail): (readonly [string, ComponentChildren])[] {
  const { address, version, uptimeMs, disk, logs, journal, syncMs, storeBytes, lag, leads, certificate } = member;
  const english = (words = ''): ComponentChildren => words && <Quote>{words}</Quote>;
  const facts: (readonly [string, ComponentChildren])[] = [
    [t('Address'), <code>{address}</code>],
    [t('Version'), version],
    [t('Up for'), uptimeMs === undefined ? undefined : duration(uptimeMs)],
    [t('Logs'), logs === undefined ? undefined : count(logs)],
    [t('Logs led'), leads === undefined ? undefined : count(leads)],
    [t('Disk'), disk && <code>{disk}</code>],
    [t('Journal'), journal && <Journal row={member} />],
    [t('Sync time'), syncMs === undefined ? undefined : duration(syncMs)],
    [t('Oldest segment kept by'), english(journal?.keptBecause)],
    [t('On disk'), storeBytes === undefined ? undefined : size(storeBytes)],
    [t('Lag'), lag && lagText(member)],
    [t('Waiting for'), english(lag?.waitsFor)],
    [t('Certificate of'), certificate && <code>{certificate.of}</code>],
    [t('Signed by'), certificate && <code>{certificate.issuer}</code>],
    [
      t('Valid until'),
      certificate && (
        <span class="row">
          {dateText(certificate.untilMs)} <AssessmentState assessment={certificate.verdict} />
        </span>
      ),
    ],
  ];
  return facts.filter(([, fact]) => fact !== undefined && fact !== '');
}

function Links({ links }: Pick<MemberDetail, 'links'>): VNode {
  const title = t('Connections');
  return (
    <Card title={title}>
      <Table label={title} heads={[t('To'), t('State'), t('Address')]}>
        {links.map(({ role, id, address, isConnected }, at) => (
          <tr key={at}>
            <th scope="row">
              <MemberLink role={role} id={id} />
            </th>
            <td>
              <State health={isConnected ? 'good' : 'warn'}>{isConnected ? t('connected') : t('not connected')}</State>
            </td>
            <td>
              <code>{address}</code>
            </td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}

function Queues({ queues }: Pick<MemberDetail, 'queues'>): VNode {
  const title = t('Queues');
  return (
    <Card title={title} hint={t('Each has a limit. What does not fit is refused.')}>
      <Table label={title} heads={[t('Queue'), t('Length and limit'), t('Refused')]}>
        {queues.map(({ name, length, limit, refused }, at) => (
          <tr key={at}>
            <th scope="row">
              <code>{name}</code>
            </th>
            <td>
              <span class="members-filled">
                <Bar part={length} of={limit} />
                {`${count(length)} / ${count(limit)}`}
              </span>
            </td>
            <td>{count(refused)}</td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}
