- id: redelivery-count
  page: jms.md
  subject: Redelivery after a consumer ends
  real: >-
    The flag and the count can be lost, as for a durable STOMP subscription or after a later message was acknowledged.
  flotilla: Each delivery that the application may have seen counts.
  reason: >-
    Flotilla is safer: applications rely on the flag to detect duplicates.

- id: mixed-delivery-modes
  page: jms.md
  subject: Order of a backlog
  real: Persistent messages overtake non-persistent ones.
  flotilla: The order of the sends is kept.
  reason: >-
    Flotilla is safer: both kinds are in one log.

- id: requeue-position
  page: jms.md
  subject: A requeued message
  real: It overtakes earlier messages that a selector has skipped.
  flotilla: It keeps its place.
  reason: >-
    Flotilla is safer: the order of the sends is kept.

- id: group-priority
  page: jms.md
  subject: Priorities within a group
  real: A message overtakes earlier ones of its group.
  flotilla: A group keeps its order.
  reason: >-
    Flotilla is safer: applications use groups for order.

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
  reason: >-
    Flotilla is safer: it keeps the message.

- id: dead-letter-audit
  page: jms.md
  subject: Several subscriptions or virtual queues reject one message
  real: Only the first copy reaches `ActiveMQ.DLQ`.
  flotilla: Each copy does.
  reason: >-
    Flotilla is safer: ActiveMQ's duplicate audit loses the other copies.

- id: death-properties
  page: jms.md
  subject: Properties of a dead letter
  real: >-
    `dlqDeliveryFailureCause` is missing after a STOMP client's rejection.
  flotilla: It is always set. `x-first-death-*` and `x-last-death-*` are set too.
  reason: RabbitMQ clients and the redrive read the same dead letters, and need their origin and cause.

- id: send-to-wildcard
  page: jms.md
  subject: A send to a queue name with a wildcard
  real: It creates a queue with that literal name.
  flotilla: It is refused.
  reason: >-
    Flotilla is safer: the matching queues get no copy in ActiveMQ either.

- id: mixed-composite
  page: jms.md
  subject: A consumer of both queues and topics
  real: It gets only the kind of its first destination.
  flotilla: It gets the messages of all parts.
  reason: ActiveMQ silently ignores the other parts.

- id: queue-no-local
  page: jms.md
  subject: >-
    `noLocal` on a queue
  real: The consumer skips the messages of its connection.
  flotilla: It has no effect.
  reason: >-
    JMS leaves the option unspecified for queues, so a portable application cannot rely on it.

- id: selector-extensions
  page: jms.md
  subject: >-
    `XPATH` and `XQUERY` in a selector
  real: They are evaluated.
  flotilla: The selector is refused.
  reason: Each selector has a budget of steps for a message, within which the parsing of an XML body does not stay.

- id: selector-redelivery
  page: jms.md
  subject: >-
    `JMSRedelivered` and `JMSXDeliveryCount` in a selector
  real: They have their current values.
  flotilla: They are `NULL`.
  reason: A queue remembers which selectors match a message, so that it need not read a backlog from disk again.

- id: selector-arithmetic
  page: jms.md
  subject: Arithmetic on a string property in a topic's selector
  real: The producer's send fails.
  flotilla: The selector decides only for its own subscription.
  reason: >-
    Flotilla is safer: one subscriber cannot fail the sends to a topic.

- id: selector-cache
  page: jms.md
  subject: A selector whose text a STOMP client has used before
  real: It converts strings to numbers, as the STOMP client's does.
  flotilla: It follows the rules of JMS.
  reason: ActiveMQ has a bug, and caches both selectors under one text.

- id: composite-copies
  page: jms.md
  subject: One consumer gets two copies of a send to a composite destination
  real: An acknowledgement can fail.
  flotilla: Each copy is acknowledged by itself.
  reason: ActiveMQ has a bug, and confuses the copies because they have one message ID.

- id: browsed-group
  page: jms.md
  subject: A browser sees a message that is the first of its group for a consumer
  real: It can have `JMSXGroupFirstForConsumer`.
  flotilla: Only the consumer gets that property.
  reason: The property describes one delivery, and no group is assigned to a browser.

- id: refused-send
  page: jms.md
  subject: A send in a transaction is refused, and the destination is not temporary
  real: The commit applies the rest.
  flotilla: The commit rolls back.
  reason: >-
    Flotilla is safer: an asynchronous sender would commit the acknowledgement of a message whose result is lost.
  untested: Both servers refuse different sends. The tests of the front ends show it.

- id: slow-subscriber
  page: jms.md
  subject: A slow non-durable subscriber
  real: It blocks producers, or skips messages.
  flotilla: Its [subscription ends](#slow-subscribers).
  reason: >-
    Flotilla is safer: no client can stall a topic, and no loss goes unnoticed.
  untested: It takes many megabytes of messages. The tests of the front ends show it.

- id: many-queues
  page: jms.md
  subject: Number of queues and durable subscriptions
  real: It is limited by memory.
  flotilla: A broker holds thousands, not millions.
  reason: Each one is a replicated partition.
  untested: It is a matter of capacity.

- id: temporary-advisories
  page: openwire.md
  subject: Temporary destinations of other connections
  real: The client library is told of all.
  flotilla: >-
    It is told of those in the `JMSReplyTo` of its messages, and of those of the same user at the same broker. To send
    to another, add `jms.watchTopicAdvisories=false` to the URL.
  reason: >-
    Flotilla is safer: whoever knows the name can send to it.
  untested: A scenario learns of such a destination only from a message.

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

- id: settle-second
  page: amqp-1.0.md
  subject: The receiver settle mode `second`
  real: It is not granted.
  flotilla: It is granted.
  reason: >-
    Flotilla is safer: the client learns when its outcome is stored.

- id: dead-letter-expiry
  page: amqp-1.0.md
  subject: A dead letter from an AMQP 1.0 sender
  real: It keeps its expiry time, so that Qpid JMS discards it.
  flotilla: It has no expiry time.
  reason: ActiveMQ loses these dead letters.

- id: message-type-annotation
  page: amqp-1.0.md
  subject: The type of a message from another protocol
  real: >-
    `x-opt-jms-msg-type` is missing, so Qpid JMS gets map and stream messages as object messages.
  flotilla: Each message keeps its JMS type, also one without a body.
  reason: ActiveMQ's conversion loses the type.

- id: transformer-properties
  page: amqp-1.0.md
  subject: An AMQP 1.0 message in another protocol
  real: >-
    It is the encoded sections. With `transport.transformer=jms` it is converted. Both have `JMS_AMQP_*` properties.
  flotilla: It is converted, and has no such properties.
  reason: Flotilla stores the original sections beside the converted message, and needs no properties to restore them.

- id: error-closes
  page: stomp.md
  subject: After an `ERROR` frame
  real: The connection usually stays open.
  flotilla: It is closed.
  reason: STOMP 1.2 demands it, and a later `RECEIPT` would confirm the failed frame too.

- id: repeated-acknowledgement
  page: stomp.md
  subject: >-
    `ACK` or `NACK` of a message that is not outstanding
  real: It is an error.
  flotilla: It is ignored.
  reason: An error would close the connection, although the message is settled.

- id: foreign-acknowledgement
  page: stomp.md
  subject: >-
    `ACK` or `NACK` of a message whose ID an AMQP 1.0 client has chosen
  real: The connection may be closed.
  flotilla: The message is settled.
  reason: ActiveMQ has a bug with message IDs that do not have its own format.

- id: unknown-ack-mode
  page: stomp.md
  subject: An unknown value of `ack`
  real: It counts as `auto`.
  flotilla: It is an error.
  reason: >-
    Flotilla is safer: a misspelt `client` would lose messages.

- id: durable-without-client-id
  page: stomp.md
  subject: A durable subscription without `client-id`
  real: It gets a generated client ID.
  flotilla: It is refused.
  reason: >-
    Flotilla is safer: nobody could resume or delete that subscription.

- id: stomp-group-headers
  page: stomp.md
  subject: >-
    `JMSXGroupID`, `JMSXGroupSeq` and `JMSXDeliveryCount`
  real: They are missing from a `MESSAGE` frame.
  flotilla: They are present if they apply.
  reason: ActiveMQ loses the group of a message that a STOMP client forwards.

- id: structured-bodies
  page: stomp.md
  subject: Map and stream messages
  real: Without the header `transformation`, the body is empty.
  flotilla: The body is JSON.
  reason: ActiveMQ loses the body.

- id: verbatim-headers
  page: stomp.md
  subject: >-
    `reply-to` without a prefix, and `content-length` of a text message
  real: They are passed on as properties.
  flotilla: >-
    `reply-to` names a queue, and arrives as `/queue/NAME`. A text has no `content-length`.
  reason: Clients of other protocols can reply, and a forwarded text stays a text.
