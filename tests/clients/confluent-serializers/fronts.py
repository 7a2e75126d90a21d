"""Sends seeded values through each pair of Ottla's fronts, and compares what arrives with fastavro and Google's protobuf.

The libraries encode the originals and decode the copies. JSON stays text on its way, so that Python rounds no number.
"""

import base64
import datetime
import decimal
import html
import io
import json
import random
import re
import struct
import subprocess
import urllib.error
import urllib.parse
import urllib.request
import uuid

import fastavro
from confluent_kafka import Producer
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

RECORD_COUNT = 12
TEXTS = ["", "1", "12.30", "null", "NaN", "Zoë \"<b>\" 😀", "two\nlines", "2025-01-31"]
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


def some_integer(rng, bits):
    return rng.randint(-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) >> rng.choice([0, rng.randrange(bits), bits - 1])


def some_float(rng):
    return struct.unpack("f", struct.pack("f", rng.choice([0.1, 1.0, float("inf"), rng.gauss(0, 1e6)])))[0]


class Avro:
    """A union at the top, of null and two records with the same fields."""

    name, proxy_format = "avro", "avro"
    PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
    FIELDS = {
        "id": "long",
        "ratio": "float",
        "raw": "bytes",
        "price": PRICE,
        "rebate": ["null", PRICE],
        "day": {"type": "int", "logicalType": "date"},
        "at": {"type": "long", "logicalType": "timestamp-micros"},
        "key": {"type": "string", "logicalType": "uuid"},
        "either": ["null", "int", "double", "string", {"type": "map", "values": "long"}],
    }

    def __init__(self):
        fields = [{"name": name, "type": kind} for name, kind in self.FIELDS.items()]
        self.schema = ["null"] + [{"type": "record", "name": name, "fields": fields} for name in ["Debit", "Credit"]]
        self.text = json.dumps(self.schema)
        self.parsed = fastavro.parse_schema(self.schema)

    @staticmethod
    def some_price(rng):
        # The bytes of 49 and 12599 are "1" and "17".
        return decimal.Decimal(rng.choice([49, 12599, 12345, some_integer(rng, 16), some_integer(rng, 90)])).scaleb(-2)

    def sample(self, rng):
        record = {
            "id": some_integer(rng, 64),
            "ratio": some_float(rng),
            "raw": rng.randbytes(rng.randrange(5)),
            "price": self.some_price(rng),
            "rebate": rng.choice([None, self.some_price(rng)]),
            "day": datetime.date.fromordinal(rng.randint(1, datetime.date.max.toordinal())),
            "at": EPOCH + datetime.timedelta(microseconds=some_integer(rng, 55)),
            "key": uuid.UUID(int=rng.getrandbits(128)),
            "either": rng.choice([None, some_integer(rng, 32), 2.0, rng.choice(TEXTS), {"int": 1}]),
        }
        out = io.BytesIO()
        fastavro.schemaless_writer(out, self.parsed, rng.choice([None, ("Debit", record), ("Credit", record), ("Credit", record)]))
        return out.getvalue()

    def read(self, payload):
        return repr(fastavro.schemaless_reader(io.BytesIO(payload), self.parsed, return_record_name=True))


class Protobuf:
    """Two messages with the same fields."""

    name, proxy_format = "protobuf", "protobuf"
    SCALARS = ["int64", "uint64", "sint32", "float", "double", "bool", "string", "bytes"]

    def __init__(self):
        Field = descriptor_pb2.FieldDescriptorProto
        file = descriptor_pb2.FileDescriptorProto(name="bank.proto", package="bank", syntax="proto3")
        file.dependency.append(timestamp_pb2.DESCRIPTOR.name)
        for name in ["Debit", "Credit"]:
            message = file.message_type.add(name=name)
            for number, kind in enumerate(self.SCALARS, 1):
                message.field.add(name=f"a_{kind}", number=number, type=f"TYPE_{kind.upper()}", label=Field.LABEL_OPTIONAL)
            message.field.add(name="sizes", number=20, type=Field.TYPE_SINT64, label=Field.LABEL_REPEATED)
            time = {"type": Field.TYPE_MESSAGE, "type_name": ".google.protobuf.Timestamp"}
            message.field.add(name="at", number=21, label=Field.LABEL_OPTIONAL, **time)

        self.text = base64.b64encode(file.SerializeToString()).decode()
        pool = descriptor_pool.DescriptorPool()
        pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
        pool.Add(file)
        self.classes = [message_factory.GetMessageClass(pool.FindMessageTypeByName(f"bank.{it.name}")) for it in file.message_type]

    def sample(self, rng):
        index = rng.randrange(2)
        values = [some_integer(rng, 64), abs(some_integer(rng, 64)), some_integer(rng, 32), some_float(rng), rng.gauss(0, 1e30)]
        values += [rng.random() < 0.5, rng.choice(TEXTS), rng.randbytes(rng.randrange(5))]
        message = self.classes[index](**{f"a_{kind}": value for kind, value in zip(self.SCALARS, values) if rng.random() < 0.8})
        message.sizes.extend(some_integer(rng, 64) for _ in range(rng.randrange(3)))
        message.at.FromMicroseconds(some_integer(rng, 55))

        unknown_field = rng.choice([b"", b"\xf8\x07\x01"])
        return [b"\0", b"\x02\x02"][index] + message.SerializeToString() + unknown_field

    def read(self, payload):
        index = min(payload[0], 1)
        return index, self.classes[index].FromString(payload[1 + index :]).SerializeToString(deterministic=True)


class JsonSchema:
    """Several types at the top. A null would be a tombstone."""

    name, proxy_format = "json", "jsonschema"
    text = json.dumps({"type": ["object", "array", "string", "number"]})

    def sample(self, rng):
        text = json.dumps(rng.choice(TEXTS), ensure_ascii=rng.random() < 0.5)
        number = rng.choice([str(some_integer(rng, 90)), "12.30", "1e-7"])
        return rng.choice([text, number, f"[{number}, null]", f'{{"n": {number}, {text}: true}}']).encode()

    def read(self, payload):
        return json.loads(payload, parse_float=Digits, parse_int=Digits)


class Digits(tuple):
    """A JSON number as it was written."""


def dumps(value):
    if isinstance(value, Digits):
        return "".join(value)
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(key)}:{dumps(member)}" for key, member in value.items()) + "}"
    return "[" + ",".join(map(dumps, value)) + "]" if isinstance(value, list) else json.dumps(value)


class Node:
    """The fronts of one node. Each reader returns the JSON of a topic's values, and each writer takes it."""

    def __init__(self, request):
        self.binary, self.bootstrap, self.url = request.binary, request.bootstrap, request.url

    def ottla(self, *words, stdin=""):
        command = [self.binary, *words, "--bootstrap-server", self.bootstrap]
        return subprocess.run(command, input=stdin.encode(), stdout=subprocess.PIPE, check=True).stdout.decode()

    def http(self, path, body=None, media_type="application/x-www-form-urlencoded"):
        request = urllib.request.Request(self.url + path, body and body.encode(), {"Content-Type": media_type})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return response.read().decode()

    def records(self, topic, query=""):
        return json.loads(self.http(f"/api/v1/topics/{topic}/records?{query}"), parse_float=Digits, parse_int=Digits)["records"]

    def payloads(self, topic):
        """The values after the id of their schema."""
        values = [base64.b64decode(it["value_base64"]) if "value_base64" in it else it["value"].encode() for it in self.records(topic)]
        return [value[5:] for value in values]

    def read_with_command(self, topic):
        return self.ottla("consume", topic, "--decode", "--exit").split("\n")[:-1]

    def read_with_api(self, topic):
        return [dumps(record["decoded_value"]["json"]) for record in self.records(topic, "decode=true")]

    def read_with_console(self, topic):
        def value(offset):
            shown = re.findall(r"<pre[^>]*><code>(.*?)</code>", self.http(f"/topics/{topic}/partitions/0/records/{offset}"), re.S)[-1]
            unhide = lambda found: "".join(chr(int(code, 16)) for code in re.findall(r"\{(\w+)\}", found[1]))
            shown = re.sub(r'<span class="escape">(.*?)</span>', unhide, shown)
            return html.unescape(re.sub(r"<[^>]*>|\n *", "", shown))

        return [value(offset) for offset in range(RECORD_COUNT)]

    def write_with_command(self, topic, kind, schema_id, texts):
        self.ottla("produce", topic, f"--encode={kind.name}", stdin="\n".join(texts))

    def write_with_proxy(self, topic, kind, schema_id, texts):
        records = ",".join(f'{{"value":{text}}}' for text in texts)
        body = f'{{"value_schema_id":{schema_id},"records":[{records}]}}'
        self.http(f"/topics/{topic}", body, f"application/vnd.kafka.{kind.proxy_format}.v2+json")

    def write_with_console(self, topic, kind, schema_id, texts):
        self.http("/api/v1/topics", json.dumps({"topic": topic}))
        for text in texts:
            self.http(f"/topics/{topic}/produce", urllib.parse.urlencode({"step": "confirm", "value_subject": kind.name, "value": text}))

    def register(self, kind):
        words = ["schema", "register", kind.name, "-", "--format", kind.name, "--json"]
        return json.loads(self.ottla(*words, stdin=kind.text))["id"]

    def store(self, topic, schema_id, payloads):
        producer = Producer({"bootstrap.servers": self.bootstrap})
        for payload in payloads:
            producer.produce(topic, struct.pack(">bi", 0, schema_id) + payload)
        assert producer.flush(30) == 0


def check_pairs(node, kind, seed):
    """Returns the number of copies that were compared."""
    rng, schema_id, source = random.Random(seed), node.register(kind), f"{kind.name}-{seed}"
    payloads = [kind.sample(rng) for _ in range(RECORD_COUNT)]
    node.store(source, schema_id, payloads)

    compared = 0
    for read in [node.read_with_command, node.read_with_api, node.read_with_console]:
        texts = read(source)
        for write in [node.write_with_command, node.write_with_proxy, node.write_with_console]:
            topic = f"{source}-{read.__name__}-{write.__name__}"
            write(topic, kind, schema_id, texts)
            for original, copy, text in zip(payloads, node.payloads(topic), texts, strict=True):
                assert kind.read(copy) == kind.read(original), f"{topic}: {text} is {kind.read(copy)}, not {kind.read(original)}"
                compared += 1
    return compared


def check_avros_own_json(node, seed):
    """The proxy stores a decimal's bytes as they are, unless they read as a numeral."""
    rng, topic, stored = random.Random(seed), f"prices-{seed}", []
    for price in [decimal.Decimal("0.49")] + [Avro.some_price(rng) for _ in range(RECORD_COUNT)]:
        out = io.StringIO()
        fastavro.json_writer(out, Avro.PRICE, [price])
        body = f'{{"value_schema":{json.dumps(json.dumps(Avro.PRICE))},"records":[{{"value":{out.getvalue()}}}]}}'
        try:
            node.http(f"/topics/{topic}", body, "application/vnd.kafka.avro.v2+json")
            stored.append(price)
        except urllib.error.HTTPError as error:
            assert error.code == 422 and f"it is {price} in Avro's JSON" in error.read().decode(), price

    assert [fastavro.schemaless_reader(io.BytesIO(payload), Avro.PRICE) for payload in node.payloads(topic)] == stored


def check(request):
    decimal.getcontext().prec = 40
    node = Node(request)
    check_avros_own_json(node, request.seed)
    return {"compared": sum(check_pairs(node, kind(), request.seed) for kind in [Avro, Protobuf, JsonSchema])}
