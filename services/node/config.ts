/** The settings of `synod node` itself. Each member's settings are in that member's directory. */
import { basename, resolve } from 'node:path';
import * as z from 'zod';
import { MEMORY_BYTES_MIN } from '#shared/host/settings.ts';
import type { RoleProgram } from '#shared/host/main.ts';
import { optional, setting, size, text } from '#shared/process/config/values.ts';

/** A member's directory, as `synodctl init` makes it. */
export interface MemberDirectory {
  readonly role: RoleProgram['role'];
  /** The directory's base name, such as `acceptor-1`. */
  readonly name: string;
  readonly path: string;
}

export const nodeSettings = z.object({
  members: setting<readonly MemberDirectory[]>(
    'DIR,…',
    {
      describe:
        'the directories that synodctl init made for the members to run, such as acceptor-1,proposer-1,learner-1; each member reads its settings from DIR/member.env, and DIR.env overrides them',
    },
    (given) => {
      const value: MemberDirectory[] = [];
      for (const part of given.split(',')) {
        const path = resolve(part.trim());
        const name = basename(path);
        const role = /^(acceptor|proposer|learner)-\d+$/.exec(name)?.[1] as MemberDirectory['role'] | undefined;
        if (role === undefined)
          return { must: 'must be directories with names such as acceptor-1,proposer-1,learner-1' };
        if (value.some((each) => each.role === role))
          return { must: `must name at most one ${role}, since those of one process would fail together` };
        value.push({ role, name, path });
      }
      return { value };
    },
  ),
  data: optional(
    text({
      describe:
        "the parent of the members' data directories, such as DIR/acceptor-1; a member's own data setting overrides it",
      form: 'DIR',
    }),
  ),
  memory: optional(
    size({
      describe:
        'the memory budget of the process (default: half of the heap or of the container); a member with its own memory setting gets that amount, and the others share the rest, with a double share for the learner',
      min: MEMORY_BYTES_MIN,
    }),
  ),
});

export type NodeConfig = z.output<typeof nodeSettings>;
