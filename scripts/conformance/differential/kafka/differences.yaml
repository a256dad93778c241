# The tests that "clients" names are in scripts/conformance/kafka.
- id: acks
  page: kafka.md
  subject: "`acks=1`, `acks=all`, `flush.ms`, `flush.messages`"
  real: The leader, or all in-sync replicas, have the batch in memory. Syncs are off by default.
  flotilla: >-
    Both wait for a sync on a majority, and the `flush` settings are described accordingly. A topic with `flush=os` does
    not sync, and does not list them.
  reason: Raft commits on a majority.

- id: min-insync
  page: kafka.md
  subject: "`min.insync.replicas`"
  real: Any value is accepted, and the default is 1.
  flotilla: It is always a majority. Lower values have no effect, and higher ones get `INVALID_CONFIG`.
  reason: Raft commits on a majority.
  clients: TestRefusedSettings

- id: in-sync-replicas
  page: kafka.md
  subject: In-sync replicas
  real: They are the replicas that have caught up.
  flotilla: They are the voters whose brokers are alive.
  reason: Raft keeps no in-sync set.
  untested: The comparison has one Kafka node, and no failures.

- id: unclean-election
  page: kafka.md
  subject: "`unclean.leader.election.enable`"
  real: It can be turned on.
  flotilla: >-
    `true` gets `INVALID_CONFIG`.
  reason: Raft elects only a replica that has all committed records.
  clients: TestRefusedSettings

- id: leader-epoch
  page: kafka.md
  subject: Leader epoch
  real: It begins at 0.
  flotilla: It begins higher. In a request or a committed offset, 0 counts as no epoch.
  reason: It is the Raft term.

- id: segment-bytes
  page: kafka.md
  subject: "`segment.bytes`"
  real: It defaults to 1 GiB.
  flotilla: It defaults to 128 MiB.
  reason: Retention frees space in smaller steps.

- id: future-timestamps
  page: kafka.md
  subject: "`message.timestamp.after.max.ms`"
  real: It defaults to 1 hour.
  flotilla: >-
    It defaults to no limit. A segment with a future timestamp is sealed after `retention.ms` at the latest, and its age
    counts from then.
  reason: An upgrade must not make producers fail, and one wrong timestamp must not stop retention.

- id: message-bytes
  page: kafka.md
  subject: >-
    `max.message.bytes`, `max.decompressed.message.bytes`
  real: They can be up to 2 GiB.
  flotilla: The first is from 1 KiB to 32 MiB, and the second at least 64 MiB. Other values get `INVALID_CONFIG`.
  reason: A batch is one Raft entry, which is replicated as a whole.
  clients: TestRefusedSettings

- id: ignored-settings
  page: kafka.md
  subject: >-
    `preallocate`, `remote.copy.lag.ms`, [similar settings](configuration.md#topic-settings), and a group's
    `*.assignment.interval.ms`
  real: They tune storage and the coordinator.
  flotilla: They have no effect, and their defaults describe what Flotilla does.
  reason: Storage is tuned automatically, and assignments are computed at once.

- id: setting-ranges
  page: kafka.md
  subject: Ranges of settings
  real: Group settings have narrow bounds. `NaN` is a ratio, and any negative `retention.bytes` is kept.
  flotilla: >-
    Timeouts, delivery limits, `segment.bytes` and some ignored settings have wider ranges, and `compression.type` can
    be `none`. `NaN` is refused, and a negative size reads -1.
  reason: Other protocols share these settings, and existing configurations may use the wider ranges.

- id: own-settings
  page: kafka.md
  subject: DescribeConfigs
  real: It lists Kafka's settings.
  flotilla: It also lists Flotilla's. Each default has a broker setting as its synonym.
  reason: Kafka's tools can then manage queues and the cluster's defaults.

- id: replace-settings
  page: kafka.md
  subject: AlterConfigs
  real: It resets all omitted settings.
  flotilla: It fails with `INVALID_CONFIG` if it omits a queue's `queue` or a subscription's `subscription.topic`.
  reason: Dropping them could lose messages.
  untested: Kafka has no such settings.

- id: tiering-off
  page: kafka.md
  subject: Turning off [tiered storage](../operating/tiered-storage.md#turning-it-off)
  real: It needs `remote.log.delete.on.disable`, and deletes the remote records.
  flotilla: It deletes nothing.
  reason: Only retention deletes records.

- id: tiering-paused
  page: kafka.md
  subject: "`remote.log.copy.disable=true` with a local retention that is shorter than the topic's"
  real: It gets `INVALID_CONFIG`.
  flotilla: It is accepted, and the local retention applies again when uploads resume.
  reason: Nothing is evicted during the pause, so an operator need not change and restore the retention.

- id: idle-segment
  page: kafka.md
  subject: "`segment.ms`"
  real: It is compared with the timestamps of the records, and a segment is sealed when the next record arrives.
  flotilla: >-
    It is compared with the broker's clock, also in an idle partition. The newest records can therefore be compacted or
    uploaded sooner.
  reason: Compaction and uploads then depend neither on further records nor on the producers' clocks.
  untested: The moment at which an idle segment is sealed varies from run to run.

- id: topic-creation
  page: kafka.md
  subject: Creating a topic
  real: The answer does not wait for leaders. A Metadata request that creates a topic reports it as unknown.
  flotilla: >-
    CreateTopics waits for leaders for up to 10 s, or until its own timeout, and then succeeds. If a fault keeps a
    replica from opening, it reports that with `REQUEST_TIMED_OUT`. Metadata describes the new topic.
  reason: Each partition must first elect its leader. After the wait, a client can produce at once.

- id: versions
  page: kafka.md
  subject: Request versions
  real: >-
    Version 4.0 removed the oldest ones. Produce 0-2 closes the connection. Topic IDs need Metadata 12, and members of
    the consumer protocol need OffsetCommit 9.
  flotilla: >-
    The [versions above](#supported-apis) are served without these conditions. Produce 0-2 gets `UNSUPPORTED_VERSION`.
    AddPartitionsToTxn 4-5 is not offered.
  reason: Older clients keep working, and only Kafka's brokers send AddPartitionsToTxn 4-5.

- id: several-faults
  page: kafka.md
  subject: A request with two faults, such as an unknown topic and an invalid value
  real: One of the errors is reported.
  flotilla: It may be the other one.
  reason: The checks run on different brokers, and both errors are true.

- id: malformed
  page: kafka.md
  subject: A batch with an unknown codec, no records or wrong offsets; an unknown config operation
  real: >-
    Most get `UNKNOWN_SERVER_ERROR`. An uncompressed batch with gaps is stored, and its offsets then overlap the next
    batch's.
  flotilla: Each is refused with a specific error, in part without the log start offset.
  reason: Every batch is validated before it gets its offsets.

- id: recompression
  page: kafka.md
  subject: A batch that the Java client or librdkafka could not decompress
  real: It is stored as it is, or refused.
  flotilla: It is recompressed.
  reason: Every client must be able to read the log.
  untested: The client's compressors make no such batch.

- id: unknown-producer
  page: kafka.md
  subject: An idempotent producer that the partition does not know sends a batch while an earlier one may still be unstored
  real: The batch is stored. The earlier one then fails, or is stored out of order.
  flotilla: >-
    The batch gets `NOT_ENOUGH_REPLICAS`, and the client's retry stores both in order. This happens to a batch that
    follows a refused one. It also happens once when a Java producer continues on a partition that has forgotten it.
  reason: Records keep the order in which they were sent.
  untested: It needs a client that retries. The conformance suite has those.
  clients: TestProducersAfterRecreation, TestProducersAfterExpiry, TestProducersAfterOversizedFirstBatch

- id: gap-behind-refusal
  page: kafka.md
  subject: An idempotent batch is out of sequence or invalid, and the one before it on its connection got a retriable error
  real: It gets its own error.
  flotilla: It gets `NOT_ENOUGH_REPLICAS` first, except for invalid records in a transaction.
  reason: >-
    After an election, which a short pause can cause here, the client would abort a valid transaction or store records
    twice.
  untested: It needs an election between two retries. The simulation has those.

- id: reserved-producer-ids
  page: kafka.md
  subject: Produce or WriteTxnMarkers with a [producer ID of the brokers](limits.md#idempotent-producers)
  real: The broker has no producer IDs of its own.
  flotilla: It gets `CLUSTER_AUTHORIZATION_FAILED`.
  reason: The messages of other protocols would count as duplicates. InitProducerId never returns such an ID.
  untested: Kafka has no such IDs.

- id: duplicates
  page: kafka.md
  subject: A repeated batch
  real: >-
    One of the last five gets its own timestamp as the log append time. An older one gets
    `OUT_OF_ORDER_SEQUENCE_NUMBER`.
  flotilla: >-
    The log append time is that of the first answer. An older batch gets `DUPLICATE_SEQUENCE_NUMBER` if the leader has
    seen the producer's whole sequence.
  reason: The producer learns that the records are stored, and does not write them again.

- id: producer-memory
  page: kafka.md
  subject: Produce by a [new producer while memory is short](limits.md#idempotent-producers)
  real: The number of producers has no limit.
  flotilla: It gets `NOT_ENOUGH_REPLICAS`, with the reason in the message.
  reason: Producer state has a memory limit. Clients retry within their configured limits.
  untested: It needs thousands of producers.
  clients: TestProducersWhileMemoryIsShort

- id: max-timestamp
  page: kafka.md
  subject: ListOffsets for the maximum timestamp
  real: It can return a record that DeleteRecords has removed.
  flotilla: It considers only the remaining records.
  reason: The offset of a removed record cannot be fetched.

- id: max-timestamp-tiered
  page: kafka.md
  subject: ListOffsets for the maximum timestamp of a tiered topic
  real: It considers only the records on the broker's disk, and finds none if all are evicted.
  flotilla: It considers both tiers.
  reason: The answer must not depend on where a record is stored.

- id: negative-offsets
  page: kafka.md
  subject: Committing a negative offset
  real: It is stored.
  flotilla: >-
    -2 commits the log start offset. Other values delete the committed offset, and so does -2 while the partition has
    no leader. In a transaction, all get `INVALID_REQUEST`.
  reason: Tools may rely on -1 and -2 to reset a group.
  clients: TestNegativeOffsets

- id: offset-retention
  page: kafka.md
  subject: Offset retention of an empty group
  real: It counts from when the last member left.
  flotilla: It restarts when offsets are reset.
  reason: A fresh reset must not expire.
  untested: Kafka checks retention only every ten minutes.

- id: commit-retention
  page: kafka.md
  subject: The retention time of OffsetCommit 2-4
  real: It replaces the brokers' retention for the committed offsets.
  flotilla: It can only extend the retention, and does so for the whole group. Mirrors do not copy it.
  reason: An upgrade must not make offsets expire earlier.
  untested: Kafka checks retention only every ten minutes.

- id: unknown-group
  page: kafka.md
  subject: A member whose group no longer exists, or has returned to the classic protocol
  real: Heartbeats and commits get `GROUP_ID_NOT_FOUND`. OffsetFetch does not check the member.
  flotilla: They get `UNKNOWN_MEMBER_ID` or `ILLEGAL_GENERATION`, and so does OffsetFetch.
  reason: The coordinator treats a missing group as one without members.

- id: leave-while-syncing
  page: kafka.md
  subject: A waiting SyncGroup of a member that leaves
  real: It goes on waiting.
  flotilla: It gets `UNKNOWN_MEMBER_ID`.
  reason: The member will never get an assignment, and its connection would stay blocked.

- id: refused-join
  page: kafka.md
  subject: A refused first JoinGroup
  real: It can leave an empty group behind.
  flotilla: It creates nothing.
  reason: A refused request must not use memory.

- id: failover
  page: kafka.md
  subject: Coordinator failover
  real: The new coordinator loads the groups, and only it answers for them.
  flotilla: It causes no rebalance. Any broker answers the describe APIs, and OffsetFetch without a member epoch.
  reason: Group state is replicated.
  untested: The comparison has one Kafka node, and no failures.

- id: offsets-without-coordinator
  page: kafka.md
  subject: OffsetFetch that no coordinator answers
  real: >-
    A coordinator answers until it has a successor, also without a quorum. It then returns `NOT_COORDINATOR`, and the
    successor returns `COORDINATOR_LOAD_IN_PROGRESS` until it is ready.
  flotilla: >-
    The error is always `COORDINATOR_LOAD_IN_PROGRESS`. A broker that is cut off closes the connection instead, after
    about 11 s. A consumer that assigns itself partitions at that broker waits until then. In an even split, a broker
    that still leads a partition keeps the connection, and such a consumer waits until the split ends.
  reason: >-
    A coordinator without a quorum may have stale offsets. All clients retry after this error, whereas librdkafka does
    not after `NOT_COORDINATOR`.
  untested: The comparison has one Kafka node, and no failures.

- id: preferred-replica-with-error
  page: kafka.md
  subject: The preferred read replica in a fetch that fails
  real: There is none.
  flotilla: If the consumer names its rack and the broker cannot serve it, the preferred read replica is the leader.
  reason: A follower serves only under a lease, and franz-go would otherwise stay with it until the leader changes.
  untested: The comparison has one Kafka node, and no followers.

- id: static-subscription
  page: kafka.md
  subject: A static member returns with other topics
  real: It keeps its old assignment.
  flotilla: The group rebalances.
  reason: The assignment must cover the new topics.

- id: eager-assignment
  page: kafka.md
  subject: The target assignment after a member leaves or a topic changes
  real: It is computed at the next heartbeat.
  flotilla: It is computed in the background.
  reason: The next heartbeat need not wait for it.
  untested: How soon it is computed varies from run to run.

- id: recreated-topic
  page: kafka.md
  subject: A partition of a re-created topic, in the consumer protocol
  real: A member gets it at once.
  flotilla: It first waits until the owner of the deleted partition has given that up.
  reason: That owner can still commit an offset under the same name.

- id: recreated-topic-commit
  page: kafka.md
  subject: A commit for a re-created topic, by a member whose assignment is older than that topic
  real: It is stored, even if the member has read that offset in the deleted topic.
  flotilla: It succeeds and is not stored. After the next rebalance, the group may read the first new records again.
  reason: An offset from the deleted topic would make the group skip records of the new one.
  untested: It depends on when a client notices the new topic. The run through operations has it.

- id: static-rejoin
  page: kafka.md
  subject: A fenced static member of the consumer protocol joins again with its member ID
  real: It gets `UNRELEASED_INSTANCE_ID`.
  flotilla: It joins.
  reason: The instance ID already belongs to that member.

- id: uniform-assignor
  page: kafka.md
  subject: The `uniform` assignor
  real: It is balanced and sticky.
  flotilla: It is too, but may choose other partitions. `range` matches Kafka.
  reason: Several assignments are equally balanced.
  untested: Kafka's choice depends on random topic IDs.

- id: group-epoch
  page: kafka.md
  subject: Epochs and generations
  real: The first member epoch is 2. The generation restarts when an empty group changes its protocol.
  flotilla: The first epoch is 1, and the number never falls.
  reason: One counter serves all protocols. The protocol defines only the order of the numbers.

- id: subscription-epoch
  page: kafka.md
  subject: A member with an outdated epoch changes its subscription, and has to give up partitions
  real: It keeps its epoch until it has given them up.
  flotilla: It first gets the epoch of the assignment that precedes its change.
  reason: The new assignment is computed after the heartbeat is replicated. The member owns the same partitions.

- id: heartbeat-interval
  page: kafka.md
  subject: A member that waits for partitions
  real: It keeps its heartbeat interval. A regular expression is resolved at a later heartbeat.
  flotilla: Its interval is 500 ms. A regular expression is resolved at once.
  reason: Partitions are without a consumer for less time.

- id: describe-newer
  page: kafka.md
  subject: DescribeGroups of a consumer-protocol or share group
  real: The group is reported as dead.
  flotilla: The group is described.
  reason: Monitoring tools that know no other request keep working.

- id: offsets-topic
  page: kafka.md
  subject: "`__consumer_offsets`"
  real: It is the log in which the coordinators store groups. An administrator can change its settings.
  flotilla: It is a [read-only view](#the-offsets-topic) of the groups, and cannot be changed.
  reason: The coordinators store Raft commands, not records.
  untested: Kafka's answer depends on whether any group has existed.

- id: marker-timestamps
  page: kafka.md
  subject: The timestamps of transaction markers
  real: ListOffsets can find a marker, and markers have the topic's timestamp type.
  flotilla: ListOffsets finds only records, and markers have `CreateTime`.
  reason: >-
    A marker has the broker's time. It must not end a search among the producers' timestamps, and applications never
    read it.

- id: superseded-offset
  page: kafka.md
  subject: Another commit after a transaction's pending one
  real: The offset is unstable until the transaction ends.
  flotilla: It is stable at once.
  reason: The later commit wins, so the transaction can no longer change the offset.

- id: fenced-resume
  page: kafka.md
  subject: InitProducerId by a fenced producer that passes its old epoch
  real: It is refused, but aborts its successor's open transaction.
  flotilla: It is refused without any effect.
  reason: The epoch is checked before the transaction is changed.

- id: pending-offsets
  page: kafka.md
  subject: OffsetDelete during a transaction
  real: It also drops the transaction's pending offsets.
  flotilla: They take effect if the transaction commits.
  reason: Records and offsets of a transaction must commit together.

- id: transaction-start
  page: kafka.md
  subject: The start time of a transaction
  real: A finished transaction keeps it, and so matches the duration filter. An empty AddPartitionsToTxn starts one.
  flotilla: Only an open transaction with a partition has one.
  reason: The filter is for finding transactions that hang.

- id: describe-producers
  page: kafka.md
  subject: DescribeProducers
  real: The coordinator epoch and the timestamp come from the last marker.
  flotilla: The epoch is that of the open transaction, and the timestamp that of the last batch of the producer's epoch.
  reason: >-
    Aborting a hanging transaction needs its own coordinator epoch, and finding one needs the time of its last write.

- id: stale-end
  page: kafka.md
  subject: A commit or abort (EndTxn before version 5) that arrives on an old connection
  real: It is accepted on any connection.
  flotilla: >-
    The broker waits for one second, and drops the request if the client has closed the connection. A connection is old
    if it was opened before the coordinator moved, or before the transaction's connection. In the second case, and if
    further requests wait on the connection, the client gets `CONCURRENT_TRANSACTIONS` once and must retry.
  reason: >-
    A client that gets no answer repeats the request on a new connection. If the network delivers the first request
    late, that request could end the client's next transaction.
  clients: TestCommitOnStaleConnection, TestCommitAfterCoordinatorMove

- id: empty-partition
  page: kafka.md
  subject: A partition that a transaction has added, but not written to
  real: It gets a marker, which takes an offset.
  flotilla: It gets no marker.
  reason: A marker costs a Raft commit, and would have nothing to end.

- id: resumed-producer
  page: kafka.md
  subject: InitProducerId by the current producer during its transaction
  real: The transaction is aborted, and the state is then `Empty`.
  flotilla: It is aborted, and the state stays `CompleteAbort`.
  reason: Both states allow the next transaction.

- id: share-isolation
  page: kafka.md
  subject: "`share.isolation.level`"
  real: It defaults to `read_uncommitted`.
  flotilla: It is always `read_committed`. The other value gets `INVALID_CONFIG`.
  reason: A share group is a queue subscription, and queues deliver committed records.
  clients: TestShareIsolation

- id: share-timeouts
  page: kafka.md
  subject: "`share.session.timeout.ms`, `share.heartbeat.interval.ms`"
  real: They are independent of the `consumer.*` settings.
  flotilla: Where they are not set, the `consumer.*` settings apply.
  reason: Share groups keep their timeouts through an upgrade.

- id: share-locks
  page: kafka.md
  subject: "`share.partition.max.record.locks`"
  real: It defaults to 2000, and roughly bounds the distance from the oldest unsettled record.
  flotilla: It defaults to no limit, and counts locked records.
  reason: One slow record must not stop a partition.

- id: share-duration
  page: kafka.md
  subject: "`by_duration` without a record that is recent enough"
  real: ShareFetch fails with `OFFSET_NOT_AVAILABLE` until one arrives.
  flotilla: The group begins at the end.
  reason: It gets the same records without errors.

- id: share-batches
  page: kafka.md
  subject: ShareFetch limits
  real: "`MaxRecords` is rounded up to whole batches by default, and the fetch waits for `MinBytes`."
  flotilla: "`MaxRecords` is exact, and the fetch returns when it has a record."
  reason: Records are locked one by one, and locks would expire during the wait.

- id: share-acknowledgements
  page: kafka.md
  subject: Acknowledging a record that the member no longer has, as after its lock has expired
  real: It succeeds below the start offset, and gets `INVALID_REQUEST` beyond the last acquired record.
  flotilla: It always gets `INVALID_RECORD_STATE`, which the Java client returns in the result of `commitSync`.
  reason: The member learns that its acknowledgement had no effect.
  clients: TestShareLateAcknowledgement

- id: share-offsets
  page: kafka.md
  subject: A share group's start offsets
  real: They exist from the assignment on, as -1, and lag behind acknowledgements. Deleting missing ones fails.
  flotilla: They exist from the first fetch on, and are current. Deleting missing ones succeeds.
  reason: >-
    Each partition's leader replicates this state, and learns of the group at its first fetch. A deletion may have to be
    repeated.

- id: share-leader
  page: kafka.md
  subject: The leader hint in share responses without an error
  real: It is broker 0.
  flotilla: It is -1.
  reason: The field applies only with an error, and -1 stands for no broker.

- id: replication-throttle
  page: kafka.md
  subject: Replication throttle
  real: Leaders and followers throttle the listed replicas.
  flotilla: >-
    `leader.replication.throttled.rate` applies to all replicas that are far behind. The follower rate and the lists
    have no effect.
  reason: In Raft the leader sends the records and knows which replicas lag. Followers have no fetches to throttle.
  untested: The comparison has one Kafka node, and no failures.

- id: quotas
  page: kafka.md
  subject: Quotas
  real: The connection that exceeds the quota is throttled.
  flotilla: All connections that share the quota are throttled.
  reason: More connections must not raise the rate.
  untested: It depends on rates, which vary from run to run.

- id: unregister-broker
  page: kafka.md
  subject: UnregisterBroker
  real: It removes the registration.
  flotilla: It decommissions the broker.
  reason: Its replicas must move first.
  untested: The comparison has one Kafka node, and no failures.

- id: update-features
  page: kafka.md
  subject: UpdateFeatures
  real: It raises or lowers a feature.
  flotilla: It accepts only the current version.
  reason: "[Feature levels](../operating/upgrading.md#feature-levels) rise automatically."
  untested: It would change the server for all later scenarios.

- id: later-aborts
  page: kafka.md
  subject: The aborted transactions in a `read_committed` fetch
  real: The list can include transactions that begin after the last record of the response.
  flotilla: It leaves those out.
  reason: The response has none of their records, so a client has no use for them.

- id: share-redelivery
  page: kafka.md
  subject: Records that have had half of their deliveries in a share group
  real: Each delivery has fewer of them, and the last has one.
  flotilla: They come together until their last delivery, which has one.
  reason: One delivery by itself is enough to separate a failing record from the others.

- id: name-length
  page: kafka.md
  subject: The length of a group ID or transactional ID
  real: It can be up to 32,767 bytes.
  flotilla: It can be up to 512 bytes, and 249 for a share group. A longer one gets `INVALID_REQUEST`.
  reason: Coordinators keep all names in memory.
  clients: TestRefusedNames

- id: streams-topology
  page: kafka.md
  subject: StreamsGroupDescribe soon after a group's first heartbeat
  real: Internal topics may not have their derived partition counts yet.
  flotilla: They have them.
  reason: The counts are stored with the first assignment.

- id: streams-endpoint
  page: kafka.md
  subject: A Streams member with `application.server` joins while its source topics are missing or unequally partitioned
  real: The heartbeat gets `UNKNOWN_SERVER_ERROR`.
  flotilla: The member joins, and the status in the response names the fault.
  reason: Kafka answers a member without that setting in the same way.

- id: static-leader
  page: kafka.md
  subject: A static leader returns with JoinGroup before version 9
  real: The response names its old member ID as the leader.
  flotilla: It names no leader.
  reason: Either value differs from the new member ID, which tells the member to skip the assignment.

- id: share-unknown-topic
  page: kafka.md
  subject: ShareFetch with an unknown topic ID
  real: The partition gets `UNKNOWN_TOPIC_ID`. With an authorizer, the whole request gets `UNKNOWN_SERVER_ERROR`.
  flotilla: The partition always gets `UNKNOWN_TOPIC_ID`.
  reason: The ID is resolved before the ACLs are checked.

- id: empty-values
  page: kafka.md
  subject: An empty or zero value where null is meant, as in an instance ID or the assignment of new partitions
  real: Some requests refuse it, or take it for a name.
  flotilla: It counts as absent.
  reason: Such a value has no other use, and applications may rely on it.

- id: denied-describe
  page: kafka.md
  subject: An ACL denies `describe` or `describe-configs` on a topic, and another allows more
  real: The user can still produce, fetch, commit and delete by topic ID, and change the settings.
  flotilla: >-
    Requests by topic ID need `describe`, and changes of settings need `describe-configs`. Without a denial, the
    request's own permission implies these.
  reason: >-
    A denial is safer. Clients cannot find the leader of a topic that they may not describe, on either server.

- id: cluster-action
  page: kafka.md
  subject: OffsetForLeaderEpoch, and Fetch with a replica ID
  real: "`cluster-action` on the cluster allows both for all topics, and such a fetch needs it."
  flotilla: They need `describe` and `read` on the topic. Such a fetch gets only what a consumer would get.
  reason: Brokers do not replicate through the Kafka listener, so no client needs a follower's access.

- id: denied-offsets
  page: kafka.md
  subject: OffsetFetch for a group that the user may not describe
  real: From version 2 on, the response has the group's error and no partitions.
  flotilla: Each partition that the request names has an error too.
  reason: A client that checks only the partitions cannot mistake the refusal for a group without offsets.

- id: refusal-details
  page: kafka.md
  subject: The other fields of a response that denies access
  real: >-
    AlterShareGroupOffsets has the ID of the hidden topic, ShareFetch has the lock timeout, and
    DescribeUserScramCredentials repeats the error for each user.
  flotilla: They have only the error.
  reason: A user learns nothing about what they may not use.

- id: two-credentials
  page: kafka.md
  subject: Changing both SCRAM mechanisms of a user in one request
  real: It gets `DUPLICATE_RESOURCE`.
  flotilla: Both change together.
  reason: The old password is then valid for neither.

- id: dead-letter-headers
  page: kafka.md
  subject: The headers of a share group's dead letter
  real: "`__dlq.errors.message` is a sentence. A copy lacks the record's own headers."
  flotilla: It is the reason that queues use, such as `rejected`. A copy keeps the headers.
  reason: A record that is sent back needs its headers, and Flotilla's tools show the same reasons for all protocols.
