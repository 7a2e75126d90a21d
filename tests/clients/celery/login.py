"""TLS and a login, on a node that `ottla secure init` has set up, with the ACLs that the package's README lists."""

import json
import os
import re
import subprocess
from urllib.parse import quote

from ottla import RejectedError
from processes import PATIENCE, Stage, until
from tasks import add, app


def run(stage: Stage) -> None:
    def ottla(*arguments: str) -> None:
        variables = os.environ | {"OTTLA_COMMAND_CONFIG": "secure/admin/client.properties"}
        subprocess.run(
            [stage.binary, *arguments], cwd=stage.folder, env=variables, check=True, stdout=subprocess.DEVNULL
        )

    clients, controller, brokers, http = stage.ports[:4]
    subprocess.run(
        [stage.binary, "secure", "init", "localhost:9092"], cwd=stage.folder, check=True, capture_output=True
    )
    ports = {"9092": clients, "9093": controller, "9094": brokers, "9644": http}
    for path in (stage.folder / "secure").glob("*/*.properties"):
        path.write_text(re.sub(r"(?<=localhost:)\d+", lambda port: str(ports[port[0]]), path.read_text()))
    stage.spawn("node", [stage.binary, "start", "secure/node-1/server.properties"], {})
    until("the node listens", lambda: "listening on" in stage.log("node"))

    ottla("user", "add", "shop", "--write", "secure/shop")
    allow = ("acl", "add", "--user", "shop", "--operation", "all", "--prefixed")
    ottla(*allow, "--topic", "shop.", "--topic", "dlq.shop.", "--group", "shop.")
    password = re.findall(r'password="(.*)"', (stage.folder / "secure/shop/client.properties").read_text())[0]
    login, address = f"shop:{quote(password, safe='')}", f"localhost:{http}"
    tls = {"ca_certs": str(stage.folder / "secure/admin/ca.pem")}
    options = {"topic_prefix": "shop."}

    os.environ["CELERY_BROKER_URL"] = f"ottlas://{login}@{address}"
    os.environ["TEST_SETTINGS"] = json.dumps({"broker_use_ssl": tls, "broker_transport_options": options})
    app.conf.update(json.loads(os.environ["TEST_SETTINGS"]))
    stage.worker("a", "--pool=solo", "--without-mingle")
    assert add.delay(1, 2).get(timeout=PATIENCE, interval=0.05) == 3
    assert app.control.ping(["a@test"], timeout=PATIENCE) == [{"a@test": {"ok": "pong"}}]
    assert password not in stage.log("a")

    assert "status 401" in rejection(f"ottlas://shop:wrong@{address}")
    assert "status 403" in rejection(f"ottlas://{login}@{address}", {"topic_prefix": "other."})
    app.conf.broker_use_ssl = None
    assert "ca_certs" in rejection(f"ottlas://{login}@{address}")
    assert "ottlas://" in rejection(f"ottla://{address}")


def rejection(url: str, options: dict[str, str] | None = None) -> str:
    try:
        with app.connection_for_write(url, transport_options=options) as connection:
            add.apply_async((1, 2), producer=app.amqp.Producer(connection))
    except RejectedError as error:
        return str(error)
    raise AssertionError("the task was accepted")
