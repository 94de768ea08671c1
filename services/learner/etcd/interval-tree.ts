/**
 * An interval tree, balanced like an AVL tree. It finds the items (watches) whose key ranges contain a given key,
 * without scanning the others.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { textOfBytes } from '#shared/base/bytes.ts';
import { partitionPoint } from '#shared/base/search.ts';
import type { Bounds } from '#shared/kv/bounds.ts';

type Side = 'left' | 'right';

/**
 * A key range with its bounds also as strings, which compare much faster than bytes. Removing 100,000 items with long,
 * similar bounds would otherwise block for many seconds.
 */
interface Span extends Bounds {
  readonly fromText: string;
  readonly belowText: string;
}

/**
 * The upper bound of an open-ended range. It sorts above any string made of bytes, whose characters are at most 0xff.
 */
const ABOVE_ALL = '\u0100';

/** A tree node, which holds all items that have the same bounds. */
interface Node<T> {
  readonly span: Span;
  /** Maps each item to its insertion number. */
  readonly items: Map<T, number>;
  left: Tree<T>;
  right: Tree<T>;
  height: number;
  /** The span with the greatest upper bound in this subtree. */
  reach: Span;
}
type Tree<T> = Node<T> | undefined;

export class IntervalTree<T> {
  readonly #boundsOf: (item: T) => Bounds;
  readonly #items = new Map<T, Node<T>>();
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

  /** Returns all items in insertion order. */
  all(): T[] {
    return [...this.#items.keys()];
  }

  /** Returns the items whose bounds contain at least one of the keys, in insertion order. */
  containing(keys: readonly Uint8Array[]): T[] {
    const sorted = [...keys].sort(compareBytes);
    const found: { item: T; arrival: number }[] = [];
    const reaches = ({ below }: Bounds, at: number): boolean => {
      const key = sorted[at];
      return key !== undefined && (below === undefined || compareBytes(key, below) < 0);
    };
    // Visits a subtree. Only the keys from `sorted[first]` on can be within its items' bounds.
    const visit = (node: Tree<T>, first: number): void => {
      if (node === undefined || !reaches(node.reach, first)) return;
      visit(node.left, first);
      const at = partitionPoint(sorted, (key) => compareBytes(key, node.span.from) < 0, first);
      if (reaches(node.span, at)) for (const [item, arrival] of node.items) found.push({ item, arrival });
      visit(node.right, at);
    };
    visit(this.#root, 0);
    return found.sort((a, b) => a.arrival - b.arrival).map(({ item }) => item);
  }

  add(item: T): void {
    if (this.#items.has(item)) return;
    this.#change(spanOf(this.#boundsOf(item)), (node) => {
      node.items.set(item, this.#arrivals++);
      this.#items.set(item, node);
    });
  }

  delete(item: T): void {
    const node = this.#items.get(item);
    this.#items.delete(item);
    if (node !== undefined) this.#change(node.span, ({ items }) => items.delete(item));
  }

  clear(): void {
    this.#items.clear();
    this.#root = undefined;
  }

  #change(span: Span, change: (node: Node<T>) => void): void {
    const changed = (tree: Tree<T>): Tree<T> => {
      const node = tree ?? { span, items: new Map(), left: undefined, right: undefined, height: 1, reach: span };
      const order =
        compareTexts(span.fromText, node.span.fromText) || compareTexts(span.belowText, node.span.belowText);
      if (order === 0) change(node);
      else if (order < 0) node.left = changed(node.left);
      else node.right = changed(node.right);
      return node.items.size === 0 ? withoutRoot(node) : balanced(node);
    };
    this.#root = changed(this.#root);
  }
}

function spanOf({ from, below }: Bounds): Span {
  return { from, below, fromText: textOfBytes(from), belowText: below === undefined ? ABOVE_ALL : textOfBytes(below) };
}

function compareTexts(a: string, b: string): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

function heightOf<T>(tree: Tree<T>): number {
  return tree?.height ?? 0;
}

function measured<T>(node: Node<T>): Node<T> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  node.reach = node.span;
  if (left !== undefined && left.reach.belowText > node.reach.belowText) node.reach = left.reach;
  if (right !== undefined && right.reach.belowText > node.reach.belowText) node.reach = right.reach;
  return node;
}

/** A tree rotation: the child on `side` takes the place of `node`. */
function rotate<T>(node: Node<T>, side: Side, other: Side): Node<T> {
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
  if (child !== undefined && heightOf(child[low]) > heightOf(child[high])) node[high] = rotate(child, low, high);
  return rotate(node, high, low);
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
