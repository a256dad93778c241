# Publishing

- id: no-matching-subscribers
  page: mqtt.md
  subject: A message without subscribers
  real: PUBACK has the reason code 0x10.
  flotilla: PUBACK reports success.
  reason: The message is a record in a topic, which other protocols can read at any time.

- id: delivery-before-the-release
  page: mqtt.md
  subject: A message with QoS 2
  real: Subscribers get it after the publisher's PUBREL.
  flotilla: Subscribers get it once it is stored, and only once.
  reason: The replicated log must have the message before PUBREC, and subscribers read that log. The standard allows both.

- id: refused-message-before-5
  page: mqtt.md
  subject: A message that an ACL denies, with QoS 0 or before version 5
  real: It is acknowledged and dropped.
  flotilla: The connection is closed.
  reason: Flotilla is safer here, because the client does not take a lost message for a stored one.
  untested: The servers of the comparison have no ACLs.

- id: control-topics
  page: mqtt.md
  subject: A message to `$CONTROL/`
  real: It goes to a plugin. Without one, it is acknowledged and dropped.
  flotilla: It is dropped, and version 5 reports 0x87.
  reason: Flotilla is safer here, because the client learns that its command had no effect.

- id: payload-is-not-utf-8
  page: mqtt.md
  subject: A payload that is marked as UTF-8 and is not
  real: It is delivered.
  flotilla: It is refused with 0x99.
  reason: Flotilla is safer here, because a subscriber may disconnect on such a message.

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
  flotilla: The [limit of its topic](#limits) decides.
  reason: Each topic has a limit of its own, which can change while the client is connected.

# Subscriptions

- id: overlapping-subscriptions
  page: mqtt.md
  subject: Overlapping subscriptions
  real: Version 5 gets a copy for each. Earlier versions get one copy, with the QoS of the first match.
  flotilla: The client gets one copy, with the highest QoS and all subscription identifiers.
  reason: A session has one position in each partition. The standard allows one copy, and requires the highest QoS.

- id: replaced-options
  page: mqtt.md
  subject: A second SUBSCRIBE to a filter
  real: No Local and Retain As Published keep their first values.
  flotilla: All options are replaced.
  reason: Mosquitto has a bug, and violates MQTT-3.8.4-3.

- id: own-retained-message
  page: mqtt.md
  subject: No Local and the client's own retained message
  real: A new subscription gets it.
  flotilla: A new subscription does not get it.
  reason: Mosquitto has a bug, and violates MQTT-3.8.3-3.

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
  reason: Flotilla is safer here, because no message waits for a member that may never return.

- id: unacknowledged-shared-message
  page: mqtt.md
  subject: A member that leaves before its PUBACK
  real: The message stays with the member's session, and ends with it.
  flotilla: The next connected member gets it as a new message.
  reason: Flotilla is safer here, because the message is not lost.

# Deliveries and sessions

- id: queue-limit
  page: mqtt.md
  subject: The backlog of a session
  real: Messages beyond `max_queued_messages`, 1,000 by default, are dropped.
  flotilla: It is limited only by the retention of the topics.
  reason: Flotilla is safer here, because it drops no acknowledged message.

- id: options-of-a-backlog
  page: mqtt.md
  subject: Unsent messages when a subscription changes
  real: They keep the old options, and are also sent after UNSUBSCRIBE.
  flotilla: They may get the new identifier or a higher QoS, and may be dropped after UNSUBSCRIBE.
  reason: A backlog is a position in the replicated log, and is matched when it is read.

- id: unsent-retained-messages
  page: mqtt.md
  subject: Retained messages that were not yet sent when a connection ends
  real: The session gets them when it resumes.
  flotilla: The client gets them when it subscribes again.
  reason: Each session would otherwise replicate a list of all retained messages that it matches.

- id: qos-0-behind-the-window
  page: mqtt.md
  subject: QoS 0 while other messages wait for the Receive Maximum
  real: It overtakes them.
  flotilla: It waits behind them.
  reason: A session reads each partition in order. The standard allows both.

- id: window-after-a-reconnect
  page: mqtt.md
  subject: Unacknowledged messages beyond the Receive Maximum of a new connection
  real: All are sent again at once.
  flotilla: The limit applies to them.
  reason: Mosquitto has a bug, and violates MQTT-3.3.4-9.

- id: window-after-a-skipped-message
  page: mqtt.md
  subject: A PUBREC with an error, or a message above the subscriber's Maximum Packet Size
  real: It can count against the Receive Maximum until the client reconnects.
  flotilla: The delivery is complete.
  reason: Mosquitto has a bug that stops all deliveries with QoS 1 and 2.

- id: expiry-in-flight
  page: mqtt.md
  subject: A message that expires after it was sent and before its acknowledgement
  real: It is not sent again.
  flotilla: It is sent again after a reconnect.
  reason: Mosquitto has a bug, and violates MQTT-4.4.0-1.

- id: outgoing-aliases
  page: mqtt.md
  subject: Topic aliases in deliveries
  real: There are none.
  flotilla: They are used up to the client's Topic Alias Maximum.
  reason: The client has asked for them, and they save bandwidth.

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
  flotilla: It is published.
  reason: Mosquitto has a bug, and violates MQTT-3.1.2-8.

- id: will-at-the-end-of-a-session
  page: mqtt.md
  subject: A delayed will whose session ends by a clean start, or with its connection
  real: A clean start drops it. Otherwise it waits for the whole delay.
  flotilla: It is published when the session ends.
  reason: Mosquitto has a bug, and violates MQTT-3.1.2-8.

- id: disconnect-with-an-error
  page: mqtt.md
  subject: DISCONNECT with an error code
  real: The will is dropped.
  flotilla: The will is published.
  reason: Mosquitto has a bug. By MQTT-3.1.2-8, only the code 0x00 deletes the will.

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
  reason: The heap and the sockets before a login belong to all tenants. The [metrics](../operating/monitoring.md) have them.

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
  subject: The codes for an unknown packet ID, the topic alias 0, an empty topic or SUBSCRIBE, and invalid options or properties
  real: They are 0x00, 0x81 or 0x82.
  flotilla: They are 0x92, 0x94, 0x81 or 0x82, as the standard names them.
  reason: Mosquitto deviates from the standard.

- id: tolerated-errors
  page: mqtt.md
  subject: A subscription identifier in a client's PUBLISH, and a share name that is empty or has a wildcard
  real: They are accepted.
  flotilla: The connection is closed.
  reason: Mosquitto has a bug, and does not check MQTT-3.3.4-6, MQTT-4.8.2-1 and MQTT-4.8.2-2.

- id: default-limits
  page: mqtt.md
  subject: The default limits
  real: They are 20 unacknowledged messages, 10 topic aliases, 200 topic levels and packets of 256 MiB.
  flotilla: They are 1,024 messages, 64 aliases, any number of levels and packets of 4 MiB.
  reason: Each acknowledgement waits for a quorum, so throughput needs a larger window. Each message is replicated as a whole.

- id: sizes-of-session-state
  page: mqtt.md
  subject: The sizes of a client ID, a filter and a will
  real: Each field may have 65,535 bytes.
  flotilla: They have [lower limits](#limits).
  reason: Sessions are replicated, and each replica keeps them in memory.
