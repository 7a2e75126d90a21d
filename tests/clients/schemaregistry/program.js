// A program on the serializers of @confluentinc/schemaregistry.

import { readFileSync } from 'node:fs'
import { Agent } from 'node:https'
import { createInterface } from 'node:readline'

import { createFileRegistry, createMutableRegistry, fromBinary, fromJson, toJson } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import confluent from '@confluentinc/schemaregistry'

const { VALUE } = confluent.SerdeType
const HEADER = '__value_schema_id'

function connect({ url, authority, user, password }) {
  const login = authority && {
    createAxiosDefaults: { httpsAgent: new Agent({ ca: readFileSync(authority) }) },
    basicAuthCredentials: { credentialsSource: 'USER_INFO', userInfo: `${user}:${password}` },
  }
  return new confluent.SchemaRegistryClient({ baseURLs: [url], ...login })
}

/** The descriptor that protoc would generate for the last message of the schema. */
function messageType({ descriptors }) {
  const files = fromBinary(FileDescriptorSetSchema, Buffer.from(descriptors, 'base64'))
  return createFileRegistry(files).getFile(files.file.at(-1).name).messages.at(-1)
}

/** Registers the schema and its reference, and returns its id. */
async function register(client, { topic, format: schemaType, schema, reference }) {
  const imported = { schemaType, schema: reference.schema }
  await client.register(reference.name, imported)
  const version = await client.getVersion(reference.name, imported)
  const references = [{ name: reference.name, subject: reference.name, version }]
  return client.register(`${topic}-value`, { schemaType, schema, references })
}

async function write(request) {
  const client = connect(request.registry)
  const config = request.inHeader ? { schemaIdSerializer: confluent.HeaderSchemaIdSerializer } : {}
  let { record } = request
  let serializer
  if (request.format === 'PROTOBUF') {
    const type = messageType(request)
    const registry = createMutableRegistry(type)
    record = fromJson(type, record)
    serializer = new confluent.ProtobufSerializer(client, VALUE, { ...config, registry, autoRegisterSchemas: true })
  } else {
    // With an id, the serializer fetches the schema and posts it back, so the registry must find its own text.
    const useSchemaId = await register(connect(request.registry), request)
    const Serializer = request.format === 'AVRO' ? confluent.AvroSerializer : confluent.JsonSerializer
    serializer = new Serializer(client, VALUE, { ...config, useSchemaId, validate: true })
  }
  const headers = {}
  const value = await serializer.serialize(request.topic, record, headers)
  return { value: value.toString('base64'), header: headers[HEADER]?.toString('base64') ?? null }
}

async function read(request) {
  const { AvroDeserializer: AVRO, JsonDeserializer: JSON, ProtobufDeserializer: PROTOBUF } = confluent
  const Deserializer = { AVRO, JSON, PROTOBUF }[request.format]
  const deserializer = new Deserializer(connect(request.registry), VALUE, { validate: true })
  const headers = request.header ? { [HEADER]: Buffer.from(request.header, 'base64') } : {}
  const record = await deserializer.deserialize(request.topic, Buffer.from(request.value, 'base64'), headers)
  if (request.format !== 'PROTOBUF') return { record }
  return { record: toJson(deserializer.fileRegistry.getMessage(record.$typeName), record) }
}

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line)
  const response = await { write, read }[request.command](request).catch((error) => {
    if (!(error instanceof confluent.RestError)) throw error
    return { status: error.status, message: error.message }
  })
  console.log(JSON.stringify(response))
}
