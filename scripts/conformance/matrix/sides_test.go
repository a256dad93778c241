package matrix

// allButKey are the fields that Kinesis has no place for.
var allButKey = []field{appHeader, contentType, correlationID, replyTo, messageID, messageType, routingKey, expiry,
	traceContext}

// sides has the clients of the crossing test. sides_log_test.go and sides_queue_test.go have their code.
var sides = []side{
	{protocol: "Kafka", writes: "Topic `orders`", reads: "The same", writer: kafkaWriter, reader: kafkaReader},
	{protocol: "gRPC", writes: "Topic `orders`", reads: "The same", writer: grpcWriter, reader: grpcReader},
	{protocol: "HTTP", writes: "`/v1/topics/orders/records`", reads: "The same", writer: httpWriter, reader: httpReader},
	{protocol: "Pulsar", writes: "Topic `orders`", reads: "The same", writer: pulsarWriter, reader: pulsarReader},
	{protocol: "Pub/Sub", writes: "Topic `orders`", reads: "A subscription to it", writer: pubsubWriter,
		reader: pubsubReader},
	{protocol: "Kinesis", writes: "Stream `orders`", reads: "The same", writer: kinesisWriter, reader: kinesisReader,
		cannotSet: allButKey, cannotGet: allButKey},
	{protocol: "MQTT", writes: "`$topic/orders/KEY`", reads: "`$topic/orders`", writer: mqttWriter, reader: mqttReader,
		cannotSet: []field{messageID, messageType, routingKey}},
	{protocol: "SQS", writes: "Queue `orders`", reads: "Queue `billing`", writer: sqsWriter, reader: sqsReader,
		subscription: "for-sqs", textOnly: true},
	{protocol: "AMQP 0-9-1", writes: "Queue `orders`, directly or through a binding",
		reads: "A queue that is declared with `x-source-topic=orders`", writer: amqp091Writer, reader: amqp091Reader},
	{protocol: "RabbitMQ stream", writes: "As AMQP 0-9-1", reads: "Queue `orders` with `x-stream-offset`",
		reader: streamReader},
	{protocol: "AMQP 1.0", writes: "`queue://orders`", reads: "`queue://billing`", writer: amqp10Writer,
		reader: amqp10Reader, subscription: "for-amqp10", cannotSet: []field{routingKey}},
	{protocol: "STOMP", writes: "`/queue/orders`", reads: "`/queue/billing`", writer: stompWriter, reader: stompReader,
		subscription: "for-stomp", cannotSet: []field{messageID, routingKey}},
	{protocol: "OpenWire", writes: "Queue `orders`", reads: "Queue `billing`", writer: openWireWriter,
		reader: openWireReader, subscription: "for-openwire", cannotSet: []field{contentType, messageID, routingKey}},
}
