- id: failover-choice
  page: pulsar.md
  subject: The active Failover consumer of a non-partitioned topic, among those of equal priority
  real: A hash of the names chooses it, so a new consumer can take over.
  flotilla: The consumer that subscribed first stays active.
  reason: A takeover delivers unacknowledged messages again.
  untested: Pulsar's choice depends on the topic's name, which differs in each run.

- id: key-choice
  page: pulsar.md
  subject: The consumer of a key in a Key_Shared subscription without sticky ranges
  real: A hash ring over the consumers' names chooses it.
  flotilla: Rendezvous hashing over the connected consumers chooses it.
  reason: The protocol leaves the choice to the broker. Both move only the keys of a consumer that joins or leaves.
  untested: Clients cannot rely on either choice.

- id: batch-ordering-key
  page: pulsar.md
  subject: A batch from Go's default batcher whose messages have an ordering key, in a Key_Shared subscription
  real: It goes by the first message's key, because the client leaves the ordering key out of the batch's metadata.
  flotilla: It goes by the first message's ordering key.
  reason: Messages with one ordering key reach one consumer, whether they are batched or not.
  clients: subscriptions/sticky-keys-and-batches

- id: aborted-go-sends
  page: pulsar.md
  subject: Messages that the Go client has sent in an aborted transaction
  real: They are delivered after the abort.
  flotilla: They are never delivered.
  reason: Flotilla goes by the transaction in the send command, which the Go client does not repeat in the metadata.
  clients: transactions/commit-and-abort

- id: aborted-go-index-acks
  page: pulsar.md
  subject: A batch index that the Go client has acknowledged in an aborted transaction
  real: The message is not delivered again.
  flotilla: It is delivered again.
  reason: An abort undoes all acknowledgements of its transaction, whichever client has sent them.

- id: cumulative-conflicts
  page: pulsar.md
  subject: >-
    An individual acknowledgement in a transaction, of a message that an open transaction has acknowledged cumulatively
    before a leader change, or around more than 64 individual ones
  real: It is accepted.
  flotilla: It gets `TransactionConflict`.
  reason: The replicated state does not say which of a transaction's messages were acknowledged cumulatively.
  untested: The Go client has no cumulative acknowledgements in transactions.

- id: index-acks-stored
  page: pulsar.md
  subject: Batch-index acknowledgements when a topic is unloaded
  real: They can be lost, and the whole batch is delivered again.
  flotilla: They are stored like other acknowledgements.
  reason: A cursor counts messages, so a batch index needs no separate state.

- id: chunk-pause
  page: pulsar.md
  subject: A negatively acknowledged chunked message in a Shared or Key_Shared subscription
  real: It is delivered again at once.
  flotilla: It is delivered again after 300 ms, and the messages that are queued behind it wait too.
  reason: >-
    Java's client asks for a message again when it moves it to the dead-letter topic, and the
    pause lets its acknowledgement arrive first.
  untested: Scenarios do not measure times.

- id: duplicate-chunks
  page: pulsar.md
  subject: A duplicate of a chunked message
  real: All chunks but the last are stored, and the Go client reports the message as stored.
  flotilla: No chunk is stored, and each receipt reports a duplicate.
  reason: Pulsar leaves chunks in the backlog that never form a message.

- id: creation-at-lookup
  page: pulsar.md
  subject: Looking up a missing non-partitioned topic within a minute of asking for its partitions
  real: The producer or consumer that follows the lookup creates the topic.
  flotilla: The lookup creates it. Neither request does so alone.
  reason: Only an existing topic has a leader that the lookup can name.

- id: frozen-consumers
  page: pulsar.md
  subject: A consumer with an Avro definition under `ALWAYS_INCOMPATIBLE`
  real: It is refused, even if it has the topic's own schema.
  flotilla: It is admitted if it can read the latest version.
  reason: Pulsar applies the ban on new versions to consumers, which register none.

- id: invalid-default
  page: pulsar.md
  subject: An Avro field whose default does not fit its type
  real: The first producer registers the schema, and all later ones get `UnknownError`.
  flotilla: The field counts as having no default.
  reason: Pulsar validates defaults only when it compares versions.

- id: invalid-consumer-schema
  page: pulsar.md
  subject: A consumer whose definition is JSON but no valid Avro, on a topic that has a schema
  real: It is refused with `UnknownError`.
  flotilla: It is refused with `IncompatibleSchema`, as such a producer is.
  reason: Pulsar reports this mistake of the client as a fault of the server.

- id: alias-errors
  page: pulsar.md
  subject: A new definition with aliases, if a record has `$` in its name or an earlier default has a renamed field
  real: It is refused.
  flotilla: The aliases apply.
  reason: Pulsar's Avro library rebuilds the earlier definition with stricter validation.

- id: counting-batches
  page: pulsar-admin.md
  subject: Batches in statistics and in `skip`
  real: A batch counts as one in the backlog and in `skip`.
  flotilla: Each message counts.
  reason: >-
    Skipping N messages never drops more than N, so skipping the reported backlog needs the same
    unit. Dashboards may rely on a backlog in messages.
  clients: positions/counting-batches

- id: delayed-count
  page: pulsar-admin.md
  subject: "`msgDelayed` after the last consumer has left, or for keys outside all sticky ranges"
  real: It keeps its value, and leaves out those keys.
  flotilla: Without consumers it counts only the scheduled messages that wait in the log. It includes those keys. The backlog counts all.
  reason: A subscription without consumers releases the memory of its scheduled messages.

- id: partitioned-stats
  page: pulsar-admin.md
  subject: The totals in `partitioned-stats`
  real: The deduplication status, the access mode and the active consumer are empty.
  flotilla: They are those of the last partition.
  reason: >-
    Pulsar leaves these fields out when it adds up the partitions. Tools written for Flotilla may read
    them.

- id: default-retention
  page: pulsar-admin.md
  subject: Acknowledged messages without a retention policy
  real: They are deleted when their ledger is closed.
  flotilla: They stay for 7 days.
  reason: Readers and the consumers of other protocols may still need them.
  untested: Pulsar deletes them at a time that a scenario cannot know, so the tests give it Flotilla's retention.

- id: expire-conflict
  page: pulsar-admin.md
  subject: "`expireMessages` on an empty backlog, or on a small one that has a consumer"
  real: The status can be 409, and expired messages then stay.
  flotilla: The status is 204, and all expired messages are acknowledged.
  reason: Pulsar applies a shortcut of its periodic expiry to the request.

- id: reset-partitioned
  page: pulsar-admin.md
  subject: Resetting a partitioned topic's subscription to the earliest or latest message ID
  real: The status is 405.
  flotilla: All partitions are reset.
  reason: Tools written for Flotilla may send the request, and these two IDs mean the same in each partition.

- id: partial-subscription
  page: pulsar-admin.md
  subject: Resetting a subscription that only some partitions of a topic have
  real: The status is 404.
  flotilla: Those partitions are reset, and the status is 204.
  reason: A subscription counts as missing only if every partition lacks it, so that an interrupted change can be repeated.

- id: peeked-markers
  page: pulsar-admin.md
  subject: Peeking behind a transaction's messages
  real: The transaction's marker takes a position, and is returned like a message.
  flotilla: Only messages have positions.
  reason: Consumers never get a marker.

- id: server-errors
  page: pulsar-admin.md
  subject: >-
    Peeking at position 0 or at a compressed chunk, an unknown schema type, and `compatibility` for an invalid or
    incompatible schema
  real: The status is 500.
  flotilla: >-
    The chunk is returned as it is stored, an incompatible schema gets 202 with `compatibility` false, and the others
    get 412 or 422.
  reason: Pulsar reports these as faults of the server, and clients retry them.

- id: deleted-schemas
  page: pulsar-admin.md
  subject: Deleting a topic's schemas without `force`
  real: The deletion takes a version number, and earlier versions cannot be read.
  flotilla: The deletion takes no number, and earlier versions stay readable by theirs.
  reason: Consumers can still decode the stored messages.

- id: encrypted-index-acks
  page: pulsar.md
  subject: Redelivery of an encrypted batch of which some indexes are acknowledged
  real: Those messages are left out, until the topic is unloaded.
  flotilla: The whole batch is delivered again.
  reason: An encrypted batch is one record, and a cursor counts records.
  clients: applications/encrypted-batch-indexes

- id: opaque-compaction
  page: pulsar-admin.md
  subject: Compaction of chunked messages, and of encrypted ones outside batches
  real: Consumers with `readCompacted` get at most the latest encrypted message of a key, and can miss chunked messages.
  flotilla: They get all of these messages, in their order.
  reason: Compaction keeps each entry that is stored as it was sent.
  clients: applications/compacted-encrypted-messages

- id: compacted-placeholders
  page: pulsar-admin.md
  subject: A message that compaction has removed from a batch, in the Go client
  real: It arrives as an empty message without a key.
  flotilla: It does not arrive.
  reason: The Go client ignores the mark on such a message. Flotilla also leaves it out of the batch's set of indexes.

- id: wrong-checksum
  page: pulsar.md
  subject: A send with a wrong checksum
  real: It gets `ChecksumError`, and the producer stays open.
  flotilla: It gets `ChecksumError`, and the broker closes the producer as it does for a leader change.
  reason: The client may send the message again, and no later message may be stored before it.

- id: reset-index-acks
  page: pulsar.md
  subject: Acknowledged batch indexes after a reset to an earlier time
  real: They sometimes stay acknowledged.
  flotilla: They are delivered again, like the other messages from that time on.
  reason: A reset replaces the whole cursor.
  untested: Pulsar's answer differs from run to run.

- id: fenced-notice
  page: pulsar.md
  subject: A connected producer when another one takes the topic with `ExclusiveWithFencing`
  real: It is removed without a notice.
  flotilla: The broker closes it at once, as it does for a leader change.
  reason: Its client reconnects and is refused without having to send a message first.

- id: reset-past-latest
  page: pulsar-admin.md
  subject: Resetting a subscription to the latest message ID with `excluded`
  real: The messages of the backlog are delivered again.
  flotilla: The backlog is empty, as it is without `excluded`.
  reason: No stored message follows the latest one.

- id: expiry-gaps
  page: pulsar-admin.md
  subject: A TTL on a backlog with individual acknowledgements or transaction markers
  real: A check can leave some expired messages.
  flotilla: One check acknowledges all expired messages.
  reason: Each message that has exceeded the TTL may be removed.
  untested: What Pulsar has left depends on the time of its periodic check.
