# The differences from RabbitMQ that Flotilla keeps. The tables in docs/protocols/rabbitmq*.md are generated from them.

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
  real: A new queue gets 406, and an existing one ignores the argument.
  flotilla: Both arguments work on both types.
  reason: Applications of earlier releases use them.

- id: undefined-type
  page: rabbitmq.md
  subject: >-
    `x-queue-type: undefined`
  real: The text is stored, so it is inequivalent to the default type that it selects.
  flotilla: It is the same as no type.
  reason: >-
    RabbitMQ has a bug: such a queue cannot be declared again with its type.

- id: global-prefetch
  page: rabbitmq.md
  subject: Prefetch per channel
  real: A consumer of a quorum queue or a stream gets 406 or 540.
  flotilla: It works with all types. Each consumer reserves up to the whole limit from its queue.
  reason: All types have the same consumers, and Celery sets this limit.

- id: raised-prefetch
  page: rabbitmq.md
  subject: Raising the prefetch limit
  real: >-
    `basic.qos` applies only to later consumers.
  flotilla: If no `basic.consume` follows within a second, it also raises the limit of the channel's running consumers.
  reason: The specification says so, and Celery needs it for scheduled tasks.

- id: consumer-timeout
  page: rabbitmq.md
  subject: Consumer timeout
  real: It is 30 minutes by default. A value of 0 closes the channel within a minute.
  flotilla: There is none by default, or with 0.
  reason: Earlier releases have no default, and an upgrade must not close the channels of slow consumers.
  untested: RabbitMQ checks timeouts once a minute.

- id: quorum-exclusive-consumer
  page: rabbitmq.md
  subject: Exclusive consumers of a quorum queue
  real: The flag is ignored.
  flotilla: Other consumers get 403.
  reason: >-
    Flotilla is safer here: the consumer gets what it has asked for.

- id: quorum-consumer-count
  page: rabbitmq.md
  subject: Consumer count of a quorum queue
  real: >-
    It includes unacknowledged `basic.get` calls and cancelled consumers that hold messages, but no waiting single
    active consumers.
  flotilla: It is the number of consumers.
  reason: >-
    RabbitMQ has a bug: it counts the holders of messages.

- id: quorum-requeue-order
  page: rabbitmq.md
  subject: Order of requeued messages in a quorum queue
  real: They are redelivered in the order in which they came back.
  flotilla: They keep the order in which they were published.
  reason: >-
    Flotilla is safer here: a failure does not reorder messages.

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
  reason: >-
    Flotilla is safer here: messages stay in order.

- id: exclusive-unbind
  page: rabbitmq.md
  subject: >-
    `queue.unbind` of an exclusive queue
  real: Any connection may do it.
  flotilla: Other connections get 405.
  reason: >-
    Flotilla is safer here: only the owner changes an exclusive queue.

- id: conditional-deletion
  page: rabbitmq.md
  subject: >-
    `if-empty`, `if-unused`
  real: A quorum queue closes the connection with 540, and a stream is deleted regardless.
  flotilla: They are checked for all types, just before the deletion but not atomically with it.
  reason: Flotilla is safer here. The queue and the topology are in different Raft groups.

- id: deletion-with-dead-letters
  page: rabbitmq.md
  subject: Deleting a queue whose dead letters are waiting
  real: The dead letters are lost.
  flotilla: The deletion waits 15 s for them, and then gets 406. Deleting the queue's own topic drops them.
  reason: >-
    Flotilla is safer here: it loses no dead letter silently.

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
  reason: >-
    RabbitMQ has a bug: it sets no timer for the new first message.

- id: quorum-length-limit
  page: rabbitmq.md
  subject: >-
    `reject-publish` in a quorum queue
  real: The queue accepts at least one message beyond its limit.
  flotilla: The limit is exact.
  reason: >-
    Flotilla is safer here: the limit holds.

- id: quorum-reject-publish-dlx
  page: rabbitmq.md
  subject: >-
    `reject-publish-dlx` in a quorum queue
  real: The queue drops its oldest messages instead.
  flotilla: It works as in a classic queue.
  reason: >-
    Flotilla is safer here: it drops no confirmed message.

- id: new-rejecting-limit
  page: rabbitmq.md
  subject: A new length limit with `reject-publish`
  real: A classic queue is trimmed to the limit.
  flotilla: Nothing is discarded.
  reason: >-
    Flotilla is safer here: it drops no confirmed message.

- id: full-dead-letter-target
  page: rabbitmq.md
  subject: Dead letters for a full or unavailable queue
  real: They are dropped, unless the strategy is `at-least-once`.
  flotilla: >-
    Between durable queues, they wait under either strategy. A change of the source queue's leader can store one twice.
  reason: >-
    Flotilla is safer here: it drops no confirmed message.

- id: dead-letter-bcc
  page: rabbitmq.md
  subject: >-
    `BCC` keys of a dead letter
  real: They route the dead letter too.
  flotilla: They are not stored.
  reason: >-
    Flotilla is safer here: these keys must stay hidden, and Kafka consumers can read all that is stored with a message.

- id: quorum-dead-letter-count
  page: rabbitmq.md
  subject: A dead letter from one quorum queue to another
  real: It arrives as redelivered, and its earlier deliveries count towards the limit.
  flotilla: It is a new message.
  reason: >-
    Flotilla is safer here: a retry loop does not exhaust the delivery limit.

- id: transaction-routing
  page: rabbitmq.md
  subject: Routing in a transaction
  real: A message is routed when it is published.
  flotilla: >-
    It is routed and authorized at the commit, and stored before the acknowledgements. Neither server commits
    atomically.
  reason: >-
    Flotilla is safer here: an open transaction does not outlast a revoked permission or a removed binding.

- id: default-alternate
  page: rabbitmq.md
  subject: The default exchange as an alternate exchange
  real: The message is unroutable.
  flotilla: The message goes to the queue that its routing key names.
  reason: >-
    Flotilla is safer here: it does not drop the message.

- id: deleted-generated-queue
  page: rabbitmq.md
  subject: >-
    `mandatory` for a deleted server-named queue
  real: The message is returned.
  flotilla: If the queue was on another broker, the message is dropped.
  reason: Only its own broker knows such a queue, so that declaring it needs no replicated write.

- id: consistent-hash
  page: rabbitmq.md
  subject: Consistent hashing
  real: The queue of a key depends on the order in which the bindings were added.
  flotilla: It depends only on the set of bindings, so keys go to other queues than in RabbitMQ.
  reason: All brokers must agree without a shared ring.

- id: local-random
  page: rabbitmq.md
  subject: >-
    `x-local-random`
  real: It chooses among the queues on the publisher's node.
  flotilla: It chooses among all bound queues.
  reason: Leaders of durable queues move between brokers. A message must not become unroutable when one has moved.
  untested: RabbitMQ runs as one node.

- id: delayed-messages
  page: rabbitmq.md
  subject: Delayed messages
  real: The plugin keeps them in the exchange, and routes them when they are due.
  flotilla: >-
    They are routed when they are published, and wait in their queues. They count as `messages_delayed` in the
    management API, and make `if-empty` fail.
  reason: An exchange stores nothing, so the queues replicate them.
  untested: RabbitMQ's packages do not include the plugin.

- id: policy-patterns
  page: rabbitmq.md
  subject: Policies
  real: Patterns are PCRE, and policies apply to all queues.
  flotilla: >-
    Patterns are RE2, with an optional leading `^(?!...)`. Policies do not apply to SQS, Pub/Sub or key-ordered queues.
  reason: >-
    Flotilla is safer here: matching takes linear time, and a broad pattern does not discard another protocol's
    messages.

- id: default-vhost
  page: rabbitmq.md
  subject: Virtual host `/`
  real: It can be deleted.
  flotilla: It cannot be deleted.
  reason: It holds the other protocols' queues.
  untested: The scenarios with MQTT need it.

- id: mqtt-qos
  page: rabbitmq.md
  subject: A transient message to an MQTT subscriber
  real: It has QoS 0.
  flotilla: It has QoS 1, unless the subscription has QoS 0.
  reason: >-
    Flotilla is safer here: the confirmed message is replicated, and reaches sessions that are offline.

- id: mqtt-cc
  page: rabbitmq.md
  subject: >-
    `CC` and `BCC` keys of a message to `amq.topic`
  real: Their MQTT subscribers get the message under the name of the routing key.
  flotilla: They reach no MQTT subscriber.
  reason: >-
    RabbitMQ has a bug: the topic does not match the subscriber's filter, which MQTT forbids.

- id: stream-offsets
  page: rabbitmq-streams.md
  subject: An offset beyond the end
  real: The consumer skips all messages up to that offset.
  flotilla: The consumer begins at the end.
  reason: >-
    Flotilla is safer here: an offset from before a migration skips no new messages.

- id: stream-invalid-offset
  page: rabbitmq-streams.md
  subject: A malformed `x-stream-offset`
  real: The connection is closed with 541.
  flotilla: The channel is closed with 406.
  reason: >-
    RabbitMQ has a bug: its parser crashes.

- id: stream-consumer-count
  page: rabbitmq-streams.md
  subject: Consumer count in `queue.declare-ok`
  real: It is always 0.
  flotilla: It is the number of consumers.
  reason: >-
    RabbitMQ has a bug: it does not count them.

- id: stream-nested-headers
  page: rabbitmq-streams.md
  subject: Headers with an array or a table
  real: They are dropped, unless the name begins with `x-`.
  flotilla: They are kept.
  reason: >-
    Flotilla is safer here: it stores the whole message.

- id: management-statistics
  page: rabbitmq-management.md
  subject: Counts
  real: They are samples.
  flotilla: They are current.
  reason: >-
    Flotilla is safer here: a queue that is reported as empty has no messages from the last seconds.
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
  reason: >-
    Flotilla is safer here: looking at a message does not bring it closer to its delivery limit.

- id: management-empty-properties
  page: rabbitmq-management.md
  subject: A message without properties
  real: >-
    `properties` is an empty list.
  flotilla: >-
    `properties` is an empty object.
  reason: >-
    RabbitMQ has a bug: the type of the field varies.

- id: management-invalid-policies
  page: rabbitmq-management.md
  subject: A policy with an empty definition, or a number as `max-age`
  real: The status is 500.
  flotilla: The status is 400.
  reason: >-
    RabbitMQ has a bug: its validation crashes.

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
