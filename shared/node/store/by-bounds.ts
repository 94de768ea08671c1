/** A set whose items are found by the keys within their bounds, without a look at the others. It is an interval tree, balanced as in AVL. */
import { compareBytes } from '../../base/batch.ts';
import { partitionPoint } from '../../base/search.ts';
import type { Bounds } from '../../store/reading.ts';

/** Undefined: above all keys. */
type End = Bounds['below'];
type Side = 'left' | 'right';

/** The items with equal bounds. */
interface Node<T> extends Bounds {
  readonly items: Set<T>;
  left: Tree<T>;
  right: Tree<T>;
  height: number;
  /** The greatest end in this tree. */
  reach: End;
}
type Tree<T> = Node<T> | undefined;

export class ByBounds<T> {
  readonly #boundsOf: (item: T) => Bounds;
  /** With the number of their arrival. */
  readonly #items = new Map<T, number>();
  #arrivals = 0;
  #root: Tree<T>;

  constructor(boundsOf: (item: T) => Bounds) {
    this.#boundsOf = boundsOf;
  }

  get size(): number {
    return this.#items.size;
  }

  has(item: T): boolean {
    return this.#items.has(item);
  }

  /** In the order of their arrival. */
  all(): T[] {
    return [...this.#items.keys()];
  }

  /** Those whose bounds contain one of the keys, in the order of their arrival. */
  containing(keys: readonly Uint8Array[]): T[] {
    const sorted = [...keys].sort(compareBytes);
    const found: { item: T; arrival: number }[] = [];
    const reaches = (end: End, at: number): boolean => at < sorted.length && compareEnds(sorted[at], end) < 0;
    // No item of this tree contains a key before position `first`.
    const visit = (node: Tree<T>, first: number): void => {
      if (node === undefined || !reaches(node.reach, first)) return;
      visit(node.left, first);
      const at = partitionPoint(sorted, (key) => compareBytes(key, node.from) < 0, first);
      if (reaches(node.below, at))
        for (const item of node.items) found.push({ item, arrival: this.#items.get(item) ?? 0 });
      visit(node.right, at);
    };
    visit(this.#root, 0);
    return found.sort((a, b) => a.arrival - b.arrival).map(({ item }) => item);
  }

  add(item: T): void {
    if (this.#items.has(item)) return;
    this.#items.set(item, this.#arrivals++);
    this.#change(item, (items) => items.add(item));
  }

  delete(item: T): void {
    if (this.#items.delete(item)) this.#change(item, (items) => items.delete(item));
  }

  clear(): void {
    this.#items.clear();
    this.#root = undefined;
  }

  #change(item: T, change: (items: Set<T>) => void): void {
    const { from, below } = this.#boundsOf(item);
    const changed = (tree: Tree<T>): Tree<T> => {
      const node = tree ?? {
        from,
        below,
        items: new Set(),
        left: undefined,
        right: undefined,
        height: 1,
        reach: below,
      };
      const order = compareBytes(from, node.from) || compareEnds(below, node.below);
      if (order === 0) change(node.items);
      else if (order < 0) node.left = changed(node.left);
      else node.right = changed(node.right);
      return node.items.size === 0 ? withoutRoot(node) : balanced(node);
    };
    this.#root = changed(this.#root);
  }
}

function compareEnds(a: End, b: End): number {
  return a === undefined || b === undefined ? Number(a === undefined) - Number(b === undefined) : compareBytes(a, b);
}

function heightOf<T>(tree: Tree<T>): number {
  return tree?.height ?? 0;
}

function measured<T>(node: Node<T>): Node<T> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  node.reach = node.below;
  if (left !== undefined && compareEnds(left.reach, node.reach) > 0) node.reach = left.reach;
  if (right !== undefined && compareEnds(right.reach, node.reach) > 0) node.reach = right.reach;
  return node;
}

/** The child on one side takes the place of its parent. */
function lifted<T>(node: Node<T>, side: Side, other: Side): Node<T> {
  const child = node[side];
  if (child === undefined) return node;
  node[side] = child[other];
  child[other] = measured(node);
  return measured(child);
}

function balanced<T>(node: Node<T>): Node<T> {
  const lean = heightOf(node.left) - heightOf(node.right);
  if (Math.abs(lean) < 2) return measured(node);
  const [high, low]: [Side, Side] = lean > 0 ? ['left', 'right'] : ['right', 'left'];
  const child = node[high];
  if (child !== undefined && heightOf(child[low]) > heightOf(child[high])) node[high] = lifted(child, low, high);
  return lifted(node, high, low);
}

function withoutRoot<T>({ left, right }: Node<T>): Tree<T> {
  if (right === undefined) return left;
  let first = right;
  while (first.left !== undefined) first = first.left;
  first.right = withoutFirst(right);
  first.left = left;
  return balanced(first);
}

function withoutFirst<T>(node: Node<T>): Tree<T> {
  if (node.left === undefined) return node.right;
  node.left = withoutFirst(node.left);
  return balanced(node);
}
