// A client program on kafkajs.

import { readFileSync } from 'node:fs'

import kafkajs from 'kafkajs'

import { register, types } from './codecs.js'
import { inputEnd, logins, pairs, print, printRecord, records } from './lines.js'

const { Kafka, logLevel } = kafkajs

async function produce(kafka, ...topics) {
  const messages = await records()
  // `idempotent: true` is not used, because kafkajs calls it experimental.
  const producer = kafka.producer()
  await producer.connect()
  for (const [topic, codec] of pairs(topics)) {
    await producer.send({ topic, acks: -1, compression: types[codec], messages })
  }
  await producer.disconnect()
}

// kafkajs can only consume in a group.
async function consume(kafka, ...topics) {
  const left = new Map(pairs(topics).map(([topic, count]) => [topic, Number(count)]))
  const consumer = kafka.consumer({ groupId: `consume-${process.pid}` })
  await consumer.connect()
  await consumer.subscribe({ topics: [...left.keys()], fromBeginning: true })
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
    const eachMessage = async ({ topic, message }) => {
      if (left.get(topic) > 0) {
        left.set(topic, left.get(topic) - 1)
        printRecord(topic, message)
      }
      if ([...left.values()].every(count => count === 0)) {
        resolve()
      }
    }
    consumer.run({ autoCommit: false, eachMessage }).catch(reject)
  })
  await consumer.disconnect()
}

async function group(kafka, groupId, topic, member) {
  // Members learn of a rebalance from a heartbeat; with this interval a test does not wait three seconds for it.
  const consumer = kafka.consumer({ groupId, heartbeatInterval: 200, sessionTimeout: 20000, maxWaitTimeInMs: 100 })
  const { GROUP_JOIN, REBALANCING } = consumer.events
  let owned = []
  const printEvent = (event, partitions) => print({ member, event, partitions })
  consumer.on(REBALANCING, () => {
    printEvent('revoked', owned)
    owned = []
  })
  consumer.on(GROUP_JOIN, ({ payload }) => {
    owned = payload.memberAssignment[topic] ?? []
    printEvent('assigned', owned)
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message, heartbeat }) => {
      const offset = Number(message.offset)
      print({ member, event: 'record', partition, offset })
      // The offset to commit is that of the next record to read.
      await commit(consumer, { topic, partition, offset: String(offset + 1), metadata: `read by ${member}` })
      print({ member, event: 'committed', partition, offset: offset + 1 })
      await heartbeat()
    },
  })
  await inputEnd()
  print({ member, event: 'leaving' })
  await consumer.disconnect()
}

// kafkajs rejoins after UNKNOWN_MEMBER_ID or a rebalance, but not if `commitOffsets` has wrapped the error: then it stops for good.
async function commit(consumer, offset) {
  try {
    await consumer.commitOffsets([offset])
  } catch (error) {
    throw error.name === 'KafkaJSNonRetriableError' ? (error.cause ?? error) : error
  }
}

async function committed(kafka, groupId, topic) {
  const admin = kafka.admin()
  await admin.connect()
  const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [topic] })
  for (const { partition, offset, metadata } of partitions) {
    print({ partition, offset: Number(offset), metadata })
  }
  await admin.disconnect()
}

async function logIn(topic) {
  for (const { bootstrap, authority, mechanism, user, password, token, value, millis } of await logins()) {
    const producer = new Kafka({
      brokers: [bootstrap],
      ssl: authority && { ca: [readFileSync(authority)] },
      sasl: { mechanism, username: user, password, oauthBearerProvider: async () => ({ value: token }) },
      logLevel: logLevel.ERROR,
    }).producer()
    await producer.connect()
    const send = () => producer.send({ topic, messages: [{ value }] })
    await send()
    for (const end = Date.now() + millis; Date.now() < end; ) {
      await send()
    }
    await producer.disconnect()
  }
}

const [command, first, ...rest] = process.argv.slice(2)
if (command === 'login') {
  await logIn(first)
} else {
  await register()
  const kafka = new Kafka({ brokers: first.split(','), logLevel: logLevel.ERROR })
  await { produce, consume, group, committed }[command](kafka, ...rest)
}
