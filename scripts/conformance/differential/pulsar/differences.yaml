- id: failover-choice
  page: pulsar.md
  subject: The active Failover consumer of a non-partitioned topic, among those of equal priority
  real: A hash of the names chooses it, so a new consumer can take over.
  flotilla: The consumer that subscribed first stays active.
  reason: Flotilla is safer here. A takeover delivers unacknowledged messages again.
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
  reason: Flotilla is safer here. Messages with one ordering key reach one consumer, whether they are batched or not.

- id: aborted-go-sends
  page: pulsar.md
  subject: Messages that the Go client has sent in an aborted transaction
  real: They are delivered after the abort.
  flotilla: They are never delivered.
  reason: Flotilla is safer here. It goes by the transaction in the send command, which the Go client does not repeat in the metadata.

- id: aborted-go-index-acks
  page: pulsar.md
  subject: A batch index that the Go client has acknowledged in an aborted transaction
  real: The message is not delivered again.
  flotilla: It is delivered again.
  reason: Flotilla is safer here.

- id: cumulative-conflicts
  page: pulsar.md
  subject: A cumulative acknowledgement and another transaction's individual one cover the same message
  real: Both are accepted.
  flotilla: The later one gets `TransactionConflict`.
  reason: Flotilla is safer here. Only one transaction can commit a message.
  untested: The Go client has no cumulative acknowledgements in transactions.

- id: index-acks-stored
  page: pulsar.md
  subject: Batch-index acknowledgements when a topic is unloaded
  real: They can be lost, and the whole batch is delivered again.
  flotilla: They are stored like other acknowledgements.
  reason: Flotilla is safer here.

- id: chunk-pause
  page: pulsar.md
  subject: A negatively acknowledged chunked message in a Shared or Key_Shared subscription
  real: It is delivered again at once.
  flotilla: It is delivered again after 300 ms, and the messages that are queued behind it wait too.
  reason: >-
    Flotilla is safer here. Java's client asks for a message again when it moves it to the dead-letter topic, and the
    pause lets its acknowledgement arrive first.
  untested: Scenarios do not measure times.

- id: duplicate-chunks
  page: pulsar.md
  subject: A duplicate of a chunked message
  real: All chunks but the last are stored, and the Go client reports the message as stored.
  flotilla: No chunk is stored, and each receipt reports a duplicate.
  reason: Pulsar has a bug. It leaves chunks in the backlog that never form a message.

- id: creation-at-lookup
  page: pulsar.md
  subject: Asking for the partitions of a missing topic, if automatic creation is on
  real: A non-partitioned topic is created only by its first producer or consumer.
  flotilla: The request creates it.
  reason: >-
    This follows from replication. A leader is elected only after the creation, so a lookup before it can only guess the
    broker, and the first producer would often get `ServiceNotReady`.

- id: consumer-invalid-schema
  page: pulsar.md
  subject: The first consumer of a topic has an invalid schema
  real: It is admitted without a schema.
  flotilla: It gets `IncompatibleSchema`.
  reason: Pulsar has a bug. It takes the error for a fault of its schema storage, and ignores it.

- id: frozen-consumers
  page: pulsar.md
  subject: A consumer with an Avro definition under `ALWAYS_INCOMPATIBLE`
  real: It is refused, even if it has the topic's own schema.
  flotilla: It is admitted if it can read the latest version.
  reason: Pulsar has a bug. It applies the ban on new versions to consumers, which register none.

- id: invalid-default
  page: pulsar.md
  subject: An Avro field whose default does not fit its type
  real: The first producer registers the schema, and all later ones get `UnknownError`.
  flotilla: The field counts as having no default.
  reason: Pulsar has a bug. It validates defaults only when it compares versions.

- id: alias-errors
  page: pulsar.md
  subject: A new definition with aliases, if a record has `$` in its name or an earlier default has a renamed field
  real: It is refused.
  flotilla: The aliases apply.
  reason: Pulsar has a bug. Its Avro library rebuilds the earlier definition with stricter validation.

- id: counting-batches
  page: pulsar-admin.md
  subject: Batches in statistics and in `skip`
  real: A batch counts as one in the backlog and in `skip`.
  flotilla: Each message counts.
  reason: >-
    Flotilla is safer here. Skipping N messages never drops more than N, so skipping the reported backlog needs the same
    unit. Released versions report it in messages.

- id: delayed-count
  page: pulsar-admin.md
  subject: "`msgDelayed` after the last consumer has left"
  real: It keeps its value.
  flotilla: It counts only the scheduled messages that wait in the log. The backlog counts all.
  reason: Flotilla is safer here. A subscription without consumers releases the memory of its scheduled messages.

- id: partitioned-stats
  page: pulsar-admin.md
  subject: The totals in `partitioned-stats`
  real: The deduplication status, the access mode and the active consumer are empty.
  flotilla: They are those of the last partition.
  reason: >-
    Pulsar has a bug. It leaves these fields out when it adds up the partitions. Released versions of Flotilla report
    them.

- id: default-retention
  page: pulsar-admin.md
  subject: Acknowledged messages without a retention policy
  real: They are deleted when their ledger is closed.
  flotilla: They stay for 7 days.
  reason: Flotilla is safer here. Readers and the consumers of other protocols may still need them.
  untested: Pulsar deletes them at a time that a scenario cannot know, so the tests give it Flotilla's retention.

- id: peek-missing
  page: pulsar-admin.md
  subject: Peeking into a subscription that does not exist
  real: The request creates the subscription.
  flotilla: The status is 404.
  reason: Flotilla is safer here. A mistyped name would keep all later messages.

- id: expire-conflict
  page: pulsar-admin.md
  subject: "`expireMessages` on an empty backlog, or on a small one that has a consumer"
  real: The status can be 409, and expired messages then stay.
  flotilla: The status is 204, and all expired messages are acknowledged.
  reason: Pulsar has a bug. It applies a shortcut of its periodic expiry to the request.

- id: reset-partitioned
  page: pulsar-admin.md
  subject: Resetting a partitioned topic's subscription to the earliest or latest message ID
  real: The status is 405.
  flotilla: All partitions are reset.
  reason: Released versions of Flotilla accept the request, and these two IDs mean the same in each partition.

- id: unknown-strategy
  page: pulsar-admin.md
  subject: Setting an unknown schema compatibility strategy
  real: The request succeeds, and removes the current strategy.
  flotilla: The status is 412.
  reason: Flotilla is safer here.

- id: server-errors
  page: pulsar-admin.md
  subject: >-
    Peeking at position 0 or at a compressed chunk, an unknown schema type, and `compatibility` for an invalid or
    incompatible schema
  real: The status is 500.
  flotilla: >-
    The chunk is returned as it is stored, an incompatible schema gets 202 with `compatibility` false, and the others
    get 412 or 422.
  reason: Pulsar has a bug. It reports these as faults of the server, and clients retry them.

- id: deleted-schemas
  page: pulsar-admin.md
  subject: Deleting a topic's schemas without `force`
  real: The deletion takes a version number, and earlier versions cannot be read.
  flotilla: The deletion takes no number, and earlier versions stay readable by theirs.
  reason: Flotilla is safer here. Consumers can still decode the stored messages.
