// Sends keyed records as fast as kafkajs takes them, for at most a minute: flood.js BROKERS TOPIC.
// kafkajs has no buffer of its own, so 16 tasks each send 20 records at a time.
const { Kafka } = require('kafkajs')

const [brokers, topic] = process.argv.slice(2)
const producer = new Kafka({ brokers: brokers.split(',') }).producer()
const value = Buffer.alloc(1024)
const end = Date.now() + 60000

async function send () {
  while (Date.now() < end) {
    await producer.send({ topic, messages: Array.from({ length: 20 }, () => ({ key: String(Math.random()), value })) })
  }
}

producer.connect().then(() => Promise.all(Array.from({ length: 16 }, send))).then(() => producer.disconnect())
