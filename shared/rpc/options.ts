/** The options of all grpc-js channels, each with the reason why it differs from the default. */
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import type { ChannelOptions } from '@grpc/grpc-js';
import { LIMITS } from '#shared/base/limits.ts';
import { USUAL_TUNING } from './tuning.ts';
import type { ChannelTuning } from './tuning.ts';

// Silence the logging of grpc-js to stderr, because the same information reaches us as errors. Set GRPC_VERBOSITY to
// turn it back on.
if (process.env['GRPC_VERBOSITY'] === undefined) setLogVerbosity(logVerbosity.NONE);

export interface ClientTuning extends ChannelTuning {
  /**
   * How often keepalive pings are sent. `rare` stays within etcd's default limits: at most one ping in 5 s, and none
   * without a call. Default `frequent`.
   */
  readonly pings?: 'frequent' | 'rare';
}

/**
 * Returns the options of a client channel. With them it recovers from a failure in about a second; with the defaults it
 * takes minutes.
 */
export function channelOptions(tuning: ClientTuning): ChannelOptions {
  return {
    // Detect a frozen or partitioned peer within one second plus `silenceMsMax`, even on an idle connection.
    'grpc.keepalive_time_ms': tuning.pings === 'rare' ? 6_000 : 1_000,
    'grpc.keepalive_timeout_ms': tuning.silenceMsMax ?? USUAL_TUNING.silenceMsMax,
    'grpc.keepalive_permit_without_calls': tuning.pings === 'rare' ? 0 : 1,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 1_000,
    // Ignore `http_proxy` and the like, which are meant for web traffic and not for the cluster.
    'grpc.enable_http_proxy': 0,
    // R12: never retry in the transport. Only the protocol can decide whether a request may be sent twice.
    'grpc.enable_retries': 0,
    // Even with retries off, grpc-js would buffer 1 MiB per stream and send one message per tick, which hides
    // backpressure from the writer.
    'grpc.per_rpc_retry_buffer_size': 0,
    'grpc.max_receive_message_length': LIMITS.messageBytesMax,
    'grpc.max_send_message_length': LIMITS.messageBytesMax,
    'grpc.enable_channelz': 0,
    'grpc-node.flow_control_window': tuning.receiveWindowBytes ?? USUAL_TUNING.receiveWindowBytes,
    // Do not share TCP connections between channels. A channel would inherit the others' failures and backoff, and
    // could not replace its connection.
    'grpc.use_local_subchannel_pool': 1,
  };
}
