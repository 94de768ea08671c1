/** The Members view: the cluster's members, the failures that it survives, and the operator's actions. */
import type { VNode } from 'preact';
import type { Members } from '../../api/members.ts';
import { keyOf } from '../../api/overview.ts';
import { linkTo, useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Await } from '../parts/card.tsx';
import { AssessmentState, State } from '../parts/state.tsx';
import { useFeed } from '../requests.ts';
import { andMore } from '../units.ts';
import { Acts } from './acts.tsx';
import { ConfigurationCard, LeadersCard } from './configuration.tsx';
import { Detail } from './detail.tsx';
import { LossesCard, QuorumsCard } from './quorums.tsx';
import { Tables } from './tables.tsx';

export function MembersView(): VNode {
  const { member, at } = useAddress().params;
  return member === undefined ? <All /> : <Detail name={member} at={at} />;
}

function All(): VNode {
  const loaded = useFeed('members.all', {});
  return (
    <>
      <h1>{t('Members')}</h1>
      <Await loaded={loaded}>{(cluster) => <Cluster cluster={cluster} />}</Await>
    </>
  );
}

function Cluster({ cluster }: { readonly cluster: Members }): VNode {
  const { verdict, problems, remarks, quorums } = cluster;
  const more = problems.total - problems.shown.length;
  return (
    <>
      <div class={`members-verdict ${verdict.health}`}>
        <p role="status">
          <State health={verdict.health}>{inUserLanguage(verdict.title)}</State>
        </p>
        <p class="members-problems">
          {problems.total === 0 && verdict.health !== 'unknown' && t('No problems found.')}
          {problems.shown.map(({ key, health, member, title }) => (
            <State key={key} health={health}>
              <a href={member === undefined ? linkTo('overview') : linkTo('members', { member: keyOf(member) })}>
                {inUserLanguage(title)}
              </a>
            </State>
          ))}
          {more > 0 && <span>{andMore(more)}</span>}
        </p>
        {remarks.map((remark, at) => (
          <AssessmentState key={at} assessment={remark} />
        ))}
      </div>
      <div class="members-top">
        {quorums !== undefined && <QuorumsCard now={quorums} />}
        <div class="stack">
          {quorums !== undefined && <LossesCard losses={cluster.losses} verdict={quorums.verdict} />}
          <ConfigurationCard cluster={cluster} />
        </div>
      </div>
      <Tables cluster={cluster} />
      <LeadersCard cluster={cluster} />
      <Acts cluster={cluster} />
    </>
  );
}
