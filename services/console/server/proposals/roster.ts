/** Which members the console follows, and how far their clocks are ahead. */
import { memberShort } from '../../../../shared/client/trace.ts';
import type { TraceMember } from '../../../../shared/client/trace.ts';
import type { Place } from '../../../../shared/ops/endpoints.ts';
import { sentence } from '../../../../shared/ops/language.ts';
import { DEFAULT_TIMING } from '../../../../shared/base/timing.ts';
import type { Joiner } from './joiner.ts';
import { memberNameOf } from './words.ts';

/** A clock's lead is forgotten after one to two of these. */
const WINDOW_MS = DEFAULT_TIMING.callMs;

/** Keeps the members of a joiner, and tells it who is lost or back. It goes by address: the id is a guess until a member has answered. */
export class Roster {
  readonly #joiner: Joiner;
  readonly #members = new Map<string, TraceMember & { readonly isFollowed: boolean }>();
  /** By short name, because a member may come back at another address. */
  readonly #lost = new Set<string>();
  /** By address: what was told of those that have never answered. */
  readonly #unmet = new Map<string, string>();

  constructor(joiner: Joiner) {
    this.#joiner = joiner;
    this.#list();
  }

  get counts(): { readonly all: number; readonly followed: number } {
    const members = [...this.#members.values()];
    return { all: members.length, followed: members.filter(({ isFollowed }) => isFollowed).length };
  }

  followed(address: string, member: TraceMember): void {
    const before = this.#members.get(address);
    const wasLost = this.#lost.delete(memberShort(member)) || before !== undefined;
    if (before !== undefined) this.#lost.delete(memberShort(before));
    this.#unmet.delete(address);
    this.#joiner.follows(member, true);
    this.#members.set(address, { ...member, isFollowed: true });
    this.#list();
    const who = memberNameOf(member);
    const told = sentence(`${who.en} is back`, `${who.zh}已恢复连接`);
    if (wasLost) this.#joiner.tell({ log: '', health: 'good', told, atMs: Date.now() });
  }

  lost(place: Place, why: string): void {
    const before = this.#members.get(place.address);
    if (before?.isFollowed === false) return;
    const { role, id } = before ?? place;
    if (before !== undefined) this.#joiner.follows(before, false);
    this.#lost.add(memberShort({ role, id }));
    this.#members.set(place.address, { role, id, isFollowed: false });
    this.#list();
    const who = memberNameOf({ role, id });
    const told = sentence(`the console cannot follow ${who.en}: ${why}`, `控制台无法跟踪${who.zh}：${why}`);
    if (before === undefined) this.#unmet.set(place.address, told.en);
    this.#joiner.tell({ log: '', health: 'bad', told, atMs: Date.now() });
  }

  /** Forgets lost members that have left the cluster. One that never answered may have been a stray open port, so its notice goes too. */
  keepOnly(places: readonly Place[]): void {
    const { notices } = this.#joiner;
    for (const [address, member] of this.#members) {
      if (member.isFollowed || places.some((place) => place.address === address)) continue;
      const at = notices.findLastIndex(({ told }) => told.en === this.#unmet.get(address));
      if (at >= 0) notices.splice(at, 1);
      if (this.#unmet.delete(address)) this.#lost.delete(memberShort(member));
      this.#members.delete(address);
    }
    this.#list();
  }

  #list(): void {
    const { members } = this.#joiner;
    members.clear();
    for (const member of this.#members.values())
      if (member.isFollowed || !members.has(memberShort(member))) members.set(memberShort(member), member);
  }
}

/**
 * For the events of one member: takes how many milliseconds after its arrival an event claims to have happened, and the monotonic time.
 * Returns the maximum over the last few seconds, and at least 0. Older figures do not count, because either clock may have been set since.
 */
export function clockLead(): (aheadMs: number, nowMs: number) => number {
  let [last, before, most] = [-Infinity, 0, 0];
  return (aheadMs, nowMs) => {
    const window = Math.floor(nowMs / WINDOW_MS);
    if (window !== last) [before, most] = [window === last + 1 ? most : 0, 0];
    last = window;
    most = Math.max(most, aheadMs);
    return Math.max(before, most);
  };
}
