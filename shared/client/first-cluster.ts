/**
 * Pins a client to the first cluster that answers. Its addresses may later lead to another cluster, for example after a
 * restore, whose logs hold different values.
 */
import { InterceptingCall, Metadata, status } from '@grpc/grpc-js';
import type { InterceptingListener, Interceptor, StatusObject } from '@grpc/grpc-js';
import { shortened } from '#shared/base/errors.ts';
import type { Reason } from '#shared/base/reasons.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { CLUSTER_HEADER, OUTCOME_TRAILER, REASON_TRAILER } from '#shared/wire/status.ts';
import type { MemberConnectOptions } from './routes.ts';

/**
 * Returns a request header whose cluster id is filled in once a connection with the returned `connectOptions` has
 * received a message from a cluster, or has had a subscription there. From then on, members of other clusters refuse
 * the client's requests. A call that started earlier carries no cluster id, so the interceptor checks its response
 * instead.
 */
export function withFirstCluster(given: Header): { header: Header; connectOptions: MemberConnectOptions } {
  const header = { ...given };
  if (given.cluster !== '') return { header, connectOptions: {} };
  const check: Interceptor = (options, nextCall) => {
    const call = nextCall(options);
    if (header.cluster !== '') return new InterceptingCall(call);
    const cancel = (): void => {
      call.cancelWithStatus(status.CANCELLED, 'another cluster answers');
    };
    return new InterceptingCall(call, {
      start: (headers, listener, next) => {
        headers.set(CLUSTER_HEADER, '?');
        next(
          headers,
          checking(header, listener, cancel, options.method_definition.path === LearnerServiceService.subscribe.path),
        );
      },
    });
  };
  return { header, connectOptions: { interceptors: [check] } };
}

function checking(
  header: Header,
  listener: InterceptingListener,
  cancel: () => void,
  isSubscription: boolean,
): InterceptingListener {
  let refusal: StatusObject | undefined;
  let cluster: string | undefined;
  const isAccepted = (): boolean => {
    if (refusal === undefined && header.cluster !== '' && cluster !== undefined && cluster !== header.cluster) {
      refusal = otherClusterStatus(header.cluster, cluster);
      cancel();
    }
    return refusal === undefined;
  };
  return {
    onReceiveMetadata: (headers) => {
      cluster = headers.get(CLUSTER_HEADER)[0]?.toString();
      if (isAccepted()) listener.onReceiveMetadata(headers);
    },
    onReceiveMessage: (message: unknown) => {
      // Pin the cluster only on a real message. Response headers are not enough: a member with a mistyped cluster id
      // sends them too, and then fails the call. grpc-js passes null when there is no message.
      if (header.cluster === '' && message !== null) header.cluster = cluster ?? '';
      if (isAccepted()) listener.onReceiveMessage(message);
    },
    onReceiveStatus: (received) => {
      // An idle subscription gets no message. Pin the cluster when it ends, so that it cannot resume in another
      // cluster.
      if (header.cluster === '' && isSubscription && !isRefusal(received)) header.cluster = cluster ?? '';
      listener.onReceiveStatus(refusal ?? received);
    },
  };
}

/**
 * Whether the learner refused the subscription instead of serving it. A learner ends a subscription that it served only
 * with UNAVAILABLE, and a learner with a mistyped cluster id serves none.
 */
function isRefusal({ code, metadata }: StatusObject): boolean {
  const isFromSynod = metadata.get(OUTCOME_TRAILER).length > 0;
  return (
    isFromSynod &&
    (code !== status.UNAVAILABLE || metadata.get(REASON_TRAILER).includes('cluster-unconfirmed' satisfies Reason))
  );
}

/**
 * Builds the status with which a member of another cluster refuses a call, but with outcome unknown, because the other
 * cluster has accepted this request.
 */
function otherClusterStatus(first: string, other: string): StatusObject {
  const quoted = (id: string): string => JSON.stringify(shortened(id, 100));
  const metadata = new Metadata();
  metadata.set(OUTCOME_TRAILER, 'unknown');
  metadata.set(REASON_TRAILER, 'other-cluster' satisfies Reason);
  const details = `the message is for cluster ${quoted(first)}, and this is ${quoted(other)}: the addresses lead to two clusters. Check them, and give the option cluster`;
  return { code: status.FAILED_PRECONDITION, details, metadata };
}
