/** The options of every channel of grpc-js, in one place; each differs from its default for a reason that is written here. */
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import type { ChannelOptions } from '@grpc/grpc-js';
import { LIMITS } from '../base/limits.ts';
import { USUAL_TUNING } from './tuning.ts';
import type { ChannelTuning } from './tuning.ts';

// grpc-js writes to standard error on its own; what it has to say reaches us as errors. GRPC_VERBOSITY brings its lines back.
if (process.env['GRPC_VERBOSITY'] === undefined) setLogVerbosity(logVerbosity.NONE);

export interface ClientTuning extends ChannelTuning {
  /** `rare`: within what etcd allows by default, which is a ping in 5 s, and none without a call. Default `frequent`. */
  readonly pings?: 'frequent' | 'rare';
}

/** Options of a client channel. The defaults of grpc-js heal in minutes; these heal in about a second. */
export function channelOptions(tuning: ClientTuning): ChannelOptions {
  return {
    // A peer that is stopped or cut off is noticed within a second and `silenceMsMax`, on idle connections too.
    'grpc.keepalive_time_ms': tuning.pings === 'rare' ? 6_000 : 1_000,
    'grpc.keepalive_timeout_ms': tuning.silenceMsMax ?? USUAL_TUNING.silenceMsMax,
    'grpc.keepalive_permit_without_calls': tuning.pings === 'rare' ? 0 : 1,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 1_000,
    // A proxy named in the environment is for the web, not for the cluster.
    'grpc.enable_http_proxy': 0,
    // Whether a request may be sent twice is the business of the protocol (R12), not of the transport.
    'grpc.enable_retries': 0,
    // Even so, grpc-js would take 1 MiB of a stream at once, and send one message of it in each tick. A writer must see that it waits.
    'grpc.per_rpc_retry_buffer_size': 0,
    'grpc.max_receive_message_length': LIMITS.messageBytesMax,
    'grpc.max_send_message_length': LIMITS.messageBytesMax,
    'grpc.enable_channelz': 0,
    'grpc-node.flow_control_window': tuning.receiveWindowBytes ?? USUAL_TUNING.receiveWindowBytes,
    // A channel that shares its TCP connection inherits the others' failures and back-off, and cannot replace it.
    'grpc.use_local_subchannel_pool': 1,
  };
}
