import com.google.api.gax.core.NoCredentialsProvider;
import com.google.api.gax.grpc.GrpcTransportChannel;
import com.google.api.gax.rpc.FixedTransportChannelProvider;
import com.google.api.gax.rpc.TransportChannelProvider;
import com.google.cloud.pubsub.v1.AckReplyConsumer;
import com.google.cloud.pubsub.v1.MessageReceiver;
import com.google.cloud.pubsub.v1.Publisher;
import com.google.cloud.pubsub.v1.Subscriber;
import com.google.cloud.pubsub.v1.SubscriptionAdminClient;
import com.google.cloud.pubsub.v1.SubscriptionAdminSettings;
import com.google.cloud.pubsub.v1.TopicAdminClient;
import com.google.cloud.pubsub.v1.TopicAdminSettings;
import com.google.protobuf.ByteString;
import com.google.pubsub.v1.PubsubMessage;
import com.google.pubsub.v1.Subscription;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Google's client for Java. It does not look at PUBSUB_EMULATOR_HOST by itself: the first lines of main do. */
public class Client {
  static final int TOTAL = 1000;

  public static void main(String[] args) throws Exception {
    ManagedChannel channel =
        ManagedChannelBuilder.forTarget(System.getenv("PUBSUB_EMULATOR_HOST")).usePlaintext().build();
    TransportChannelProvider transport =
        FixedTransportChannelProvider.create(GrpcTransportChannel.create(channel));
    NoCredentialsProvider nobody = NoCredentialsProvider.create();

    String topic = "projects/conformance/topics/java";
    String subscription = "projects/conformance/subscriptions/java";
    try (TopicAdminClient topics = TopicAdminClient.create(TopicAdminSettings.newBuilder()
            .setTransportChannelProvider(transport).setCredentialsProvider(nobody).build());
        SubscriptionAdminClient subscriptions = SubscriptionAdminClient.create(SubscriptionAdminSettings.newBuilder()
            .setTransportChannelProvider(transport).setCredentialsProvider(nobody).build())) {
      topics.createTopic(topic);
      subscriptions.createSubscription(Subscription.newBuilder().setName(subscription).setTopic(topic)
          .setEnableMessageOrdering(true).setEnableExactlyOnceDelivery(true).build());
    }

    Map<String, List<Integer>> got = new ConcurrentHashMap<>();
    CountDownLatch left = new CountDownLatch(TOTAL);
    MessageReceiver receiver = (PubsubMessage message, AckReplyConsumer consumer) -> {
      got.computeIfAbsent(message.getOrderingKey(), k -> new CopyOnWriteArrayList<>())
          .add(Integer.valueOf(message.getData().toStringUtf8()));
      consumer.ack();
      left.countDown();
    };
    Subscriber subscriber = Subscriber.newBuilder(subscription, receiver)
        .setChannelProvider(transport).setCredentialsProvider(nobody).build();
    subscriber.startAsync().awaitRunning();

    Publisher publisher = Publisher.newBuilder(topic).setEnableMessageOrdering(true)
        .setChannelProvider(transport).setCredentialsProvider(nobody).build();
    for (int i = 0; i < TOTAL; i++) {
      publisher.publish(PubsubMessage.newBuilder().setOrderingKey("k" + i % 3)
          .setData(ByteString.copyFromUtf8(String.valueOf(i))).build());
    }
    boolean all = left.await(60, TimeUnit.SECONDS);
    subscriber.stopAsync().awaitTerminated(30, TimeUnit.SECONDS);
    publisher.shutdown();
    publisher.awaitTermination(30, TimeUnit.SECONDS);
    channel.shutdownNow();

    for (List<Integer> numbers : got.values()) {
      for (int i = 1; i < numbers.size(); i++) {
        if (numbers.get(i) != numbers.get(i - 1) + 3) {
          throw new AssertionError("out of order: " + numbers.get(i) + " after " + numbers.get(i - 1));
        }
      }
    }
    if (!all) {
      throw new AssertionError(left.getCount() + " messages did not come");
    }
    System.out.println("order and exactly once: ok, " + TOTAL + " messages");
  }
}
