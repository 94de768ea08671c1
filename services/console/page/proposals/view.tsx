import type { VNode } from 'preact';

export function ProposalsView(): VNode {
  return <h1>Proposals</h1>;
}
