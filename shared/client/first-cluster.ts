/** Keeps a client with the first cluster that answers: its addresses may come to lead to another one, whose logs hold other values. */
import { InterceptingCall, Metadata, status } from '@grpc/grpc-js';
import type { InterceptingListener, Interceptor, StatusObject } from '@grpc/grpc-js';
import { shortened } from '../base/errors.ts';
import type { Header } from '../wire/gen/synod/v1/common.ts';
import { CLUSTER_HEADER, ORIGIN_HEADER, OUTCOME_TRAILER } from '../wire/status.ts';
import { FirstOrigin } from './first-origin.ts';
import type { SeenOrigin } from './first-origin.ts';
import type { Towards } from './routes.ts';

/**
 * `header` names the cluster once a connection made with the returned `towards` has got a message from it, or a stream with its origin. Members of other clusters refuse it then. A call
 * that began earlier names none, so its answer is checked here. With or without a given id, these connections also keep to the `FirstOrigin`.
 */
export function withFirstCluster(given: Header, seen?: SeenOrigin): { header: Header; towards: Towards } {
  const header = { ...given };
  const origin = new FirstOrigin(seen, () => header.cluster);
  const towards = { metadata: origin.headers, interceptors: [origin.interceptor] };
  if (given.cluster !== '') return { header, towards };
  const check: Interceptor = (options, nextCall) => {
    const call = nextCall(options);
    if (header.cluster !== '') return new InterceptingCall(call);
    const cancel = (): void => {
      call.cancelWithStatus(status.CANCELLED, 'another cluster answers');
    };
    return new InterceptingCall(call, {
      start: (headers, listener, next) => {
        headers.set(CLUSTER_HEADER, '?');
        next(headers, checking(header, listener, cancel, options.method_definition.responseStream));
      },
    });
  };
  return { header, towards: { ...towards, interceptors: [origin.interceptor, check] } };
}

function checking(
  header: Header,
  listener: InterceptingListener,
  cancel: () => void,
  isStream: boolean,
): InterceptingListener {
  let refusal: StatusObject | undefined;
  let cluster: string | undefined;
  const isTaken = (): boolean => {
    if (refusal === undefined && header.cluster !== '' && cluster !== undefined && cluster !== header.cluster) {
      refusal = refusalOf(header.cluster, cluster);
      cancel();
    }
    return refusal === undefined;
  };
  return {
    onReceiveMetadata: (headers) => {
      cluster = headers.get(CLUSTER_HEADER)[0]?.toString();
      // A stream may stay idle. Only a member that has worked with a quorum tells its origin, so its id is not mistyped.
      if (header.cluster === '' && isStream && headers.get(ORIGIN_HEADER).length > 0) header.cluster = cluster ?? '';
      if (isTaken()) listener.onReceiveMetadata(headers);
    },
    onReceiveMessage: (message: unknown) => {
      // Other headers do not count: a member with a mistyped id sends them too, and then fails the call. grpc-js passes null for no answer.
      if (header.cluster === '' && message !== null) header.cluster = cluster ?? '';
      if (isTaken()) listener.onReceiveMessage(message);
    },
    onReceiveStatus: (received) => {
      listener.onReceiveStatus(refusal ?? received);
    },
  };
}

/** It begins like a member's refusal, for `isOtherCluster`. But the other cluster has taken this request. */
function refusalOf(first: string, other: string): StatusObject {
  const quoted = (id: string): string => JSON.stringify(shortened(id, 100));
  const metadata = new Metadata();
  metadata.set(OUTCOME_TRAILER, 'unknown');
  const details = `the message is for cluster ${quoted(first)}, and this is ${quoted(other)}: the addresses lead to two clusters. Check them, and give the option cluster`;
  return { code: status.FAILED_PRECONDITION, details, metadata };
}
