/** The diagram of members, grouped by role in the order in which a value passes through them, with the quorum bar. */
import type { ComponentChildren, VNode } from 'preact';
import { keyOf } from '../../api/overview.ts';
import type { MemberState, Overview, Quorum } from '../../api/overview.ts';
import type { Role } from '../../api/protocol.ts';
import { linkTo } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { MemberName, State } from '../parts/state.tsx';
import { useSession } from '../session.ts';

interface PictureProps {
  readonly overview: Pick<Overview, 'members' | 'quorum'>;
  /** Renders controls at the bottom of a member's tile. */
  readonly tools?: ((member: MemberState) => ComponentChildren) | undefined;
}

export function MembersPicture({ overview: { members, quorum }, tools }: PictureProps): VNode {
  const roles: readonly (readonly [Role, string, string])[] = [
    ['proposer', t('Proposers'), t('lead logs')],
    ['acceptor', t('Acceptors'), t('vote')],
    ['learner', t('Learners'), t('apply')],
  ];
  return (
    <div class="ov-picture">
      {roles.map(([role, title, work]) => (
        <div key={role} class={`ov-role ${role}`}>
          <h3>
            {title} <span>{work}</span>
          </h3>
          <ul>
            {members
              .filter((member) => member.role === role)
              .map((member) => (
                <Tile key={member.id} member={member} tools={tools} />
              ))}
          </ul>
          {role === 'acceptor' && <Votes quorum={quorum} />}
        </div>
      ))}
    </div>
  );
}

function Tile({ member, tools }: { readonly member: MemberState; readonly tools: PictureProps['tools'] }): VNode {
  const name = <MemberName role={member.role} id={member.id} />;
  const isLive = useSession().source === 'cluster';
  return (
    <li class={`ov-tile ${member.health}`} data-member={keyOf(member)}>
      {isLive ? <a href={linkTo('members', { member: keyOf(member) })}>{name}</a> : name}
      <State health={member.health}>{inUserLanguage(member.word)}</State>
      <span class="ov-fact" title={inUserLanguage(member.fact)}>
        {inUserLanguage(member.fact)}
      </span>
      {tools !== undefined && <div class="row">{tools(member)}</div>}
    </li>
  );
}

/**
 * The quorum bar: one segment per acceptor, filled from the left for each that can vote. A mark shows how many are
 * needed.
 */
function Votes({ quorum: { health, acceptors, voting, needed, words } }: { readonly quorum: Quorum }): VNode {
  return (
    <div class={`ov-quorum ${health}`}>
      <div class="ov-seats" aria-hidden="true">
        {Array.from({ length: acceptors }, (_, at) => (
          <span key={at} class={at < voting ? 'ov-taken' : ''}>
            {at + 1 === needed && <b>{t('quorum: {needed}', { needed })}</b>}
          </span>
        ))}
      </div>
      <State health={health}>{inUserLanguage(words)}</State>
    </div>
  );
}
