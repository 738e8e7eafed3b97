// Serializes and checks generated samples with @confluentinc/schemaregistry; see ../doc.go.
import assert from 'node:assert'
import { Buffer } from 'node:buffer'
import { createRequire } from 'node:module'
import process from 'node:process'
import { createInterface } from 'node:readline'

const require = createRequire(process.env.MODULES + '/')
const sr = require('@confluentinc/schemaregistry')
const { Type } = require('avsc')
const { createFileRegistry, fromBinary, fromJson } = require('@bufbuild/protobuf')
const { FileDescriptorProtoSchema } = require('@bufbuild/protobuf/wkt')

const client = new sr.SchemaRegistryClient({ baseURLs: [process.argv[2]] })

function avro (sample) {
  return [
    Type.forSchema(JSON.parse(sample.Schema)).fromString(JSON.stringify(sample.Value)),
    new sr.AvroSerializer(client, sr.SerdeType.VALUE, { useLatestVersion: true }),
    new sr.AvroDeserializer(client, sr.SerdeType.VALUE, {})
  ]
}

function protobuf (sample) {
  const registry = createFileRegistry(fromBinary(FileDescriptorProtoSchema, Buffer.from(sample.Schema, 'base64')), () => undefined)
  return [
    fromJson(registry.getMessage(sample.Message), sample.Value),
    new sr.ProtobufSerializer(client, sr.SerdeType.VALUE, { autoRegisterSchemas: true, registry }),
    new sr.ProtobufDeserializer(client, sr.SerdeType.VALUE, {})
  ]
}

for await (const line of createInterface({ input: process.stdin })) {
  const sample = JSON.parse(line)
  const [value, serializer, deserializer] = sample.Message ? protobuf(sample) : avro(sample)
  if (sample.Record === null) {
    console.log((await serializer.serialize(sample.Topic, value)).toString('base64'))
  } else {
    const got = await deserializer.deserialize(sample.Topic, Buffer.from(sample.Record, 'base64'))
    assert.equal(JSON.stringify(got), JSON.stringify(value), line)
  }
}
