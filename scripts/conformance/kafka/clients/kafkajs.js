// kafkajs: the verbs of README.md.
const { readFileSync } = require('fs')
const readline = require('readline')
const { Kafka, ConfigResourceTypes, logLevel } = require('kafkajs')
const codecs = require('./codecs')

// How to log in to a secured cluster.
const login = () => {
  const { LOGIN_WAY: way, LOGIN_DIR: dir, LOGIN_PASSWORD: password, LOGIN_TOKEN: token } = process.env
  if (!way) return {}
  const file = name => readFileSync(`${dir}/${name}`)
  if (way === 'certificate') return { ssl: { ca: file('ca.crt'), cert: file('tls.crt'), key: file('tls.key') } }
  const sasl = way === 'SCRAM' ? { mechanism: 'scram-sha-512', username: 'admin', password } : { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: token }) }
  return { ssl: { ca: file('ca.crt') }, sasl }
}
const connect = brokers => new Kafka({ ...login(), brokers: brokers.split(','), logLevel: logLevel.ERROR, retry: { initialRetryTime: 100, maxRetryTime: 1000, retries: 100 } })
const stagedAt = i => 1700000000000 + 1000 * i
const require_ = (ok, found) => { if (!ok) throw new Error('found ' + JSON.stringify(found)) }
const show = (partition, { offset, key, value }) => console.log(`${partition} ${offset} ${key} ${value}`)
const inputEnded = () => new Promise(resolve => { process.stdin.on('end', resolve); process.stdin.resume() })

async function awaitTrue (what, ok) {
  for (const end = Date.now() + 60000; !(await ok()); await new Promise(resolve => setTimeout(resolve, 100))) {
    require_(Date.now() < end, 'not in time: ' + what)
  }
}

// One request at a time, as its idempotent producer needs, and for one partition: when a request fails, the client forgets what another broker
// has stored of the same send(), and some of its records are then lost, or refused as out of order.
async function produce (brokers, topic, codec) {
  const producer = connect(brokers).producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  let waiting = []
  let failed
  let ended = false
  let wake = () => {}
  const lines = readline.createInterface({ input: process.stdin })
  lines.on('line', line => { const [key, value] = line.split(':'); waiting.push({ key, value }); wake() })
  lines.on('close', () => { ended = true; wake() })
  while (!ended || waiting.length > 0) {
    if (waiting.length === 0) {
      await new Promise(resolve => { wake = resolve })
      continue
    }
    const perKey = new Map()
    for (const m of waiting.splice(0)) perKey.set(m.key, [...(perKey.get(m.key) || []), m])
    for (const messages of perKey.values()) {
      try {
        await producer.send({ topic, messages, compression: codecs[codec] })
        for (const m of messages) console.log('acked ' + m.value)
      } catch (error) {
        failed = failed || error
      }
    }
  }
  await producer.disconnect()
  if (failed) throw failed
}

async function consume (brokers, groupId, topic) {
  const consumer = connect(brokers).consumer({ groupId, heartbeatInterval: 300, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ partition, message }) => show(partition, message) })
  await inputEnded()
  await consumer.disconnect()
}

// Each batch is copied twice: in a transaction that is aborted, and in one that is committed.
async function copy (brokers, groupId, transactionalId, from, to) {
  const kafka = connect(brokers)
  const producer = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 })
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 })
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: from, fromBeginning: true })
  const eachBatch = async ({ batch }) => {
    const partitions = [{ partition: batch.partition, offset: String(Number(batch.lastOffset()) + 1) }]
    for (const end of ['abort', 'commit']) {
      const transaction = await producer.transaction()
      await transaction.send({ topic: to, messages: batch.messages.map(({ key, value }) => ({ key, value })) })
      await transaction.sendOffsets({ consumerGroupId: groupId, topics: [{ topic: from, partitions }] })
      await transaction[end]()
    }
  }
  await consumer.run({ autoCommit: false, eachBatch })
  await inputEnded()
  await consumer.disconnect()
  await producer.disconnect()
}

async function transact (brokers, transactionalId, topic) {
  const producer = connect(brokers).producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const transaction = await producer.transaction()
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [key, value] = line.split(':')
    await transaction.send({ topic, messages: [{ key, value }] })
  }
  await transaction.commit()
  await producer.disconnect()
}

// A consumer of kafkajs is always in a group, and seeks once it runs.
async function seek (brokers, topic, partition, by, at) {
  partition = Number(partition)
  const kafka = connect(brokers)
  if (by === 'time') {
    const admin = kafka.admin()
    await admin.connect()
    at = (await admin.fetchTopicOffsetsByTimestamp(topic, Number(at))).find(p => p.partition === partition).offset
    await admin.disconnect()
  }
  const consumer = kafka.consumer({ groupId: 'kafkajs-seek-' + process.pid, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await new Promise(resolve => {
    let shown = false
    consumer.run({
      eachMessage: async ({ partition: p, message }) => {
        if (shown || p !== partition || Number(message.offset) < Number(at)) return
        shown = true
        show(p, message)
        resolve()
      }
    })
    consumer.seek({ topic, partition, offset: at })
  })
  await consumer.disconnect()
}

async function admin (brokers, topic, data, groupId, list) {
  const a = connect(brokers).admin()
  await a.connect()
  const described = async () => (await a.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions.sort((x, y) => x.partitionId - y.partitionId)
  const offset = async () => (await a.fetchOffsets({ groupId, topics: [data] }))[0].partitions[0].offset
  const grown = n => awaitTrue('the topic is described', async () => { const p = await described(); return p.length === n && p[0].replicas.length === 3 })
  const how = {
    'create topic': async () => require_(await a.createTopics({
      topics: [{ topic, numPartitions: 2, replicationFactor: 3, configEntries: [{ name: 'retention.ms', value: '86400000' }] }]
    }), 'it was there'),
    'describe topic': () => grown(2),
    'describe cluster': async () => { const found = await a.describeCluster(); require_(found.brokers.length === 3 && found.controller > 0, found) },
    'grow partitions': async () => { await a.createPartitions({ topicPartitions: [{ topic, count: 4 }] }); await grown(4) },
    // It has the older request only, which resets what it does not name.
    'alter configs': () => a.alterConfigs({
      validateOnly: false,
      resources: [{
        type: ConfigResourceTypes.TOPIC,
        name: topic,
        configEntries: [{ name: 'retention.ms', value: '86400000' }, { name: 'max.message.bytes', value: '2097152' }]
      }]
    }),
    'describe configs': () => awaitTrue('the settings are seen', async () => {
      const found = await a.describeConfigs({ includeSynonyms: false, resources: [{ type: ConfigResourceTypes.TOPIC, name: topic }] })
      const value = name => found.resources[0].configEntries.find(e => e.configName === name).configValue
      return value('max.message.bytes') === '2097152' && value('retention.ms') === '86400000'
    }),
    'offsets by time': async () => { const found = await a.fetchTopicOffsetsByTimestamp(data, stagedAt(20)); require_(found[0].offset === '20', found) },
    'delete records': () => a.deleteTopicRecords({ topic: data, partitions: [{ partition: 0, offset: '10' }] }),
    'list groups': async () => { const found = await a.listGroups(); require_(found.groups.some(g => g.groupId === groupId), found) },
    'describe group': async () => { const found = await a.describeGroups([groupId]); require_(found.groups[0].state === 'Empty', found) },
    'list group offsets': async () => require_(await offset() === '7', await offset()),
    'alter group offsets': async () => {
      await a.setOffsets({ groupId, topic: data, partitions: [{ partition: 0, offset: '30' }] })
      require_(await offset() === '30', await offset())
    },
    'delete group': () => a.deleteGroups([groupId]),
    'reassign partitions': async () => {
      const want = (await described())[0].replicas.reverse()
      await a.alterPartitionReassignments({ topics: [{ topic, partitionAssignment: [{ partition: 0, replicas: want }] }] })
      await awaitTrue('the replicas are as assigned', async () => {
        const under = await a.listPartitionReassignments({ topics: [{ topic, partitions: [0] }] })
        return under.topics.length === 0 && JSON.stringify((await described())[0].replicas) === JSON.stringify(want)
      })
    },
    'delete topic': () => a.deleteTopics({ topics: [topic] })
  }
  let failed = false
  for (const operation of list.split(',')) {
    try {
      await how[operation]()
      console.log('did ' + operation)
    } catch (e) {
      failed = true
      console.error(operation + ' failed:', e)
    }
  }
  await a.disconnect()
  if (failed) throw new Error('not all operations worked')
}

const verbs = { version: async () => console.log('kafkajs ' + require('kafkajs/package.json').version), produce, consume, copy, transact, seek, admin }
const [verb, ...args] = process.argv.slice(2)
verbs[verb](...args).then(() => process.exit(0), e => { console.error(e); process.exit(1) })
