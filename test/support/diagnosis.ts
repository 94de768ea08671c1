import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import { POLICIES } from '#shared/ops/diagnosis/findings.ts';
import type { Member } from '#shared/ops/member.ts';

/**
 * Returns the codes behind the first line of `synodctl status`: the verdict, then each finding shown with it, such as
 * `unreachable a3`.
 */
export function codesOf(members: readonly Member[]): string[] {
  const { verdict, findings } = diagnose({ members });
  const named = findings
    .filter(({ reason }) => POLICIES[reason.code].isInSummary)
    .map(({ reason, member }) =>
      member === undefined ? reason.code : `${reason.code} ${member.role.charAt(0)}${member.id}`,
    );
  return [verdict.reason.code, ...named];
}
