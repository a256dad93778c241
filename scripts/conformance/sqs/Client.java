import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.*;

/** Uses queues with the SDK for Java, which finds the broker by AWS_ENDPOINT_URL_SQS and checks all hashes. */
public class Client {
    static final SqsClient sqs = SqsClient.create();

    public static void main(String[] args) {
        try (sqs) {
            deadLetter();
            fifo();
            errors();
        }
    }

    /** A message is given back twice, and is a dead letter then, with its ID and attributes. */
    static void deadLetter() {
        String dead = create("java-dead", Map.of());
        String arn = sqs.getQueueAttributes(r -> r.queueUrl(dead).attributeNames(QueueAttributeName.QUEUE_ARN))
            .attributes().get(QueueAttributeName.QUEUE_ARN);
        String queue = create("java",
            Map.of("RedrivePolicy", "{\"deadLetterTargetArn\":\"" + arn + "\",\"maxReceiveCount\":2}"));
        String body = "gr\u00fc\u00dfe\n\u2603";
        var attributes = Map.of(
            "n", MessageAttributeValue.builder().dataType("Number.int").stringValue("1").build(),
            "raw", MessageAttributeValue.builder().dataType("Binary")
                .binaryValue(SdkBytes.fromByteArray(new byte[] {0, -1})).build());
        String id = sqs.sendMessage(r -> r.queueUrl(queue).messageBody(body).messageAttributes(attributes)).messageId();
        for (String count : List.of("1", "2")) {
            Message m = receive(queue).get(0);
            same(count, m.attributes().get(MessageSystemAttributeName.APPROXIMATE_RECEIVE_COUNT));
            sqs.changeMessageVisibility(r -> r.queueUrl(queue).receiptHandle(m.receiptHandle()).visibilityTimeout(0));
        }
        sqs.receiveMessage(r -> r.queueUrl(queue)); // this receive moves it
        Message m = receive(dead).get(0);
        same(List.of(id, body, attributes), List.of(m.messageId(), m.body(), m.messageAttributes()));
        sqs.deleteMessage(r -> r.queueUrl(dead).receiptHandle(m.receiptHandle()));
    }

    /** Batches that are sent twice arrive once, and in order. */
    static void fifo() {
        String queue = create("java.fifo", Map.of("FifoQueue", "true", "ContentBasedDeduplication", "true"));
        List<String> sent = new ArrayList<>(), received = new ArrayList<>();
        while (sent.size() < 100) {
            List<SendMessageBatchRequestEntry> batch = new ArrayList<>();
            while (batch.size() < 10) {
                String body = "job-" + sent.size();
                batch.add(SendMessageBatchRequestEntry.builder().id(body).messageBody(body).messageGroupId("g").build());
                sent.add(body);
            }
            for (int i = 0; i < 2; i++) {
                same(10, sqs.sendMessageBatch(r -> r.queueUrl(queue).entries(batch)).successful().size());
            }
        }
        while (received.size() < sent.size()) {
            List<DeleteMessageBatchRequestEntry> done = new ArrayList<>();
            for (Message m : receive(queue)) {
                received.add(m.body());
                done.add(DeleteMessageBatchRequestEntry.builder().id(m.body()).receiptHandle(m.receiptHandle()).build());
            }
            same(List.of(), sqs.deleteMessageBatch(r -> r.queueUrl(queue).entries(done)).failed());
        }
        same(sent, received);
        same(List.of(), sqs.receiveMessage(r -> r.queueUrl(queue)).messages());
    }

    static void errors() {
        try {
            sqs.getQueueUrl(r -> r.queueName("none"));
            throw new AssertionError("a queue that nobody has made is there");
        } catch (QueueDoesNotExistException e) {
            same("AWS.SimpleQueueService.NonExistentQueue", e.awsErrorDetails().errorCode());
        }
    }

    static String create(String name, Map<String, String> attributes) {
        return sqs.createQueue(r -> r.queueName(name).attributesWithStrings(attributes)).queueUrl();
    }

    static List<Message> receive(String queue) {
        return sqs.receiveMessage(r -> r.queueUrl(queue).maxNumberOfMessages(10).waitTimeSeconds(20)
            .messageAttributeNames("All").messageSystemAttributeNames(MessageSystemAttributeName.ALL)).messages();
    }

    static void same(Object want, Object got) {
        if (!Objects.equals(want, got)) {
            throw new AssertionError("got " + got + ", not " + want);
        }
    }
}
