// The driver of kafkajs. ../doc.go describes the protocol.
const { randomUUID } = require('crypto')
const net = require('net')
const readline = require('readline')
const { Kafka, ConfigResourceTypes, Partitioners, logLevel } = require('kafkajs')
const codecs = require('../../../kafka/clients/codecs')

function parse (text) {
  const [partition, , timestamp, key, value, headers] = text.split('|').map(field => field === '~' ? null : field)
  const pairs = headers.split(',').filter(Boolean).map(header => header.split(':'))
  return { partition: Number(partition), timestamp: Number(timestamp), key, value, headers: Object.fromEntries(pairs) }
}

function show ({ offset, timestamp, key, value, headers }) {
  const pairs = Object.entries(headers).map(pair => pair.join(':'))
  return [0, offset, timestamp, key ?? '~', value ?? '~', pairs].join('|')
}

async function using (client, use) {
  await client.connect()
  try {
    return await use(client)
  } finally {
    await client.disconnect()
  }
}

async function take (consumer, topic, count, offset) {
  await consumer.subscribe({ topic, fromBeginning: true })
  const messages = []
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, event => reject(event.payload.error))
    const eachMessage = async ({ message }) => {
      messages.push(message)
      if (messages.length === count) resolve()
    }
    consumer.run({ autoCommit: false, eachMessage }).catch(reject)
    if (offset) consumer.seek({ topic, partition: 0, offset })
  })
  return messages.slice(0, count)
}

function verbs (kafka) {
  const consuming = (groupId, use) => using(kafka.consumer({ groupId, maxWaitTimeInMs: 100 }), use)
  const type = ConfigResourceTypes.TOPIC
  return {
    write (topic, codec, ending, ...records) {
      const transactionalId = ending === 'plain' ? undefined : topic
      const settings = { idempotent: true, transactionalId, createPartitioner: Partitioners.DefaultPartitioner }
      return using(kafka.producer(settings), async producer => {
        const sender = transactionalId ? await producer.transaction() : producer
        const [{ baseOffset }] = await sender.send({ topic, compression: codecs[codec], messages: records.map(parse) })
        if (transactionalId) await sender[ending]()
        return records.map((_, i) => Number(baseOffset) + i)
      })
    },
    // This library cannot read without a group.
    read: (topic, from, count) => consuming(topic + randomUUID(), async consumer =>
      (await take(consumer, topic, Number(count), from)).map(show)),
    bounds: topic => using(kafka.admin(), async admin => {
      const [{ low, high }] = await admin.fetchTopicOffsets(topic)
      return [low, high]
    }),
    resume: topic => consuming(topic, async consumer => {
      const [message] = await take(consumer, topic, 1)
      await consumer.commitOffsets([{ topic, partition: 0, offset: String(Number(message.offset) + 1) }])
      return [show(message)]
    }),
    commit: (topic, offset, metadata) => consuming(topic, async consumer => {
      await consumer.subscribe({ topic })
      await consumer.run({ autoCommit: false, eachMessage: async () => {} })
      await consumer.commitOffsets([{ topic, partition: 0, offset, metadata }])
    }),
    committed: topic => using(kafka.admin(), async admin => {
      const [{ partitions: [found] }] = await admin.fetchOffsets({ groupId: topic, topics: [topic] })
      return [found.offset, found.metadata]
    }),
    configure: (topic, name, value) => using(kafka.admin(), async admin => {
      await admin.alterConfigs({ resources: [{ type, name: topic, configEntries: [{ name, value }] }] })
    }),
    setting: (topic, name) => using(kafka.admin(), async admin => {
      const { resources } = await admin.describeConfigs({ resources: [{ type, name: topic, configNames: [name] }] })
      return resources[0].configEntries.map(entry => entry.configValue)
    })
  }
}

async function serve (socket) {
  let scenario
  for await (const line of readline.createInterface({ input: socket })) {
    if (!scenario) {
      scenario = verbs(new Kafka({ brokers: line.split(','), logLevel: logLevel.ERROR, connectionTimeout: 30000 }))
      continue
    }
    const [, verb, ...args] = line.split('\t')
    const words = await scenario[verb](...args).catch(error => ['error ' + (error.type ?? error.name)])
    socket.write((words ?? []).join('\t') + '\n')
  }
}

net.createServer(socket => serve(socket.on('error', console.error)).catch(console.error))
  .listen(Number(process.argv[2]), '127.0.0.1')
