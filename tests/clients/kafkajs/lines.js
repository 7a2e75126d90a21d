// Reads and prints the JSON lines of a client program; README.md defines their form.

import { once } from 'node:events'
import { createInterface } from 'node:readline'

// Reads the records from standard input, in the form that kafkajs accepts.
export async function records() {
  const records = []
  for await (const line of createInterface({ input: process.stdin })) {
    const { key, value, headers, timestamp } = JSON.parse(line)
    records.push({
      key: decoded(key),
      value: decoded(value),
      headers: asObject(headers),
      timestamp: String(timestamp),
      partition: 0,
    })
  }
  return records
}

// Reads the logins from standard input.
export async function logins() {
  const logins = []
  for await (const line of createInterface({ input: process.stdin })) {
    logins.push(JSON.parse(line))
  }
  return logins
}

// Prints a record that was consumed.
export function printRecord(topic, { key, value, headers, timestamp }) {
  print({
    topic,
    key: encoded(key),
    value: encoded(value),
    headers: asPairs(headers),
    timestamp: Number(timestamp),
  })
}

// Prints one line immediately and with a single write: members of a group may share the same standard output.
export function print(line) {
  process.stdout.write(`${JSON.stringify(line)}\n`)
}

// Resolves when standard input ends.
export async function inputEnd() {
  process.stdin.resume()
  await once(process.stdin, 'end')
}

// Splits `['a=1', 'b=2']` into `[['a', '1'], ['b', '2']]`.
export function pairs(args) {
  return args.map(arg => {
    const at = arg.lastIndexOf('=')
    return [arg.slice(0, at), arg.slice(at + 1)]
  })
}

const decoded = text => (text === null ? null : Buffer.from(text, 'base64'))

// kafkajs returns `undefined` for a header without a value.
const encoded = data => (data == null ? null : data.toString('base64'))

// kafkajs stores the values of a repeated header name in one array.
function asObject(headers) {
  const object = {}
  for (const [name, value] of headers) {
    object[name] = [...(object[name] ?? []), decoded(value)]
  }
  return object
}

const asPairs = headers =>
  Object.entries(headers ?? {}).flatMap(([name, values]) => [values].flat().map(value => [name, encoded(value)]))
