/** Keeps a client with the first cluster that answers: its addresses may come to lead to another one, whose logs hold other values. */
import { Metadata } from '@grpc/grpc-js';
import type { Header } from '../wire/gen/synod/v1/common.ts';
import { CLUSTER_HEADER } from '../wire/status.ts';
import type { Towards } from './routes.ts';

/** `header` names the cluster once a connection made with `towards` has heard its id. Members of other clusters refuse it then. */
export function withFirstCluster(given: Header, towards: Towards): { header: Header; towards: Towards } {
  if (given.cluster !== '') return { header: given, towards };
  const header = { ...given };
  const metadata = (): Metadata => {
    const headers = new Metadata();
    if (header.cluster === '') headers.set(CLUSTER_HEADER, '?');
    return headers;
  };
  const onHeaders = (headers: Metadata): void => {
    if (header.cluster === '') header.cluster = String(headers.get(CLUSTER_HEADER)[0] ?? '');
  };
  return { header, towards: { ...towards, metadata, onHeaders } };
}
