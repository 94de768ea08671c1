/** One line of the timeline, for people. */
import { memberShort } from '../../../shared/client/trace.ts';
import type { Traced } from '../../../shared/client/trace.ts';
import { showLine, timeText } from '../../../shared/ops/text.ts';
import { describe, logText } from '../../../shared/ops/trace/words.ts';

/** `16:02:03.412  p1 ──▶ a*   prepare 4.p1` */
export function timelineLine(event: Traced, showLog: boolean): string {
  // Without the day: everything in a trace happens while it is followed.
  const at = timeText(event.wallMs, true).slice(-12);
  const log = showLog && event.log !== '' ? `  ${logText(event)}` : '';
  return showLine(`${at}  ${whoText(event).padEnd(10)} ${describe(event)}${log}`);
}

function whoText(event: Traced): string {
  const own = memberShort(event.member);
  if (event.kind === 'sent') return `${own} ──▶ ${memberShort(event.peer)}`;
  if (event.kind === 'received') return `${own} ◀── ${memberShort(event.peer)}`;
  return own;
}
