/** The B+ tree of the package `sorted-btree`. It is a CommonJS module, so its class arrives wrapped in a default export. */
import sortedBtree from 'sorted-btree';

export const BTree = sortedBtree.default;
export type BTree<Key, Value> = InstanceType<typeof BTree<Key, Value>>;
