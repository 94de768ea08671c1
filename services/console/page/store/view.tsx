import type { VNode } from 'preact';

export function StoreView(): VNode {
  return <h1>Store</h1>;
}
