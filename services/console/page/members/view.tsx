import type { VNode } from 'preact';

export function MembersView(): VNode {
  return <h1>Members</h1>;
}
