"""Replaces test/service.py, which the source distribution lacks. The suite uses a broker that is already running."""


class ExternalService:
    def __init__(self, host, port):
        self.host = host
        self.port = port

    def open(self):
        pass

    def close(self):
        pass

    def dump_logs(self):
        pass

    def wait_for(self, pattern, timeout=30):
        pass


class SpawnedService:
    """Not implemented: own_brokers.py starts the brokers of the tests that want their own."""
