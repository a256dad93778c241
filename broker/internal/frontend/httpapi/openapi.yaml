openapi: 3.1.0
info:
  title: Flotilla HTTP API
  version: "1"
  description: >
    Any broker serves any request. A body that is described as an array can also be one element, or NDJSON with one
    element per line. The paths below /v3 follow Confluent's REST API, and also work with the prefix /kafka.
security: [{}, {basic: []}, {bearer: []}, {certificate: []}]
paths:
  /openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: Get this document
      responses:
        "200":
          description: The document.
          content: {application/yaml: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/topics:
    get:
      operationId: listTopics
      summary: List topics
      responses:
        "200":
          description: The topics that the caller may describe.
          content: {application/json: {schema: {$ref: "#/components/schemas/Topics"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: createTopic
      summary: Create a topic or a queue
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/NewTopic"}}
      responses:
        "201":
          description: The new topic.
          content: {application/json: {schema: {$ref: "#/components/schemas/Topic"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/topics/{topic}:
    get:
      operationId: describeTopic
      summary: Describe a topic
      parameters:
        - $ref: "#/components/parameters/topic"
      responses:
        "200":
          description: The topic. A number that is not known is -1.
          content: {application/json: {schema: {$ref: "#/components/schemas/Topic"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/topics/{topic}/records:
    post:
      operationId: produce
      summary: Produce records
      description: The body may also have the lines that `flotilla consume -o json` prints.
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/format"
        - $ref: "#/components/parameters/partition"
        - $ref: "#/components/parameters/expected_offset"
        - $ref: "#/components/parameters/keep_partitions"
      requestBody:
        required: true
        content:
          application/json: {schema: {type: array, items: {$ref: "#/components/schemas/NewRecord"}}}
          application/x-ndjson: {schema: {$ref: "#/components/schemas/NewRecord"}}
      responses:
        "200":
          description: All records are stored.
          content: {application/json: {schema: {$ref: "#/components/schemas/Produced"}}}
        default: {$ref: "#/components/responses/Problem"}
    get:
      operationId: readRecords
      summary: Read records, or wait for them
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/partition"
        - $ref: "#/components/parameters/offset"
        - $ref: "#/components/parameters/time"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/startGroup"
        - $ref: "#/components/parameters/isolation"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/maxRecords"
        - $ref: "#/components/parameters/wait_ms"
      responses:
        "200":
          description: Records, and the cursor after them.
          content: {application/json: {schema: {$ref: "#/components/schemas/Records"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/topics/{topic}/keys/{key}:
    get:
      operationId: getKey
      summary: Read the latest record of a key
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/key_encoding"
        - $ref: "#/components/parameters/keyPartition"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/ifNoneMatch"
      responses:
        "200":
          description: The record. A key without records gets status 404 with the code KEY_NOT_FOUND.
          headers: {ETag: {description: The key's last offset in quotes., schema: {type: string}}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Record"}}}
        "304": {description: The record is the one in If-None-Match.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/topics/{topic}/keys/{key}/records:
    get:
      operationId: readKeyHistory
      summary: Read the records of a key, oldest first
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/key_encoding"
        - $ref: "#/components/parameters/keyPartition"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/keyOffset"
        - $ref: "#/components/parameters/maxRecords"
      responses:
        "200":
          description: One page.
          content: {application/json: {schema: {$ref: "#/components/schemas/KeyHistory"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: appendToKey
      summary: Append records if the key's last offset is the expected one
      description: If-Match or If-None-Match is required. A conflict gets status 412 with last_offset.
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/key_encoding"
        - $ref: "#/components/parameters/keyPartition"
        - $ref: "#/components/parameters/format"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content:
          application/json: {schema: {type: array, items: {$ref: "#/components/schemas/NewKeyRecord"}}}
          application/x-ndjson: {schema: {$ref: "#/components/schemas/NewKeyRecord"}}
      responses:
        "200":
          description: All records are stored.
          headers: {ETag: {description: The key's last offset in quotes., schema: {type: string}}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Appended"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/topics/{topic}/events:
    get:
      operationId: followTopic
      summary: Follow a topic with server-sent events
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/partition"
        - $ref: "#/components/parameters/offset"
        - $ref: "#/components/parameters/time"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/startGroup"
        - $ref: "#/components/parameters/isolation"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/maxEvents"
        - $ref: "#/components/parameters/access_token"
        - $ref: "#/components/parameters/lastEventID"
      responses:
        "200":
          description: The events message (a Record), position (a cursor and any warnings) and problem (a Problem).
          content: {text/event-stream: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/groups/{group}/offsets:
    post:
      operationId: commitOffsets
      summary: Commit offsets of a group without members
      parameters:
        - $ref: "#/components/parameters/group"
      requestBody:
        required: true
        content:
          application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Offset"}}}
          application/x-ndjson: {schema: {$ref: "#/components/schemas/Offset"}}
      responses:
        "200":
          description: All offsets are committed.
          content: {application/json: {schema: {$ref: "#/components/schemas/Committed"}}}
        default: {$ref: "#/components/responses/Problem"}
    get:
      operationId: listOffsets
      summary: List committed offsets
      parameters:
        - $ref: "#/components/parameters/group"
      responses:
        "200":
          description: The offsets.
          content: {application/json: {schema: {$ref: "#/components/schemas/Offsets"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queues/{queue}/messages:
    post:
      operationId: sendMessages
      summary: Send messages
      parameters:
        - $ref: "#/components/parameters/queue"
        - $ref: "#/components/parameters/format"
      requestBody:
        required: true
        content:
          application/json: {schema: {type: array, items: {$ref: "#/components/schemas/NewMessage"}}}
          application/x-ndjson: {schema: {$ref: "#/components/schemas/NewMessage"}}
      responses:
        "200":
          description: All messages are stored.
          content: {application/json: {schema: {$ref: "#/components/schemas/Results"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queues/{queue}/receive:
    post:
      operationId: receiveMessages
      summary: Receive and lock messages
      parameters:
        - $ref: "#/components/parameters/queue"
        - $ref: "#/components/parameters/subscription"
        - $ref: "#/components/parameters/maxMessages"
        - $ref: "#/components/parameters/wait_ms"
        - $ref: "#/components/parameters/lock_ms"
        - $ref: "#/components/parameters/encoding"
      responses:
        "200":
          description: The messages, or none.
          content: {application/json: {schema: {$ref: "#/components/schemas/Messages"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queues/{queue}/settle:
    post:
      operationId: settleMessages
      summary: Settle messages
      parameters:
        - $ref: "#/components/parameters/queue"
        - $ref: "#/components/parameters/subscription"
      requestBody:
        required: true
        content:
          application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Settlement"}}}
          application/x-ndjson: {schema: {$ref: "#/components/schemas/Settlement"}}
      responses:
        "200":
          description: All messages are settled.
          content: {application/json: {schema: {$ref: "#/components/schemas/Results"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v3/clusters:
    get:
      operationId: listClustersV3
      summary: Get the cluster ID
      responses:
        "200":
          description: This cluster.
          content: {application/json: {schema: {$ref: "#/components/schemas/ClustersV3"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v3/clusters/{cluster}/topics/{topic}/records:
    post:
      operationId: produceV3
      summary: Produce one record, or a stream of records
      parameters:
        - $ref: "#/components/parameters/cluster"
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/readable"
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/RecordV3"}}
      responses:
        "200":
          description: One report per record, in order. Check each error_code.
          content: {application/json: {schema: {$ref: "#/components/schemas/ReportV3"}}}
        default: {$ref: "#/components/responses/Problem"}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, bearerFormat: JWT}
    certificate: {type: mutualTLS}
  responses:
    Problem:
      description: An error (RFC 9457).
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
  parameters:
    topic: {name: topic, in: path, required: true, schema: {type: string}}
    queue: {name: queue, in: path, required: true, schema: {type: string}}
    group: {name: group, in: path, required: true, schema: {type: string}}
    readable:
      name: readable
      in: query
      description: A string for an Avro decimal or duration is text, such as "12.34", and never bytes.
      schema: {type: boolean, default: false}
    cluster: {name: cluster, in: path, required: true, schema: {type: string}}
    key: {name: key, in: path, required: true, description: Any bytes in percent-encoding., schema: {type: string}}
    key_encoding:
      name: key_encoding
      in: query
      description: How the key in the path is written.
      schema: {type: string, enum: [text, base64url], default: text}
    keyPartition:
      name: partition
      in: query
      description: The key's partition, for topics with key.index.partitioner=manual.
      schema: {type: integer, minimum: 0}
    keyOffset:
      name: offset
      in: query
      description: Skip the records below this offset.
      schema: {type: integer, format: int64, minimum: 0}
    ifMatch:
      name: If-Match
      in: header
      description: The key's expected last offset, as in ETag.
      schema: {type: string}
    ifNoneMatch:
      name: If-None-Match
      in: header
      description: For an append, * requires that the key has no record. For a read, the ETag that the client has.
      schema: {type: string}
    idempotencyKey:
      name: Idempotency-Key
      in: header
      description: A unique ID, with which a repeated append succeeds without being stored again.
      schema: {type: string, maxLength: 128}
    format:
      name: format
      in: query
      description: With values, each element of the body is any JSON, and is stored as the value.
      schema: {type: string, enum: [records, values], default: records}
    partition:
      name: partition
      in: query
      description: Use only this partition. Repeat it with a cursor.
      schema: {type: integer, minimum: 0}
    keep_partitions:
      name: keep_partitions
      in: query
      description: Store the lines of `flotilla consume -o json` in the partitions that they name.
      schema: {type: boolean, default: false}
    expected_offset:
      name: expected_offset
      in: query
      description: Store the records only if this is the partition's next offset.
      schema: {type: integer, format: int64, minimum: 0}
    offset:
      name: offset
      in: query
      description: Start at earliest, latest, a number, or PARTITION@OFFSET, which also sets partition.
      schema: {type: string, default: earliest}
    time:
      name: time
      in: query
      description: Start at this time, in RFC 3339 or Unix milliseconds.
      schema: {type: string}
    cursor:
      name: cursor
      in: query
      description: Continue after an earlier response. It overrides group, offset and time.
      schema: {type: string}
    startGroup:
      name: group
      in: query
      description: Start at this group's committed offsets, where it has any.
      schema: {type: string}
    isolation:
      name: isolation
      in: query
      description: Whether to hide open and aborted transactions.
      schema: {type: string, enum: [read_committed, read_uncommitted], default: read_committed}
    encoding:
      name: encoding
      in: query
      description: How keys and values are returned. Binary data is always in base64.
      schema: {type: string, enum: [text, json, base64], default: text}
    maxRecords:
      name: max
      in: query
      description: The most records to return.
      schema: {type: integer, minimum: 1, maximum: 10000, default: 500}
    maxEvents:
      name: max
      in: query
      description: End the stream after this many records.
      schema: {type: integer, format: int64, minimum: 1}
    maxMessages:
      name: max
      in: query
      description: The most messages to return.
      schema: {type: integer, minimum: 1, maximum: 1000, default: 1}
    wait_ms:
      name: wait_ms
      in: query
      description: How long to wait for the first result.
      schema: {type: integer, minimum: 0, maximum: 60000, default: 0}
    lock_ms:
      name: lock_ms
      in: query
      description: The duration of the lock. The default is queue.lock.ms.
      schema: {type: integer, minimum: 0, maximum: 43200000}
    subscription:
      name: subscription
      in: query
      description: Use this subscription instead of the queue itself.
      schema: {type: string}
    access_token:
      name: access_token
      in: query
      description: A bearer token, for clients that cannot set headers.
      schema: {type: string}
    lastEventID:
      name: Last-Event-ID
      in: header
      description: Continue after this event. It overrides cursor.
      schema: {type: string}
  schemas:
    Data:
      description: A string stands for its text, null for null, and any other value for its JSON.
    Header:
      type: object
      required: [name]
      properties:
        name: {type: string}
        value: {$ref: "#/components/schemas/Data"}
        value_base64: {type: string, contentEncoding: base64}
    NewRecord:
      type: object
      properties:
        key: {$ref: "#/components/schemas/Data"}
        key_base64: {type: string, contentEncoding: base64}
        value: {$ref: "#/components/schemas/Data"}
        value_base64: {type: string, contentEncoding: base64}
        headers: {type: [object, array], items: {$ref: "#/components/schemas/Header"}}
        partition: {type: integer}
        timestamp: {type: [string, integer], description: RFC 3339 or Unix milliseconds or seconds.}
        offset: {type: integer, format: int64, description: Ignored.}
    Batch:
      type: object
      required: [status, partition, indexes]
      properties:
        status: {type: string, enum: [stored, failed, unknown]}
        partition: {type: integer}
        offset: {type: integer, format: int64, description: The offset of the first record. The others follow it.}
        indexes: {type: array, items: {type: integer}, description: Positions in the body from 0.}
        code: {type: string}
        detail: {type: string}
    Produced:
      type: object
      required: [stored, batches]
      properties:
        stored: {type: integer}
        batches: {type: array, items: {$ref: "#/components/schemas/Batch"}}
        warnings: {type: array, items: {type: string}}
    Record:
      type: object
      required: [partition, offset, timestamp, headers]
      properties:
        partition: {type: integer}
        offset: {type: integer, format: int64}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        key: {$ref: "#/components/schemas/Data"}
        key_base64: {type: string, contentEncoding: base64}
        value: {$ref: "#/components/schemas/Data"}
        value_base64: {type: string, contentEncoding: base64}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
    Records:
      type: object
      required: [records, cursor]
      properties:
        records: {type: array, items: {$ref: "#/components/schemas/Record"}}
        cursor: {type: string}
        warnings: {type: array, items: {type: string}, description: Why records are or may be missing.}
    NewKeyRecord:
      type: object
      properties:
        key: {$ref: "#/components/schemas/Data"}
        key_base64: {type: string, contentEncoding: base64}
        value: {$ref: "#/components/schemas/Data"}
        value_base64: {type: string, contentEncoding: base64}
        headers: {type: [object, array], items: {$ref: "#/components/schemas/Header"}}
        timestamp: {type: [string, integer], description: RFC 3339 or Unix milliseconds or seconds.}
    KeyHistory:
      type: object
      required: [records, next_offset, more, pending, start_offset]
      properties:
        records: {type: array, items: {$ref: "#/components/schemas/Record"}}
        next_offset: {type: integer, format: int64, description: The offset of the next page.}
        more: {type: boolean, description: A limit ended the page. It may even be empty.}
        pending: {type: boolean, description: The page ends before a record in an open transaction.}
        start_offset: {type: integer, format: int64, description: Records below it were deleted.}
    Appended:
      type: object
      required: [partition, last_offset, duplicate]
      properties:
        partition: {type: integer}
        last_offset: {type: integer, format: int64}
        duplicate: {type: boolean, description: An earlier attempt had stored the records.}
        warnings: {type: array, items: {type: string}}
    NewTopic:
      type: object
      required: [name]
      properties:
        name: {type: string}
        partitions: {type: integer}
        replication_factor: {type: integer}
        settings: {type: object, additionalProperties: {type: [string, number, boolean]}}
    Partition:
      type: object
      required: [partition, leader, replicas, start_offset, end_offset, size_bytes]
      properties:
        partition: {type: integer}
        leader: {type: integer}
        replicas: {type: array, items: {type: integer}}
        start_offset: {type: integer, format: int64}
        end_offset: {type: integer, format: int64}
        size_bytes: {type: integer, format: int64}
    Topic:
      type: object
      required: [name, replication_factor, settings, partitions]
      properties:
        name: {type: string}
        replication_factor: {type: integer}
        settings: {type: object, additionalProperties: {type: string}, description: Without defaults.}
        partitions: {type: array, items: {$ref: "#/components/schemas/Partition"}}
    TopicSummary:
      type: object
      required: [name, partitions, replication_factor, queue]
      properties:
        name: {type: string}
        partitions: {type: integer}
        replication_factor: {type: integer}
        queue: {type: boolean}
    Topics:
      type: object
      required: [topics]
      properties:
        topics: {type: array, items: {$ref: "#/components/schemas/TopicSummary"}}
    Offset:
      type: object
      required: [topic, partition, offset]
      properties:
        topic: {type: string}
        partition: {type: integer}
        offset: {type: integer, format: int64, description: The next offset to read.}
        metadata: {type: string}
    Offsets:
      type: object
      required: [offsets]
      properties:
        offsets: {type: array, items: {$ref: "#/components/schemas/Offset"}}
    Committed:
      type: object
      required: [committed]
      properties:
        committed: {type: integer}
        warnings: {type: array, items: {type: string}, description: Offsets outside their partitions.}
    NewMessage:
      type: object
      properties:
        key: {$ref: "#/components/schemas/Data"}
        key_base64: {type: string, contentEncoding: base64}
        value: {$ref: "#/components/schemas/Data"}
        value_base64: {type: string, contentEncoding: base64}
        headers: {type: [object, array], items: {$ref: "#/components/schemas/Header"}}
        delay_ms: {type: integer, format: int64}
        priority: {type: integer, minimum: 0, maximum: 31}
        dedup_id: {type: string}
    Message:
      type: object
      required: [token, deliveries, locked_until, partition, offset, timestamp, headers]
      properties:
        token: {type: string}
        deliveries: {type: integer}
        locked_until: {type: integer, format: int64, description: Unix milliseconds.}
        partition: {type: integer}
        offset: {type: integer, format: int64}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        key: {$ref: "#/components/schemas/Data"}
        key_base64: {type: string, contentEncoding: base64}
        value: {$ref: "#/components/schemas/Data"}
        value_base64: {type: string, contentEncoding: base64}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
    Messages:
      type: object
      required: [messages]
      properties:
        messages: {type: array, items: {$ref: "#/components/schemas/Message"}}
    Settlement:
      type: object
      required: [token]
      properties:
        token: {type: string}
        action: {type: string, enum: [accept, release, reject, extend], default: accept}
        delay_ms: {type: integer, description: For release.}
        lock_ms: {type: integer, description: For extend.}
        reason: {type: string, description: For reject.}
    Result:
      type: object
      required: [status]
      properties:
        status: {type: string, enum: [stored, settled, failed, unknown]}
        partition: {type: integer}
        offset: {type: integer, format: int64}
        code: {type: string}
        detail: {type: string}
    Results:
      type: object
      required: [results]
      properties:
        stored: {type: integer}
        results: {type: array, items: {$ref: "#/components/schemas/Result"}}
    ClusterV3:
      type: object
      required: [kind, cluster_id]
      properties:
        kind: {type: string}
        cluster_id: {type: string}
    ClustersV3:
      type: object
      required: [kind, data]
      properties:
        kind: {type: string}
        data: {type: array, items: {$ref: "#/components/schemas/ClusterV3"}}
    DataV3:
      type: object
      properties:
        type: {type: string, enum: [BINARY, STRING, JSON, AVRO, JSONSCHEMA, PROTOBUF]}
        data: {}
        subject: {type: string}
        subject_name_strategy: {type: string, enum: [TOPIC_NAME, RECORD_NAME, TOPIC_RECORD_NAME]}
        schema_id: {type: integer}
        schema_version: {type: integer}
        schema: {type: string}
    HeaderV3:
      type: object
      required: [name]
      properties:
        name: {type: string}
        value: {type: string, contentEncoding: base64}
    RecordV3:
      type: object
      properties:
        partition_id: {type: integer}
        headers: {type: array, items: {$ref: "#/components/schemas/HeaderV3"}}
        key: {$ref: "#/components/schemas/DataV3"}
        value: {$ref: "#/components/schemas/DataV3"}
        timestamp: {type: [string, integer], description: RFC 3339 or Unix milliseconds or seconds.}
    StoredV3:
      type: object
      required: [type, size]
      properties:
        type: {type: string, enum: [BINARY, STRING, JSON, AVRO, JSONSCHEMA, PROTOBUF]}
        size: {type: integer}
        subject: {type: string}
        schema_id: {type: integer}
        schema_version: {type: integer}
    ReportV3:
      type: object
      required: [error_code]
      properties:
        error_code: {type: integer, description: 200 if the record is stored and 504 if that is unknown.}
        message: {type: string}
        cluster_id: {type: string}
        topic_name: {type: string}
        partition_id: {type: integer}
        offset: {type: integer, format: int64}
        timestamp: {type: string, format: date-time}
        key: {$ref: "#/components/schemas/StoredV3"}
        value: {$ref: "#/components/schemas/StoredV3"}
    Problem:
      type: object
      required: [type, title, status, code, detail]
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer}
        code: {type: string}
        detail: {type: string}
        line: {type: integer, description: The line of the body from 1.}
        index: {type: integer, description: The position in the body from 0.}
        field: {type: string}
        start_offset: {type: integer, format: int64}
        end_offset: {type: integer, format: int64}
        stored: {type: integer}
        batches: {type: array, items: {$ref: "#/components/schemas/Batch"}}
        warnings: {type: array, items: {type: string}}
        results: {type: array, items: {$ref: "#/components/schemas/Result"}}
        error_code: {type: integer, description: Only below /v3.}
        message: {type: string, description: Only below /v3.}
        last_offset: {type: integer, format: int64, description: The key's last offset after a conflict. -1 is none.}
        outcome: {type: string, enum: [failed, unknown], description: Whether an append to a key may be stored.}
