/** The view "members": who the cluster is, what it survives, and how an operator changes it. */
import type { VNode } from 'preact';
import type { Members } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { t } from '../language.ts';
import { Await } from '../parts/card.tsx';
import { useFeed } from '../requests.ts';
import { Acts } from './acts.tsx';
import { ConfigurationCard, LeadersCard } from './configuration.tsx';
import { Detail } from './detail.tsx';
import { MemberLink, Says } from './parts.tsx';
import { LossesCard, QuorumsCard } from './quorums.tsx';
import { Tables } from './tables.tsx';

export function MembersView(): VNode {
  const { member } = useAddress().params;
  return member === undefined ? <All /> : <Detail name={member} />;
}

function All(): VNode {
  const loaded = useFeed('members', {});
  return (
    <>
      <h1>{t('Members', '成员')}</h1>
      <Await loaded={loaded}>{(cluster) => <Cluster cluster={cluster} />}</Await>
    </>
  );
}

function Cluster({ cluster }: { readonly cluster: Members }): VNode {
  const { verdict, remarks, quorums } = cluster;
  const troubled = cluster.members.filter(({ state }) => state.health === 'bad' || state.health === 'warn');
  return (
    <>
      <div class={`members-verdict ${verdict.health}`} role="status">
        <Says verdict={verdict} />
        <p class="members-troubled">
          {troubled.length === 0 && t('No member reports trouble.', '没有成员报告问题。')}
          {troubled.map(({ role, id, address, state }) => (
            <span key={`${role} ${id} ${address}`} class="row">
              <MemberLink role={role} id={id} /> <Says verdict={state} />
            </span>
          ))}
        </p>
        {remarks.map((remark, at) => (
          <Says key={at} verdict={remark} />
        ))}
      </div>
      <div class="members-top">
        {quorums !== undefined && <QuorumsCard now={quorums} />}
        <div class="stack">
          {quorums !== undefined && <LossesCard losses={cluster.losses} />}
          <ConfigurationCard cluster={cluster} />
        </div>
      </div>
      <Tables cluster={cluster} />
      <LeadersCard cluster={cluster} />
      <Acts cluster={cluster} />
    </>
  );
}
