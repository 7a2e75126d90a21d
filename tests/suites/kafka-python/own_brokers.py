"""A pytest plugin that starts Ottla where the suite would start Apache Kafka: for the tests of SASL and TLS.

The source distribution lacks the templates of a broker's files. The settings of security are those that the suite gives its own broker.
"""

import os
import socket
import subprocess
import time

import py
import pytest

START_SECONDS_MAX = 30


class Node:
    def __init__(self, properties, port):
        self.process = subprocess.Popen([os.environ["OTTLA_BIN"], "start", properties], stdin=subprocess.DEVNULL)
        deadline = time.monotonic() + START_SECONDS_MAX
        while not is_listening(port):
            if self.process.poll() is not None or time.monotonic() > deadline:
                self.stop()
                raise RuntimeError("the node does not start")
            time.sleep(0.05)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def dump_logs(self):
        """The node writes to the output that pytest captures."""


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def open_broker(broker):
    broker.tmp_dir = broker.tmp_dir or py.path.local.mkdtemp()
    lines = [
        f"node.id={broker.broker_id}",
        f"log.dirs={broker.tmp_dir.join('data')}",
        f"listeners={broker.transport}://{broker.bootstrap_server()}",
        f"security.inter.broker.protocol={broker.transport}",
        broker._sasl_config(),
        broker._ssl_config(),
        broker._acl_config(),
    ]
    if mechanism := broker.sasl_mechanism:
        lines.append(f"listener.name.{broker.transport.lower()}.{mechanism.lower()}.sasl.jaas.config={broker._jaas_config()}")
        if mechanism.startswith("SCRAM"):
            lines.append(f"sasl.scram.initial.users={mechanism}=[name={broker.broker_user},password={broker.broker_password}]")
    properties = broker.tmp_dir.join("server.properties")
    properties.write("\n".join(lines))
    broker.child = Node(properties, broker.port)
    broker.running = True


def topic_names(broker):
    from kafka import KafkaAdminClient

    with KafkaAdminClient(**broker._enrich_client_params({})) as admin:
        return admin.list_topics()


@pytest.fixture(scope="session", autouse=True)
def own_brokers():
    from test.integration.fixtures import KafkaFixture

    KafkaFixture.open = open_broker
    KafkaFixture.get_topic_names = topic_names
