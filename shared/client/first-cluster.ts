/**
 * Keeps a client with the first cluster that answers: its addresses may come to lead to another one, whose logs hold
 * other values.
 */
import { InterceptingCall, Metadata, status } from '@grpc/grpc-js';
import type { InterceptingListener, Interceptor, StatusObject } from '@grpc/grpc-js';
import { shortened } from '../base/errors.ts';
import type { Reason } from '../base/reasons.ts';
import type { Header } from '../wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '../wire/gen/synod/v1/learner_service.ts';
import { CLUSTER_HEADER, OUTCOME_TRAILER, REASON_TRAILER } from '../wire/status.ts';
import type { MemberConnectOptions } from './routes.ts';

/**
 * `header` names the cluster once a connection made with the returned `towards` has got a message from it, or has had a
 * subscription there. Members of other clusters refuse it then. A call that began earlier names none, so its answer is
 * checked here.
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
      // Other headers do not count: a member with a mistyped id sends them too, and then fails the call. grpc-js passes
      // null for no answer.
      if (header.cluster === '' && message !== null) header.cluster = cluster ?? '';
      if (isAccepted()) listener.onReceiveMessage(message);
    },
    onReceiveStatus: (received) => {
      // A subscription may have stayed idle, and must not go on in another cluster.
      if (header.cluster === '' && isSubscription && !isRefusal(received)) header.cluster = cluster ?? '';
      listener.onReceiveStatus(refusal ?? received);
    },
  };
}

/** A learner ends a subscription that it has taken only with UNAVAILABLE, and one with a mistyped id takes none. */
function isRefusal({ code, metadata }: StatusObject): boolean {
  const isFromSynod = metadata.get(OUTCOME_TRAILER).length > 0;
  return (
    isFromSynod &&
    (code !== status.UNAVAILABLE || metadata.get(REASON_TRAILER).includes('cluster-unconfirmed' satisfies Reason))
  );
}

/** Like a member's refusal, but the other cluster has taken this request. */
function otherClusterStatus(first: string, other: string): StatusObject {
  const quoted = (id: string): string => JSON.stringify(shortened(id, 100));
  const metadata = new Metadata();
  metadata.set(OUTCOME_TRAILER, 'unknown');
  metadata.set(REASON_TRAILER, 'other-cluster' satisfies Reason);
  const details = `the message is for cluster ${quoted(first)}, and this is ${quoted(other)}: the addresses lead to two clusters. Check them, and give the option cluster`;
  return { code: status.FAILED_PRECONDITION, details, metadata };
}
