- id: redelivery-count
  page: jms.md
  subject: Redelivery after a consumer ends
  real: >-
    The flag and the count can be lost, as for a durable STOMP subscription or after a later message was acknowledged.
  flotilla: Each delivery that the application may have seen counts.
  reason: Applications rely on the flag to detect duplicates.

- id: mixed-delivery-modes
  page: jms.md
  subject: Order of a backlog
  real: Persistent messages overtake non-persistent ones.
  flotilla: The order of the sends is kept.
  reason: Both kinds are in one log. JMS defines no order between them.

- id: requeue-position
  page: jms.md
  subject: A requeued message
  real: It overtakes earlier messages that a selector has skipped.
  flotilla: It keeps its place.
  reason: A queue delivers in the order of the sends.

- id: group-priority
  page: jms.md
  subject: Priorities within a group
  real: A message overtakes earlier ones of its group.
  flotilla: A group keeps its order.
  reason: Applications use groups for order, and ActiveMQ keeps it too without `prioritizedMessages`.

- id: browser-order
  page: jms.md
  subject: Order in a browser
  real: With `prioritizedMessages` it is by priority.
  flotilla: It is the order of arrival, as in ActiveMQ's default.
  reason: A browser reads the replicated log in pages, and holds no copy of the queue.

- id: scheduled-position
  page: jms.md
  subject: A scheduled message in a queue with a backlog
  real: It joins the end when it is due.
  flotilla: It goes ahead of the backlog when it is due.
  reason: >-
    A message keeps the position in the replicated log that its send has given it, and a queue delivers by position.

- id: transient-dead-letters
  page: jms.md
  subject: A rejected non-persistent message
  real: It is dropped.
  flotilla: It goes to `ActiveMQ.DLQ`.
  reason: A queue stores both kinds of messages alike. ActiveMQ keeps it with `processNonPersistent`.

- id: expiry-at-head
  page: jms.md
  subject: An expired message behind others that nobody consumes
  real: A periodic check moves it to `ActiveMQ.DLQ`.
  flotilla: It moves there when it reaches the head of its queue. Deleting the queue before then discards it.
  reason: A queue reads its log in order, and does not keep the backlog in memory.
  clients: deadletters/expiry-behind-backlog-openwire

- id: dead-letter-audit
  page: jms.md
  subject: Several subscriptions or virtual queues reject one message
  real: Only the first copy reaches `ActiveMQ.DLQ`.
  flotilla: Each copy does.
  reason: Each copy can be redriven to its own queue.

- id: death-properties
  page: jms.md
  subject: Properties of a dead letter
  real: >-
    `dlqDeliveryFailureCause` is missing after a STOMP client's rejection.
  flotilla: It is always set. `x-first-death-*` and `x-last-death-*` are set too.
  reason: RabbitMQ clients and the redrive read the same dead letters, and need their origin and cause.

- id: mixed-composite
  page: jms.md
  subject: A consumer of both queues and topics
  real: It gets only the kind of its first destination.
  flotilla: It gets the messages of all parts.
  reason: Each part is consumed as it would be alone.

- id: selector-extensions
  page: jms.md
  subject: >-
    `XPATH`, `XQUERY` and functions such as `REGEX` in a selector
  real: They are evaluated.
  flotilla: Creating the consumer throws `InvalidSelectorException`.
  reason: >-
    Each selector has a budget of memory and of steps for a message, which XML parsers and regular expressions exceed.
  clients: selectors/extensions-openwire

- id: selector-redelivery
  page: jms.md
  subject: >-
    `JMSRedelivered` and `JMSXDeliveryCount` in a queue's selector
  real: They have their current values.
  flotilla: They are `FALSE` and 1, so a requeued message matches the same selectors as before.
  reason: A queue remembers which selectors match a message, so that it need not read a backlog from disk again.
  clients: selectors/redelivered-openwire

- id: selector-arithmetic
  page: jms.md
  subject: Arithmetic on a string property in a topic's selector
  real: The producer's send fails.
  flotilla: The selector decides only for its own subscription.
  reason: The outcome of a send does not depend on a subscriber's selector.

- id: selector-cache
  page: jms.md
  subject: A selector whose text a STOMP client has used before
  real: It converts strings to numbers, as the STOMP client's does.
  flotilla: It follows the rules of JMS.
  reason: Each consumer has its own selector, whereas ActiveMQ caches selectors by their text.

- id: composite-copies
  page: jms.md
  subject: One consumer gets two copies of a send to a composite destination
  real: An acknowledgement can fail, and a browser lists only one copy.
  flotilla: Each copy is listed and acknowledged by itself.
  reason: An acknowledgement names a delivery, whereas in ActiveMQ it names the message ID that both copies have.

- id: browsed-group
  page: jms.md
  subject: A browser sees a message that is the first of its group for a consumer
  real: It can have `JMSXGroupFirstForConsumer`.
  flotilla: Only the consumer gets that property.
  reason: The property describes one delivery, and no group is assigned to a browser.

- id: closing-first
  page: jms.md
  subject: The first message of a group has a negative `JMSXGroupSeq`
  real: The group stays open.
  flotilla: The group is closed, so its next message has `JMSXGroupFirstForConsumer` again.
  reason: The number has the same meaning in each message of a group.

- id: refused-send
  page: jms.md
  subject: A send in a transaction is refused, and the destination is not temporary
  real: The commit applies the rest.
  flotilla: The commit rolls back, unless the send was a synchronous one of OpenWire.
  reason: The sender would otherwise commit the acknowledgement of a message whose result is lost.
  clients: transactions/refused-asynchronous-send-openwire

- id: slow-subscriber
  page: jms.md
  subject: A slow non-durable subscriber
  real: It blocks producers, or skips messages.
  flotilla: Its [subscription ends](#slow-subscribers).
  reason: One client cannot stall a topic, and a subscriber learns that it has missed messages.
  untested: It takes many megabytes of messages.
  clients: TestSlowSubscriber in scripts/conformance/jms

- id: many-queues
  page: jms.md
  subject: Number of queues and durable subscriptions
  real: It is limited by memory.
  flotilla: A broker holds thousands, not millions.
  reason: Each one is a replicated partition.
  untested: It is a matter of capacity.

- id: retroactive
  page: jms.md
  subject: A retroactive consumer
  real: It first gets the topic's last message with `ActiveMQ.Retain`, and what a configured recovery policy has kept.
  flotilla: It gets only later messages, as in ActiveMQ without either. Use a durable subscription.
  reason: A topic has no storage of its own.
  clients: topics/retained-openwire and topics/retroactive-openwire

- id: advisories
  page: jms.md
  subject: Advisory topics
  real: They report connections, consumers and other events.
  flotilla: A consumer of them gets nothing.
  reason: These events are local to each broker. The admin API and the metrics describe the whole cluster.
  clients: destinations/advisories-openwire

- id: cron
  page: jms.md
  subject: >-
    `AMQ_SCHEDULED_CRON`, or a negative `AMQ_SCHEDULED_REPEAT`
  real: The message repeats until its job is removed.
  flotilla: The send throws `JMSException`.
  reason: The send stores all copies of a scheduled message, so their number must be finite.
  clients: scheduling/cron-openwire

- id: durable-composite
  page: jms.md
  subject: A durable subscription to a composite destination
  real: It covers all parts.
  flotilla: Creating it throws `JMSException`. Use a wildcard, or one subscription for each topic.
  reason: A subscription is stored with one topic, whose permissions apply to it.
  clients: topics/durable-composite-openwire

- id: reserved-names
  page: jms.md
  subject: A new queue whose name begins with `amq.` or `jms.subscription.`
  real: It is created.
  flotilla: Its use throws `InvalidDestinationException`.
  reason: These names belong to RabbitMQ's generated queues and to subscriptions.
  clients: destinations/reserved-name-openwire

- id: invalid-schedule
  page: jms.md
  subject: A synchronous send in a transaction exceeds the limit on `AMQ_SCHEDULED_REPEAT`
  real: The commit throws, and applies the rest.
  flotilla: The send throws, and the commit applies the rest.
  reason: A message is validated when it arrives.

- id: unusual-wildcards
  page: jms.md
  subject: The word `#` in a topic's pattern, or words after `>`
  real: The pattern matches fewer names.
  flotilla: Both match any number of words.
  reason: RabbitMQ's clients use `#` on the same topics.

- id: wildcard-in-send
  page: jms.md
  subject: A send to a name with a wildcard, such as `a.*`
  real: It also reaches some patterns that overlap with the name, such as `a.b.>`.
  flotilla: It reaches the patterns that match the name literally.
  reason: Wildcards are defined only for consumers.

- id: selector-precedence
  page: jms.md
  subject: >-
    `NOT a = 1` in a selector
  real: It means `(NOT a) = 1`, which is never true.
  flotilla: It means `NOT (a = 1)`.
  reason: This is the precedence of SQL-92, on which selectors are based.

- id: selector-numbers
  page: jms.md
  subject: Numbers of different sizes in a selector
  real: >-
    An `int` overflows at 32 bits, and some pairs of types are never equal, such as an `int` and a `byte` on its right.
  flotilla: Integers have 64 bits, and all numbers compare by value.
  reason: A selector has the same result for each protocol's numeric types.

- id: temporary-advisories
  page: openwire.md
  subject: Temporary destinations of other connections
  real: The client library is told of all.
  flotilla: >-
    It is told of those in the `JMSReplyTo` of its messages, and of those of the same user at the same broker. A send to
    another throws `InvalidDestinationException`, unless the URL has `jms.watchTopicAdvisories=false`.
  reason: Whoever knows the name can send to it.
  clients: destinations/unannounced-temporary-openwire

- id: container-id
  page: amqp-1.0.md
  subject: Two connections with one container ID
  real: The second is refused.
  flotilla: It is refused only if both ask for `sole-connection-for-container`, as Qpid JMS does.
  reason: The specification and RabbitMQ let a container have several connections.

- id: error-conditions
  page: amqp-1.0.md
  subject: A missing temporary destination, or a subscription in use
  real: The error is `amqp:internal-error`.
  flotilla: It is `amqp:not-found` or `amqp:resource-locked`. Qpid JMS throws a subclass of ActiveMQ's exception.
  reason: Clients retry after an internal error, which cannot help here.
  clients: destinations/temporary-queue-qpid and topics/durable-amqp

- id: undecodable-frame
  page: amqp-1.0.md
  subject: After a frame that cannot be decoded
  real: The socket stays open.
  flotilla: The broker sends `close`, and shuts down its side of the socket.
  reason: The broker reads no further frames, so it does not wait for the client's `close`.

- id: settle-second
  page: amqp-1.0.md
  subject: The receiver settle mode `second`
  real: It is not granted.
  flotilla: It is granted.
  reason: The client learns when its outcome is stored.

- id: dead-letter-expiry
  page: amqp-1.0.md
  subject: A dead letter from an AMQP 1.0 sender
  real: It keeps its expiry time, so that Qpid JMS discards it.
  flotilla: It has no expiry time.
  reason: A dead letter stays readable, whichever protocol has sent it.

- id: message-type-annotation
  page: amqp-1.0.md
  subject: The type of a message from another protocol
  real: >-
    `x-opt-jms-msg-type` is missing, so Qpid JMS gets map and stream messages as object messages.
  flotilla: Each message keeps its JMS type, also one without a body.
  reason: The JMS mapping of AMQP defines the annotation for all messages.
  clients: messages/types-openwire

- id: transformer-properties
  page: amqp-1.0.md
  subject: An AMQP 1.0 message in another protocol
  real: It is the encoded sections. With `transport.transformer=jms` it is converted. Both have `JMS_AMQP_*` properties.
  flotilla: It is converted, and has no such properties.
  reason: Flotilla stores the original sections beside the converted message, and needs no properties to restore them.
  clients: messages/unconverted-openwire

- id: error-closes
  page: stomp.md
  subject: After the `ERROR` for a `SEND` without a `receipt`, a failed `COMMIT` or a limit
  real: The connection stays open.
  flotilla: It is [closed](#errors), and unacknowledged messages are redelivered.
  reason: A later `RECEIPT` would confirm the failed frame too. STOMP 1.2 prescribes the close.
  clients: TestStompPy in scripts/conformance/jms

- id: repeated-acknowledgement
  page: stomp.md
  subject: >-
    `ACK` or `NACK` of a message that is not outstanding
  real: It is an error.
  flotilla: It is ignored.
  reason: The message is settled already, or will be redelivered.

- id: foreign-acknowledgement
  page: stomp.md
  subject: >-
    `ACK` or `NACK` of a message whose ID an AMQP 1.0 client has chosen
  real: The connection may be closed.
  flotilla: The message is settled.
  reason: An acknowledgement does not depend on the format of the message ID.

- id: durable-without-client-id
  page: stomp.md
  subject: A durable subscription without `client-id`
  real: It stays until it is unsubscribed.
  flotilla: It is deleted after an hour without a consumer.
  reason: Its client ID is generated, so each connection of such a client would leave a partition behind.
  untested: It takes an hour.

- id: stomp-group-headers
  page: stomp.md
  subject: >-
    `JMSXGroupID`, `JMSXGroupSeq` and `JMSXDeliveryCount`
  real: They are missing from a `MESSAGE` frame.
  flotilla: They are present if they apply.
  reason: A message that a STOMP client forwards keeps its group.

- id: structured-bodies
  page: stomp.md
  subject: Map and stream messages
  real: Without the header `transformation`, the body is empty.
  flotilla: The body is JSON, or has the transformation with which it was sent.
  reason: A STOMP client can read the body without a further header.

- id: object-transformation
  page: stomp.md
  subject: >-
    `transformation` to or from an object message
  real: The body is converted if the broker has the object's Java class, and trusts its package.
  flotilla: The body stays as it is, and the message has the header `transformation-error`.
  reason: The broker runs no Java classes, and never decodes a serialised object.
  clients: transformations/objects

- id: verbatim-headers
  page: stomp.md
  subject: >-
    `reply-to` without a prefix, and `content-length` of a text message
  real: They are passed on as properties.
  flotilla: >-
    `reply-to` names a queue, and arrives as `/queue/NAME`. A text has no `content-length`.
  reason: Clients of other protocols can reply, and a forwarded text stays a text.

- id: selector-conversion
  page: stomp.md
  subject: Headers as numbers and Booleans in a selector
  real: >-
    A header is converted only in a comparison, to the type of the other operand. `2.5` is then no number beside `1`.
  flotilla: It is converted wherever a number or a condition is expected.
  reason: STOMP has no other way to send a number or a Boolean.
