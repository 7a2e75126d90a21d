"""For Python: confluent_kafka.Producer(CONFLUENT_KAFKA), or kafka.KafkaProducer(**KAFKA_PYTHON)."""

from pathlib import Path

SERVERS = "{bootstrap}"
USER = "{user}"
PASSWORD = "{password}"
CA = str(Path(__file__).with_name("ca.pem"))

CONFLUENT_KAFKA = {
    "bootstrap.servers": SERVERS,
    "security.protocol": "SASL_SSL",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": USER,
    "sasl.password": PASSWORD,
    "ssl.ca.location": CA,
}

KAFKA_PYTHON = {
    "bootstrap_servers": SERVERS.split(","),
    "security_protocol": "SASL_SSL",
    "sasl_mechanism": "SCRAM-SHA-512",
    "sasl_plain_username": USER,
    "sasl_plain_password": PASSWORD,
    "ssl_cafile": CA,
}
