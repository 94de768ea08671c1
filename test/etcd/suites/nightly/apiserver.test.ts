/**
 * Goal: the storage layer of kube-apiserver and its watch cache work on Synod. Method: their own tests, on a real
 * cluster. Of the cache's, only those that reach a server. None of these is skipped. The cache's TestWatch needs a
 * machine that is not overloaded: it gives 100 writes, one after the other, 2 s.
 */
import { testsOfApiserver } from '../apiserver.ts';
import { describeSuite } from '../suite.ts';

describeSuite('k8s.io/apiserver/pkg/storage/etcd3', () => {
  testsOfApiserver('etcd3');
});

describeSuite('k8s.io/apiserver/pkg/storage/cacher', () => {
  testsOfApiserver('cacher', /testSetup|EtcdTestStorage/);
});
