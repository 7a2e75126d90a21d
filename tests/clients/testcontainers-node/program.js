// Starts an image with the Kafka module of Testcontainers, and runs a command with its address: program.js IMAGE COMMAND...

import { execFileSync } from 'node:child_process'

import { KafkaContainer } from '@testcontainers/kafka'

const [image, program, ...operands] = process.argv.slice(2)
const kafka = await new KafkaContainer(image).start()
execFileSync(program, [...operands, `${kafka.getHost()}:${kafka.getMappedPort(9093)}`], { stdio: 'inherit' })
await kafka.stop()
