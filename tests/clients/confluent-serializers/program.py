"""A program on the serializers of confluent-kafka."""

import json
import sys
from types import SimpleNamespace

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

import fronts
import lines

HEADER = "__value_schema_id"


def connect(registry):
    config = {"url": registry["url"]}
    if "authority" in registry:
        config["ssl.ca.location"] = registry["authority"]
        config["basic.auth.user.info"] = f"{registry['user']}:{registry['password']}"
    return SchemaRegistryClient(config)


def message_class(request):
    """Returns the class that protoc would generate for the last message of the schema."""
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(lines.decoded(request.descriptors)).file:
        # Generated Python code has no default JSON names, unlike that of other languages.
        for message in file.message_type:
            for field in message.field:
                field.ClearField("json_name")
        added = pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(added.message_types_by_name[file.message_type[-1].name])


def schema_with_reference(client, request):
    name, imported = request.reference["name"], Schema(request.reference["schema"], request.format)
    client.register_schema(name, imported)
    reference = SchemaReference(name, name, client.lookup_schema(name, imported).version)
    return Schema(request.schema, request.format, [reference])


def write(client, request):
    config = {"schema.id.serializer": header_schema_id_serializer} if request.inHeader else {}
    record = request.record
    if request.format == "AVRO":
        serializer = AvroSerializer(client, schema_with_reference(client, request), conf=config)
    elif request.format == "JSON":
        serializer = JSONSerializer(schema_with_reference(client, request), client, conf=config)
    else:
        record = json_format.ParseDict(record, message_class(request)())
        serializer = ProtobufSerializer(type(record), client, config)
    headers = {}
    value = serializer(record, SerializationContext(request.topic, MessageField.VALUE, headers))
    return {"value": lines.encoded(value), "header": lines.encoded(headers.get(HEADER))}


def read(client, request):
    headers = {HEADER: lines.decoded(request.header)} if request.header else {}
    arguments = lines.decoded(request.value), SerializationContext(request.topic, MessageField.VALUE, headers)
    if request.format == "AVRO":
        return {"record": AvroDeserializer(client)(*arguments)}
    if request.format == "JSON":
        return {"record": JSONDeserializer(None, schema_registry_client=client)(*arguments)}
    deserializer = ProtobufDeserializer(message_class(request), schema_registry_client=client)
    return {"record": json_format.MessageToDict(deserializer(*arguments))}


def main():
    for line in sys.stdin:
        request = SimpleNamespace(**json.loads(line))
        if request.command == "fronts":
            lines.print_line(**fronts.check(request))
            continue
        try:
            with connect(request.registry) as client:
                lines.print_line(**{"write": write, "read": read}[request.command](client, request))
        except SchemaRegistryError as error:
            lines.print_line(status=error.http_status_code, message=error.error_message)


main()
