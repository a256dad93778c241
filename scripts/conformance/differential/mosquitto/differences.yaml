# Publishing

- id: no-matching-subscribers
  page: mqtt.md
  subject: A message without subscribers
  real: PUBACK has the reason code 0x10.
  flotilla: PUBACK reports success.
  reason: The message is a record in a topic, which other protocols can read at any time.
  clients: scripts/conformance/mqtt, TestDifferences/no_subscribers

- id: delivery-before-the-release
  page: mqtt.md
  subject: A message with QoS 2
  real: Subscribers get it after the publisher's PUBREL.
  flotilla: Subscribers get it once it is stored, and only once.
  reason: The replicated log must have the message before PUBREC, and subscribers read that log. The standard allows
    both.

- id: refused-message-before-5
  page: mqtt.md
  subject: A message with QoS 1 or 2 that an ACL denies, before version 5
  real: It is acknowledged and dropped.
  flotilla: The connection is closed. A client that repeats the message is disconnected each time.
  reason: An acknowledgement means that the message is stored, and these versions have no negative one.
  clients: scripts/conformance/mqtt, TestACLDifferences/denied_message

- id: control-topics
  page: mqtt.md
  subject: A message to `$CONTROL/`
  real: It goes to a plugin. Without one, it is acknowledged and dropped.
  flotilla: It is dropped, and version 5 reports 0x87.
  reason: There are no plugins, and the code 0x00 means that a message is stored.

- id: user-without-acls
  page: mqtt.md
  subject: A user whom no ACL allows any topic
  real: The client connects, and its messages are dropped.
  flotilla: It cannot connect. An open connection ends at a message whose refusal cannot be reported.
  reason: A session takes replicated state, which needs a permission.
  untested: All users of the comparison have an ACL.
  clients: scripts/conformance/mqtt, TestACLDifferences/user_without_acls

- id: explicit-payload-format
  page: mqtt.md
  subject: The Payload Format Indicator 0
  real: Subscribers get the property.
  flotilla: Subscribers get no such property.
  reason: The standard gives both the same meaning, and a record has no header for a default value.

- id: packet-above-the-limit
  page: mqtt.md
  subject: A PUBLISH above the Maximum Packet Size in CONNACK
  real: The connection is closed with 0x95.
  flotilla: The message is refused with 0x83, and the connection stays open. With QoS 0 or above 16 MiB, it is closed.
  reason: Paho ignores the limit, and after a disconnection repeats the message ahead of all later ones.

# Subscriptions

- id: overlapping-subscriptions
  page: mqtt.md
  subject: Overlapping subscriptions
  real: Version 5 gets a copy for each. Earlier versions get one copy, with the QoS of the first match.
  flotilla: The client gets one copy, with the highest QoS and all subscription identifiers.
  reason: A session has one position in each partition. The standard allows one copy, and requires the highest QoS.
  clients: scripts/conformance/mqtt, TestDifferences/overlap

- id: filter-beyond-the-acls
  page: mqtt.md
  subject: A filter that is wider than the user's ACLs
  real: With `acl_file`, it is granted, and only the permitted messages are delivered.
  flotilla: SUBACK refuses it. One ACL must [cover the whole filter](#security).
  reason: Every protocol checks the permission to read when a consumer subscribes.
  clients: scripts/conformance/mqtt, TestACLDifferences/wide_filter

- id: replaced-options
  page: mqtt.md
  subject: A second SUBSCRIBE to a filter
  real: No Local and Retain As Published keep their first values.
  flotilla: All options are replaced.
  reason: MQTT-3.8.4-3 replaces the whole subscription.

- id: order-of-retained-messages
  page: mqtt.md
  subject: The order of retained messages
  real: It depends on when each topic level was first used.
  flotilla: They are sorted by topic name.
  reason: All replicas must have the same order, also after a restart. The standard defines none.

- id: offline-members
  page: mqtt.md
  subject: An offline member of a shared subscription
  real: It gets its turn. Its messages wait for it, and those with QoS 0 are dropped.
  flotilla: The connected members get all messages. Without any, messages of every QoS wait.
  reason: A shared subscription has one position in the log for all members.

- id: unacknowledged-shared-message
  page: mqtt.md
  subject: A member that leaves before its PUBACK
  real: The message stays with the member's session, and ends with it.
  flotilla: The next connected member gets it as a new message.
  reason: A message belongs to the shared subscription until it is acknowledged.
  clients: scripts/conformance/mqtt, TestDifferences/shared

- id: shared-dollar-topics
  page: mqtt.md
  subject: A shared subscription whose filter begins with `$`
  real: It is granted, and matches nothing.
  flotilla: It matches as any other subscription does, except for the statistics.
  reason: Members can then share [`$topic/NAME`](#use-any-topic).

# Deliveries and sessions

- id: queue-limit
  page: mqtt.md
  subject: The backlog of a session
  real: It is kept for any time, up to `max_queued_messages`, which is 1,000 by default.
  flotilla: It has any length, and is kept for its topic's retention.
  reason: A backlog is a position in the log.
  clients: scripts/conformance/mqtt, TestDifferences/long_backlog

- id: options-of-a-backlog
  page: mqtt.md
  subject: Unsent messages when a subscription changes
  real: They keep the old options, and are also sent after UNSUBSCRIBE.
  flotilla: They may get the new identifier or a higher QoS, and may be dropped after UNSUBSCRIBE.
  reason: A backlog is a position in the replicated log, and is matched when it is read.
  clients: scripts/conformance/mqtt, TestDifferences/unsubscribed_backlog

- id: unsent-retained-messages
  page: mqtt.md
  subject: Retained messages that were not yet sent when a connection ends
  real: The session gets them when it resumes.
  flotilla: It gets them with the DUP flag, up to 1,024 messages or about 256 KiB, or 16 KiB while the pool
    `mqtt_queues` is full. For more, or after a crash of its
    broker, the client must subscribe again.
  reason: A session replicates them as unacknowledged deliveries when its connection ends.
  clients: scripts/conformance/mqtt, TestDifferences/unsent_retained

- id: qos-0-behind-the-window
  page: mqtt.md
  subject: QoS 0 while other messages wait for the Receive Maximum
  real: It overtakes them.
  flotilla: It waits behind them.
  reason: A session reads each partition in order. The standard allows both.
  clients: scripts/conformance/mqtt, TestDifferences/full_window

- id: window-after-a-reconnect
  page: mqtt.md
  subject: Unacknowledged messages beyond the Receive Maximum of a new connection
  real: All are sent again at once.
  flotilla: The limit applies to them.
  reason: MQTT-3.3.4-9 applies the limit to each connection.

- id: window-after-a-skipped-message
  page: mqtt.md
  subject: A PUBREC with an error, or a message above the subscriber's Maximum Packet Size
  real: It can count against the Receive Maximum until the client reconnects.
  flotilla: The delivery is complete.
  reason: The standard ends the delivery in both cases.

- id: expiry-in-flight
  page: mqtt.md
  subject: A message with QoS 2 that expires between its PUBLISH and the PUBREC
  real: The next connection gets nothing.
  flotilla: The next connection gets a PUBREL.
  reason: A client that remembers the packet ID would take a later message for a duplicate.

- id: handover
  page: mqtt.md
  subject: A connection with the client ID of an open one
  real: The old connection is closed at once.
  flotilla: The old connection first [handles the packets that have arrived](#guarantees).
  reason: The two can be at different brokers, and the client's messages must stay in order.
  untested: The outcome in Mosquitto depends on which socket it reads first.

# Wills

- id: will-at-a-takeover
  page: mqtt.md
  subject: A will without a delay, when another connection resumes the session
  real: It is dropped.
  flotilla: It is published, before any message of the new connection.
  reason: MQTT-3.1.2-8 publishes the will of any connection that ends without DISCONNECT.
  clients: scripts/conformance/mqtt, TestDifferences/will_at_takeover

- id: will-at-the-end-of-a-session
  page: mqtt.md
  subject: A delayed will whose session ends by a clean start, or with its connection
  real: A clean start drops it. Otherwise it waits for the whole delay.
  flotilla: It is published when the session ends.
  reason: A will is part of its session, as in MQTT-3.1.2-8. A session that lasts for the delay and is resumed
    suppresses it.
  clients: scripts/conformance/mqtt, TestDifferences/will_delay

- id: own-will
  page: mqtt.md
  subject: A client that subscribes to its own will
  real: The will is sent on the closing connection, and repeated on the next one.
  flotilla: The will is first sent on the next connection.
  reason: A will is published only after the end of its connection has been replicated.

# Statistics

- id: statistics-of-the-process
  page: mqtt.md
  subject: The topics below `$SYS/broker/`
  real: There are `heap/` and `load/sockets/`, but no `messages/inflight`.
  flotilla: There is `messages/inflight`, which Mosquitto's manual lists, but neither of the others.
  reason: The heap and the sockets before a login belong to all tenants. The [metrics](../operating/monitoring.md) have
    them.

- id: statistics-are-not-stored
  page: mqtt.md
  subject: Statistics for a slow or offline session
  real: Each value is queued, and repeated until it is acknowledged.
  flotilla: The client gets the latest value, and none is repeated.
  reason: Statistics are not written to the log, and the session may resume at a broker that has other figures.

# Errors and limits

- id: reason-for-closing
  page: mqtt.md
  subject: An invalid CONNECT, an expired keep-alive and some invalid packets, in version 5
  real: The connection is closed without a packet.
  flotilla: CONNACK or DISCONNECT first gives the reason code.
  reason: The standard provides for it, and the client can report the cause.

- id: reason-strings
  page: mqtt.md
  subject: Reason strings
  real: There are none.
  flotilla: Errors have one, unless the client has turned problem information off.
  reason: One code has several causes, such as the limits of a tenant and of a topic.

- id: reason-codes
  page: mqtt.md
  subject: The code that ends a connection after the topic alias 0, an empty topic or SUBSCRIBE, or invalid options or
    properties
  real: It is 0x81 or 0x82.
  flotilla: It is 0x94, 0x81 or 0x82.
  reason: These are the codes that the standard names.

- id: default-limits
  page: mqtt.md
  subject: The default limits
  real: They are 20 unacknowledged messages, 10 topic aliases, 200 topic levels and packets of 256 MiB.
  flotilla: They are 1,024 messages, 64 aliases, any number of levels and packets of 4 MiB.
  reason: Each acknowledgement waits for a quorum, so throughput needs a larger window. Each message is replicated as a
    whole.
  clients: scripts/conformance/mqtt, TestDifferences/large_message

- id: sizes-of-session-state
  page: mqtt.md
  subject: The sizes of a client ID, a filter and a will
  real: Each field may have 65,535 bytes.
  flotilla: They have [lower limits](#limits).
  reason: Sessions are replicated, and each replica keeps them in memory.
  clients: scripts/conformance/mqtt, TestDifferences/long_names
