# The differences from RabbitMQ that Flotilla keeps. The tables in the manual are generated from them.

- id: server-properties
  page: rabbitmq.md
  subject: Server properties
  real: >-
    `product` is `RabbitMQ`.
  flotilla: >-
    `product` is `Flotilla`, and `version` is `4.2.0`.
  reason: Clients select features by the version.
  untested: Sessions leave out product names.

- id: number-of-queues
  page: rabbitmq.md
  subject: Number of queues
  real: A classic queue is a process on one node.
  flotilla: >-
    Each durable queue is a Raft group, so plan for thousands. Use volatile queues or direct reply-to for replies.
  reason: All durable queues are replicated.
  untested: It concerns capacity.

- id: unavailable-queues
  page: rabbitmq.md
  subject: Unavailable queues
  real: A method fails at once, or after an internal timeout.
  flotilla: A method is retried for 60 s. Then the connection is closed with 541.
  reason: A leader change is hidden from clients.
  untested: Scenarios stop no brokers.

- id: unanswered-close
  page: rabbitmq.md
  subject: A client that does not answer `connection.close`
  real: The socket stays open for up to 30 s.
  flotilla: The broker ends its output after 1 s, and accepts input for up to 30 s. The reason stays readable.
  reason: A client that never answers learns that the connection has ended.

- id: alarm-scope
  page: rabbitmq.md
  subject: Resource alarms
  real: An alarm blocks every connection that publishes.
  flotilla: A connection is blocked when it publishes to a queue that cannot store messages.
  reason: The other queues have their replicas on other brokers.
  untested: A test cannot fill the disk of one broker.

- id: other-type-arguments
  page: rabbitmq.md
  subject: >-
    `x-max-priority` on a quorum queue, `x-delivery-limit` on a classic queue
  real: A new queue gets 406.
  flotilla: Both arguments work on both types.
  reason: Both types have the same storage, and applications may rely on either argument.

- id: undefined-type
  page: rabbitmq.md
  subject: >-
    `x-queue-type: undefined`
  real: The text is stored, so it is inequivalent to the default type that it selects.
  flotilla: It is the same as no type.
  reason: Exported definitions have this value, and applications declare the same queues without it.

- id: global-prefetch
  page: rabbitmq.md
  subject: Prefetch per channel
  real: A consumer of a quorum queue or a stream gets 406 or 540.
  flotilla: It works with all types. Each consumer reserves up to the whole limit from its queue.
  reason: All types have the same consumers, and Celery sets this limit.

- id: celery-prefetch
  page: rabbitmq.md
  subject: Raising the prefetch limit with py-amqp
  real: >-
    Without `global`, `basic.qos` applies only to later consumers.
  flotilla: If no `basic.consume` follows within a second, it also raises the limit of the channel's running consumers.
  reason: Celery needs that for scheduled tasks, and sets `global` only for a server whose `product` is `RabbitMQ`.
  untested: Scenarios use amqp091-go. TestCelery in scripts/conformance/amqp covers it.

- id: consumer-timeout
  page: rabbitmq.md
  subject: Consumer timeout
  real: It is 30 minutes by default. A value of 0 closes the channel within a minute.
  flotilla: >-
    There is none by default, or with 0, so a stuck consumer keeps its messages. Set `x-consumer-timeout` or the policy
    key `consumer-timeout`.
  reason: A default would close the channels of slow consumers that rely on having none.
  untested: RabbitMQ checks timeouts once a minute.
  clients: TestAMQPProtocol/consumer_timeout in broker/e2e, with amqp091-go. It sets a timeout.

- id: quorum-exclusive-consumer
  page: rabbitmq.md
  subject: Exclusive consumers of a quorum queue
  real: The flag is ignored.
  flotilla: Other consumers get 403. Omit the flag to share the queue.
  reason: A second consumer would take messages out of order.
  clients: The scenario consuming/exclusive-consumer-quorum, with amqp091-go.

- id: quorum-consumer-count
  page: rabbitmq.md
  subject: Consumer count of a quorum queue
  real: >-
    It includes unacknowledged `basic.get` calls and cancelled consumers that hold messages, but no waiting single
    active consumers.
  flotilla: It is the number of consumers.
  reason: All queue types count consumers alike.

- id: quorum-requeue-order
  page: rabbitmq.md
  subject: Order of requeued messages in a quorum queue
  real: They are redelivered in the order in which they came back.
  flotilla: They keep the order in which they were first delivered.
  reason: A message keeps its place in the queue.

- id: moved-to-back
  page: rabbitmq.md
  subject: A message that has moved to the back
  real: It stays there after a leader change.
  flotilla: After a leader change, it is delivered once from its original place.
  reason: The log does not change, and a failed delivery writes no second copy.
  untested: Scenarios stop no brokers.

- id: quorum-priority-phase
  page: rabbitmq.md
  subject: Priorities of a quorum queue after a purge
  real: The cycle of two high priorities and one normal priority begins anew.
  flotilla: The cycle continues.
  reason: The cycle follows the position in the log, which all replicas know. The share is the same.

- id: single-active-handover
  page: rabbitmq.md
  subject: Single active consumer
  real: The successor of a cancelled consumer gets new messages at once.
  flotilla: The successor waits up to 2 s for the unacknowledged messages, and gets those that are requeued first.
  reason: Messages stay in order across the handover.

- id: conditional-deletion
  page: rabbitmq.md
  subject: >-
    `if-empty`, `if-unused`
  real: A quorum queue closes the connection with 540, and a stream is deleted regardless.
  flotilla: They are checked for all types, just before the deletion but not atomically with it.
  reason: A stream is a topic that other protocols may read. The queue and the topology are in different Raft groups.
  clients: The scenario streams/delete-conditions, with amqp091-go.

- id: deletion-with-dead-letters
  page: rabbitmq.md
  subject: Deleting a queue whose dead letters are waiting
  real: They are dropped at once.
  flotilla: >-
    The deletion waits 15 s for them, and then gets 406. Repair their route, or delete the queue's own topic, which
    drops them.
  reason: They can include dead letters that RabbitMQ would already have delivered.
  clients: TestWaitingDeletion in broker/e2e/amqpstreams and the scenario deadletters/at-least-once, with amqp091-go.

- id: expiry-behind-head
  page: rabbitmq.md
  subject: Expired messages behind the first one
  real: They stay, and are counted, until they reach the head.
  flotilla: A non-durable queue discards them when they expire. A quorum queue can discard them one delivery sooner.
  reason: They would only take up memory.

- id: expired-priority
  page: rabbitmq.md
  subject: An expired message that has overtaken one without a TTL
  real: A classic queue with priorities delivers it.
  flotilla: It is discarded.
  reason: The TTL applies whatever precedes the message.

- id: quorum-length-limit
  page: rabbitmq.md
  subject: >-
    `reject-publish` in a quorum queue
  real: The queue accepts at least one message beyond its limit.
  flotilla: The limit is exact, so a publisher gets `basic.nack` sooner.
  reason: The leader checks the limit before it stores a message.
  clients: The scenario limits/reject-publish-quorum, with amqp091-go.

- id: quorum-reject-publish-dlx
  page: rabbitmq.md
  subject: >-
    `reject-publish-dlx` in a quorum queue
  real: It acts as `drop-head`.
  flotilla: >-
    A full queue nacks and dead-letters new messages. A policy with `overflow: drop-head` gives RabbitMQ's behaviour.
  reason: The queue would otherwise discard confirmed messages.
  clients: The scenario limits/reject-publish-dlx-quorum, with amqp091-go.

- id: new-rejecting-limit
  page: rabbitmq.md
  subject: A new length limit with `reject-publish`
  real: A classic queue is trimmed to the limit.
  flotilla: Nothing is discarded.
  reason: With `reject-publish`, a confirmed message stays in every queue type.

- id: full-dead-letter-target
  page: rabbitmq.md
  subject: Dead letters for a full or unavailable queue
  real: They are dropped, unless the strategy is `at-least-once`.
  flotilla: >-
    Between durable queues, they wait under either strategy, and count towards the source queue's [limit](#limits). A
    failure of that queue's leader can store one twice.
  reason: Both strategies use one mechanism, which removes a dead letter when it is stored.
  clients: The scenario deadletters/full-target-classic, with amqp091-go.

- id: bcc-before-policy
  page: rabbitmq.md
  subject: >-
    `BCC` keys of a message that is older than the dead-letter policy of its durable queue
  real: They route the dead letter too.
  flotilla: They do not.
  reason: Kafka consumers can read all that is stored, so a queue stores these keys only while they can have an effect.

- id: quorum-dead-letter-count
  page: rabbitmq.md
  subject: A dead letter from one quorum queue to another
  real: It arrives as redelivered, and its earlier deliveries count towards the limit.
  flotilla: It is a new message without `x-delivery-count`. Count the rounds of a retry loop with `x-death`.
  reason: Each queue counts its own deliveries.
  clients: The scenario deadletters/retry-loop-quorum, with amqp091-go.

- id: default-alternate
  page: rabbitmq.md
  subject: The default exchange as an alternate exchange
  real: The message is unroutable.
  flotilla: The message goes to the queue that its routing key names.
  reason: The empty name means the default exchange, as it does for dead letters.

- id: consistent-hash
  page: rabbitmq.md
  subject: Consistent hashing
  real: The queue of a key depends on the order in which the bindings were added.
  flotilla: It depends only on the set of bindings, so keys go to other queues than in RabbitMQ.
  reason: All brokers must agree without a shared ring.
  clients: The scenario exchanges/consistent-hash-placement, with amqp091-go.

- id: local-random
  page: rabbitmq.md
  subject: >-
    `x-local-random`
  real: It chooses among the queues on the publisher's node. Binding a quorum queue gets 406.
  flotilla: It chooses among all bound queues, of any type.
  reason: Leaders of durable queues move between brokers. A message must not become unroutable when one has moved.

- id: delayed-unroutable
  page: rabbitmq.md
  subject: A delayed message that is `mandatory`, or whose exchange has an alternate exchange
  real: It is returned or sent to the alternate exchange at once, and is also routed when it is due.
  flotilla: It is only routed when it is due.
  reason: The plugin reports each waiting message as unroutable, which would duplicate it.

- id: delayed-topic
  page: rabbitmq.md
  subject: >-
    `x-delayed-type: topic`
  real: With the plugin's version 4.2 on RabbitMQ 4.2.5, no binding matches.
  flotilla: Bindings match as in a `topic` exchange.
  reason: The messages would be lost.

- id: policy-patterns
  page: rabbitmq.md
  subject: Policies
  real: Patterns are PCRE, in which `.` or a class matches one byte. Policies apply to all queues.
  flotilla: >-
    Patterns are RE2, with an optional leading `^(?!...)`, and `.` or a class matches one character. Policies do not
    apply to SQS, Pub/Sub or key-ordered queues.
  reason: Matching takes linear time, and a broad pattern does not discard another protocol's messages.
  clients: The scenarios policies/definitions and policies/characters, over HTTP.

- id: mqtt-qos
  page: rabbitmq.md
  subject: A transient message to an MQTT subscriber
  real: It has QoS 0.
  flotilla: It has QoS 1, unless the subscription has QoS 0.
  reason: The message is replicated whatever its delivery mode, and reaches sessions that are offline.

- id: transaction-deleted-queue
  page: rabbitmq.md
  subject: A queue that is deleted between a publish and its commit
  real: >-
    The commit gets 506. If the queue was declared again, a quorum queue gets the message, and a classic one causes 406.
  flotilla: >-
    The commit gets 406. A queue that was declared again gets the message if a route leads to it. The copy for a
    server-named queue is dropped.
  reason: All queue types follow one rule, and only the channel is affected.

- id: header-types
  page: rabbitmq.md
  subject: Values in a `headers` exchange
  real: Equal timestamps do not match. Values within an array or a table match only if their types are the same.
  flotilla: Equal timestamps match. Nested values are compared like others.
  reason: Clients differ in the types that they choose for numbers.

- id: second-hash-binding
  page: rabbitmq.md
  subject: Two bindings of one queue to an `x-consistent-hash` exchange
  real: The queue gets no messages once the first is removed.
  flotilla: The other binding still applies.
  reason: The choice depends only on the bindings that exist.

- id: stream-offsets
  page: rabbitmq-streams.md
  subject: An offset beyond the end
  real: The consumer skips all messages up to that offset.
  flotilla: The consumer begins at the end.
  reason: Offsets begin at 0 after a migration, so a stored offset would skip new messages.
  clients: The scenario streams/offsets, with amqp091-go.

- id: stream-invalid-offset
  page: rabbitmq-streams.md
  subject: A malformed `x-stream-offset`
  real: The connection is closed with 541.
  flotilla: The channel is closed with 406.
  reason: Other invalid arguments get 406 too.

- id: stream-consumer-count
  page: rabbitmq-streams.md
  subject: Consumer count in `queue.declare-ok`
  real: It is always 0.
  flotilla: It is the number of consumers.
  reason: All queue types count consumers alike.

- id: stream-nested-headers
  page: rabbitmq-streams.md
  subject: Headers with an array or a table
  real: They are dropped, unless the name begins with `x-`.
  flotilla: They are kept.
  reason: Streams and queues store messages in the same format.

- id: stream-default-type
  page: rabbitmq-streams.md
  subject: >-
    `stream` as the default queue type of a virtual host
  real: It is accepted.
  flotilla: It gets status 400. Declare each stream with `x-queue-type`.
  reason: The ACLs that a declaration needs depend on whether it names a stream.
  clients: The scenario streams/stream-as-default-type, over HTTP.

- id: default-vhost
  page: rabbitmq-management.md
  subject: Virtual host `/`
  real: It can be deleted.
  flotilla: It cannot be deleted.
  reason: It holds the other protocols' queues.
  untested: The scenarios with MQTT need it.
  clients: TestManagementAPI in broker/e2e, over HTTP.

- id: management-statistics
  page: rabbitmq-management.md
  subject: Counts
  real: They are samples.
  flotilla: They are current.
  reason: Each request asks the queues' leaders.
  untested: Samples differ from run to run.

- id: management-fields
  page: rabbitmq-management.md
  subject: Names and further fields
  real: >-
    `rabbitmq_version` and `product_version` are the same.
  flotilla: >-
    `rabbitmq_version` is 4.2.0, and `product_version` is Flotilla's. A queue also has `messages_delayed`, and
    `flotilla_topic` if it is durable.
  reason: Tools select features by the first version.
  untested: Sessions leave out product names.

- id: management-get
  page: rabbitmq-management.md
  subject: >-
    `get` with `ack_requeue_true`
  real: It counts as a delivery.
  flotilla: It does not count.
  reason: Looking at a message does not bring it closer to its delivery limit.

- id: management-empty-properties
  page: rabbitmq-management.md
  subject: A message without properties
  real: >-
    `properties` is an empty list.
  flotilla: >-
    `properties` is an empty object.
  reason: The field has the same type for all messages.

- id: management-invalid-policies
  page: rabbitmq-management.md
  subject: A policy with an empty definition, or a number as `max-age`
  real: The status is 500.
  flotilla: The status is 400.
  reason: Other invalid policies get 400 too.

- id: management-monitoring
  page: rabbitmq-management.md
  subject: A `monitoring` user without a permission in a virtual host
  real: It gets 401 for the list of that host's queues.
  flotilla: It gets the list.
  reason: The tag means the same on every path, and shows all queues.

- id: management-mirroring-keys
  page: rabbitmq-management.md
  subject: The policy keys `ha-*`
  real: They are refused.
  flotilla: They are accepted and ignored.
  reason: Definitions from RabbitMQ 3 have them, and all durable queues are replicated.

- id: management-health
  page: rabbitmq-management.md
  subject: Health checks
  real: An alarm is a lack of memory or disk space. `node-is-quorum-critical` looks at each queue.
  flotilla: >-
    An alarm is a full disk. `node-is-quorum-critical` fails while any broker is down or the cluster reports a problem.
  reason: A lack of memory throttles publishers without an alarm, and every broker has replicas of many topics.
  untested: Scenarios stop no brokers.

- id: management-void-header
  page: rabbitmq-management.md
  subject: A header without a value
  real: >-
    `get` shows it as the string `undefined`.
  flotilla: >-
    `get` shows it as `null`.
  reason: It stays distinct from a string.
