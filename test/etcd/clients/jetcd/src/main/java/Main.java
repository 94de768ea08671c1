import static java.nio.charset.StandardCharsets.UTF_8;

import module java.base;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import io.grpc.stub.StreamObserver;

/** Uses a store through jetcd, as judge.ts says. */
public final class Main {
  private static final long TTL = 30;
  private static Client client;
  private static String prefix;
  private static volatile boolean isOver;

  private interface Work {
    void run() throws InterruptedException;
  }

  /** Takes something under a lease, and returns how to give it back. */
  private interface Turn {
    Supplier<CompletableFuture<?>> take(long lease) throws InterruptedException, ExecutionException;
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static String quoted(String text) {
    return text == null ? "null" : '"' + text + '"';
  }

  private static void say(String did, String key, String value, long revision) {
    System.out.printf("{\"did\":\"%s\",\"key\":\"%s\",\"value\":%s,\"revision\":%d}%n", did, key, quoted(value), revision);
  }

  private static void pause() throws InterruptedException {
    Thread.sleep(20);
  }

  /** Calls fail while a member dies; whoever asks again is answered. */
  private static <T> T persist(Supplier<CompletableFuture<T>> call) throws InterruptedException {
    while (true) {
      try {
        return call.get().get();
      } catch (ExecutionException error) {
        System.err.println(error.getMessage());
        pause();
      }
    }
  }

  private static long write(String key, String value, PutOption option) throws InterruptedException {
    var answer = persist(() -> client.getKVClient().put(bytes(key), bytes(value), option));
    say("wrote", key, value, answer.getHeader().getRevision());
    return answer.getHeader().getRevision();
  }

  private static List<KeyValue> read(String key) throws InterruptedException {
    return persist(() -> client.getKVClient().get(bytes(key))).getKvs();
  }

  private static void putAndDelete() throws InterruptedException {
    for (int i = 1; !isOver; i++) {
      String key = prefix + "kv/" + i;
      write(key, "value " + i, PutOption.DEFAULT);
      List<KeyValue> found = read(key);
      String value = found.isEmpty() ? null : found.getFirst().getValue().toString(UTF_8);
      System.out.printf("{\"did\":\"read\",\"key\":\"%s\",\"value\":%s}%n", key, quoted(value));
      if (i % 2 == 0) {
        var answer = persist(() -> client.getKVClient().delete(bytes(key)));
        // If it was already done by a call whose answer was lost, nobody knows its revision.
        if (answer.getDeleted() == 1) say("wrote", key, null, answer.getHeader().getRevision());
      }
      pause();
    }
  }

  private static void count() throws InterruptedException {
    String key = prefix + "kv/counter";
    while (!isOver) {
      List<KeyValue> found = read(key);
      long last = found.isEmpty() ? 0 : Long.parseLong(found.getFirst().getValue().toString(UTF_8));
      long revision = found.isEmpty() ? 0 : found.getFirst().getModRevision();
      String value = Long.toString(last + 1);
      var isSame = new Cmp(bytes(key), Cmp.Op.EQUAL, CmpTarget.modRevision(revision));
      var put = Op.put(bytes(key), bytes(value), PutOption.DEFAULT);
      var answer = persist(() -> client.getKVClient().txn().If(isSame).Then(put).commit());
      if (answer.isSucceeded()) say("wrote", key, value, answer.getHeader().getRevision());
      pause();
    }
  }

  private static void keepLease() throws InterruptedException {
    long lease = persist(() -> client.getLeaseClient().grant(TTL)).getID();
    write(prefix + "kv/leased", "x", PutOption.builder().withLeaseId(lease).build());
    client.getLeaseClient().keepAlive(lease, new StreamObserver<LeaseKeepAliveResponse>() {
      @Override
      public void onNext(LeaseKeepAliveResponse answer) {
        IO.println("{\"did\":\"renewed\"}");
      }

      /** The client goes on by itself. */
      @Override
      public void onError(Throwable error) {
        System.err.println(error.getMessage());
      }

      @Override
      public void onCompleted() {
        System.err.println("the lease is lost");
      }
    });
  }

  private static void takeTurns(String what, String who, Turn turn) throws InterruptedException {
    while (!isOver) {
      long lease = persist(() -> client.getLeaseClient().grant(TTL)).getID();
      try {
        Supplier<CompletableFuture<?>> give = turn.take(lease);
        System.out.printf("{\"did\":\"took\",\"what\":\"%s\",\"who\":\"%s\"}%n", what, who);
        pause();
        System.out.printf("{\"did\":\"gave\",\"what\":\"%s\",\"who\":\"%s\"}%n", what, who);
        give.get().get();
      } catch (ExecutionException error) {
        System.err.println(error.getMessage());
      }
      // This also gives back what a failed call left.
      persist(() -> client.getLeaseClient().revoke(lease).handle((_, error) -> {
        if (error == null || error.getMessage().contains("lease not found")) return null;
        throw new IllegalStateException(error);
      }));
    }
  }

  private static void lock(String who) throws InterruptedException {
    var locks = client.getLockClient();
    takeTurns("lock", who, lease -> {
      var held = locks.lock(bytes(prefix + "lock"), lease).get();
      return () -> locks.unlock(held.getKey());
    });
  }

  private static void lead(String who) throws InterruptedException {
    var elections = client.getElectionClient();
    takeTurns("election", who, lease -> {
      var won = elections.campaign(bytes(prefix + "election"), lease, bytes(who)).get();
      return () -> elections.resign(won.getLeader());
    });
  }

  private static CountDownLatch watch(long revision) {
    var end = new CountDownLatch(1);
    var option = WatchOption.builder().isPrefix(true).withRevision(revision).build();
    client.getWatchClient().watch(bytes(prefix + "kv/"), option, Watch.listener(answer -> {
      for (WatchEvent event : answer.getEvents()) {
        KeyValue kv = event.getKeyValue();
        String key = kv.getKey().toString(UTF_8);
        boolean isPut = event.getEventType() == WatchEvent.EventType.PUT;
        say("saw", key, isPut ? kv.getValue().toString(UTF_8) : null, kv.getModRevision());
        if (key.endsWith("kv/end")) end.countDown();
      }
    }, error -> System.err.println(error.getMessage())));
    return end;
  }

  private static Thread start(Work work) {
    return Thread.ofVirtual().start(() -> {
      try {
        work.run();
      } catch (InterruptedException error) {
        throw new IllegalStateException(error);
      }
    });
  }

  static void main(String[] arguments) throws Exception {
    String[] addresses = Stream.of(arguments[0].split(",")).map(address -> "http://" + address).toArray(String[]::new);
    client = Client.builder().endpoints(addresses).build();
    prefix = arguments[1];
    Thread.ofPlatform().daemon().start(() -> {
      try {
        System.in.transferTo(OutputStream.nullOutputStream());
      } catch (IOException error) {
        System.err.println(error.getMessage());
      }
      isOver = true;
    });

    var watched = watch(write(prefix + "kv/begin", "", PutOption.DEFAULT));
    keepLease();
    var workers = Stream.<Work>of(
        Main::putAndDelete, Main::count, Main::count,
        () -> lock("a"), () -> lock("b"), () -> lead("a"), () -> lead("b")).map(Main::start).toList();
    for (Thread worker : workers) worker.join();
    write(prefix + "kv/end", "", PutOption.DEFAULT);
    watched.await();
    System.exit(0);
  }
}
