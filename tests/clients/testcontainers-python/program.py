"""Starts an image with the Kafka module of Testcontainers, and runs a command with its address: program.py IMAGE COMMAND..."""

import subprocess
import sys

from testcontainers.community.kafka import KafkaContainer

image, *command = sys.argv[1:]
with KafkaContainer(image) as kafka:
    subprocess.run([*command, kafka.get_bootstrap_server()], check=True)
