/** The panels that every role's dashboard has: readiness, resource usage, and event loop delays. */
import { MEMBER, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import { BAD_ABOVE_ZERO, BAD_BELOW_ONE, BLUE, PLAIN, YES_OR_NO, badFrom, lines, stat } from './panels.ts';

type Role = 'acceptor' | 'proposer' | 'learner';

/** Returns the panels at the top of a role's dashboard: readiness, start time, and active injected faults. */
export function basics(role: Role): ReturnType<typeof stat>[] {
  return [
    stat({
      title: 'Ready',
      help: 'Whether it reports that it can do its work. /readyz says what is missing.',
      queries: [[`synod_${role}_ready{${MEMBER}}`, '{{id}}']],
      steps: BAD_BELOW_ONE,
      words: YES_OR_NO,
    }),
    stat({
      title: 'Started',
      help: 'The time since each process started. If a start was unexpected, its log output says why.',
      queries: [[`process_start_time_seconds{${MEMBER},role="${role}"} * 1000`, '{{id}}']],
      unit: 'dateTimeFromNow',
      steps: PLAIN,
    }),
    stat({
      title: 'Injected faults',
      help: 'Active faults (synodctl fault). There must be none if others depend on the cluster.',
      queries: [[`synod_${role}_faults_active{${MEMBER}}`, '{{id}}']],
      steps: BAD_ABOVE_ZERO,
    }),
  ];
}

export function processRow(role: Role): Row {
  return {
    title: 'Process',
    panels: [
      lines({
        title: 'Event loop',
        help: 'The longest delay of a timer since the last scrape. A blocked process answers nobody.',
        queries: [[`synod_${role}_event_loop_lag_seconds{${MEMBER}}`, '{{id}}']],
        unit: 's',
        steps: badFrom(0.5),
      }),
      lines({
        title: 'Processor',
        help: 'Seconds of processor time per second. A role uses one thread, so it can use about 1.',
        queries: [[`rate(process_cpu_seconds_total{${MEMBER},role="${role}"}[$__rate_interval])`, '{{id}}']],
        unit: 'percentunit',
      }),
      lines({
        title: 'Memory',
        help: 'Memory of the process. It depends on queues and caches, which are bounded, so it must not grow indefinitely.',
        queries: [[`process_resident_memory_bytes{${MEMBER},role="${role}"}`, '{{id}}']],
        unit: 'bytes',
      }),
      lines({
        title: 'Memory budget',
        help: 'How much of each share of the setting memory is in use. While requests or answers is full, callers wait or are refused.',
        queries: [
          [
            `synod_${role}_memory_used_bytes{${MEMBER}} / synod_${role}_memory_max_bytes{${MEMBER}}`,
            '{{id}} {{share}}',
          ],
        ],
        unit: 'percentunit',
      }),
      lines({
        title: 'Connections',
        help: 'Open gRPC connections (connections.max), and the size of requests that wait to be admitted (memory).',
        queries: [
          [`synod_${role}_grpc_connections{${MEMBER}}`, '{{id}}'],
          [`synod_${role}_grpc_unfinished_request_bytes{${MEMBER}}`, '{{id}} bytes waiting'],
        ],
        unit: 'short',
      }),
      lines({
        title: 'Refused callers',
        help: 'Connections and calls per second that were refused. The legend names the limit that was reached, or tls if certificates are wrong; the log names the callers.',
        queries: [[rate(`synod_${role}_grpc_refused_total`, 'limit'), '{{limit}}']],
      }),
      stat({
        title: 'Certificate expires',
        help: 'When the certificate of each process expires. Alerts fire 14 days and one day before. New files are used without a restart.',
        queries: [[`synod_${role}_certificate_expiry_timestamp_seconds{${MEMBER}} * 1000`, '{{id}}']],
        unit: 'dateTimeFromNow',
        steps: PLAIN,
        words: { 0: ['no TLS', BLUE] },
        width: 8,
        height: 8,
      }),
      lines({
        title: 'Traces',
        help: 'The followers of this role’s trace (synodctl trace), and events that were dropped because there were too many.',
        queries: [
          [`synod_${role}_trace_followers{${MEMBER}}`, '{{id}} followers'],
          [`synod_${role}_trace_dropped{${MEMBER}}`, '{{id}} dropped'],
        ],
        unit: 'short',
        width: 8,
      }),
      lines({
        title: 'Messages affected by faults',
        help: 'Messages per second that were dropped or delayed by injected faults (synodctl fault).',
        queries: [
          [`rate(synod_${role}_faults_messages_dropped_total{${MEMBER}}[$__rate_interval])`, '{{id}} lost'],
          [`rate(synod_${role}_faults_messages_delayed_total{${MEMBER}}[$__rate_interval])`, '{{id}} held'],
        ],
        width: 8,
      }),
    ],
  };
}
