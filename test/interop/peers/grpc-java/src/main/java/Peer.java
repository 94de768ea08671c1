import module java.base;

import com.google.gson.Gson;
import com.google.protobuf.ByteString;
import grpc.testing.Interop.EchoStatus;
import grpc.testing.Interop.Payload;
import grpc.testing.Interop.ResponseParameters;
import grpc.testing.Interop.SimpleRequest;
import grpc.testing.Interop.StreamingInputCallRequest;
import grpc.testing.Interop.StreamingOutputCallRequest;
import grpc.testing.Interop.StreamingOutputCallResponse;
import grpc.testing.TestServiceGrpc;
import grpc.testing.TestServiceGrpc.TestServiceBlockingV2Stub;
import io.grpc.ChannelCredentials;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.StatusException;
import io.grpc.TlsChannelCredentials;
import io.grpc.stub.BlockingClientCall;
import io.grpc.stub.MetadataUtils;

/**
 * Calls the interop service with grpc-java. Arguments: the deed, the address, and for TLS the certificate to trust. Prints what came of it
 * as JSON.
 */
public final class Peer {
  private static final int[] REQUESTS = {27182, 8, 1828, 45904};
  private static final int[] ANSWERS = {31415, 9, 2653, 58979};
  private static final String MESSAGE = "\t\ntest with whitespace\r\nand Unicode BMP \u263a and non-BMP \uD83D\uDE08\t\n";
  private static final Metadata.Key<String> INITIAL =
      Metadata.Key.of("x-grpc-test-echo-initial", Metadata.ASCII_STRING_MARSHALLER);
  private static final Metadata.Key<byte[]> TRAILING =
      Metadata.Key.of("x-grpc-test-echo-trailing-bin", Metadata.BINARY_BYTE_MARSHALLER);

  private final TestServiceBlockingV2Stub service;

  private Peer(TestServiceBlockingV2Stub service) {
    this.service = service;
  }

  static void main(String[] args) throws Exception {
    ChannelCredentials trust =
        args.length < 3
            ? InsecureChannelCredentials.create()
            : TlsChannelCredentials.newBuilder().trustManager(new File(args[2])).build();
    ManagedChannel channel = Grpc.newChannelBuilder(args[1], trust).build();
    IO.println(new Gson().toJson(new Peer(TestServiceGrpc.newBlockingV2Stub(channel)).does(args[0])));
    channel.shutdownNow().awaitTermination(1, TimeUnit.MINUTES);
  }

  private Object does(String deed) throws Exception {
    return switch (deed) {
      case "unary" -> unary(271_828, 314_159);
      case "large" -> unary(3 << 20, 3 << 20);
      case "client-stream" -> clientStream();
      case "server-stream" -> serverStream();
      case "both-streams" -> bothStreams();
      case "cancelled" -> cancelled();
      case "deadline" -> deadline();
      case "metadata" -> metadata();
      case "status" -> status();
      default -> throw new IllegalArgumentException(deed);
    };
  }

  private static Payload payload(int size) {
    return Payload.newBuilder().setBody(ByteString.copyFrom(new byte[size])).build();
  }

  private static StreamingOutputCallRequest wanted(int... sizes) {
    StreamingOutputCallRequest.Builder request = StreamingOutputCallRequest.newBuilder();
    for (int size : sizes) request.addResponseParameters(ResponseParameters.newBuilder().setSize(size));
    return request.build();
  }

  private int unary(int request, int answer) throws Exception {
    SimpleRequest message = SimpleRequest.newBuilder().setResponseSize(answer).setPayload(payload(request)).build();
    return service.unaryCall(message).getPayload().getBody().size();
  }

  private int clientStream() throws Exception {
    var call = service.streamingInputCall();
    for (int size : REQUESTS) call.write(StreamingInputCallRequest.newBuilder().setPayload(payload(size)).build());
    call.halfClose();
    return call.read().getAggregatedPayloadSize();
  }

  private List<Integer> serverStream() throws Exception {
    return rest(service.streamingOutputCall(wanted(ANSWERS)));
  }

  /** Each request waits for the answer to the one before. */
  private List<Integer> bothStreams() throws Exception {
    var call = service.fullDuplexCall();
    List<Integer> sizes = new ArrayList<>();
    for (int size : ANSWERS) {
      call.write(wanted(size));
      sizes.add(call.read().getPayload().getBody().size());
    }
    call.halfClose();
    sizes.addAll(rest(call));
    return sizes;
  }

  private static List<Integer> rest(BlockingClientCall<?, StreamingOutputCallResponse> call) throws Exception {
    List<Integer> sizes = new ArrayList<>();
    for (var answer = call.read(); answer != null; answer = call.read()) sizes.add(answer.getPayload().getBody().size());
    return sizes;
  }

  /** Gives up after the first answer. */
  private int cancelled() throws Exception {
    var call = service.fullDuplexCall();
    call.write(wanted(1));
    call.read();
    call.cancel("enough", null);
    return codeOf(call::read);
  }

  /** Waits for an answer that nobody sends. */
  private int deadline() throws Exception {
    var call = service.withDeadlineAfter(200, TimeUnit.MILLISECONDS).fullDuplexCall();
    return codeOf(
        () -> {
          call.write(wanted());
          call.read();
        });
  }

  private interface Steps {
    void run() throws Exception;
  }

  private static int codeOf(Steps steps) throws Exception {
    try {
      steps.run();
      return 0;
    } catch (StatusException error) {
      return error.getStatus().getCode().value();
    }
  }

  private Map<String, ?> metadata() throws Exception {
    byte[] all = new byte[256];
    for (int i = 0; i < all.length; i++) all[i] = (byte) i;
    Metadata sent = new Metadata();
    sent.put(INITIAL, "some text");
    sent.put(TRAILING, all);
    sent.put(TRAILING, "second".getBytes());
    AtomicReference<Metadata> headers = new AtomicReference<>();
    AtomicReference<Metadata> trailers = new AtomicReference<>();
    service
        .withInterceptors(
            MetadataUtils.newAttachHeadersInterceptor(sent),
            MetadataUtils.newCaptureMetadataInterceptor(headers, trailers))
        .unaryCall(SimpleRequest.getDefaultInstance());
    return Map.of(
        "initial", listOf(headers.get().getAll(INITIAL)),
        "trailing", listOf(trailers.get().getAll(TRAILING)).stream().map(HexFormat.of()::formatHex).toList());
  }

  private static <T> List<T> listOf(Iterable<T> values) {
    return StreamSupport.stream(values.spliterator(), false).toList();
  }

  private Map<String, ?> status() throws Exception {
    EchoStatus wanted = EchoStatus.newBuilder().setCode(2).setMessage(MESSAGE).build();
    try {
      service.unaryCall(SimpleRequest.newBuilder().setResponseStatus(wanted).build());
      return Map.of();
    } catch (StatusException error) {
      return Map.of("code", error.getStatus().getCode().value(), "message", error.getStatus().getDescription());
    }
  }
}
