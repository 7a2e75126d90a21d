"""Ships an order whose goods are reserved."""

from sqlite3 import Connection

from saga import Event, serve

SCHEMA = "CREATE TABLE IF NOT EXISTS shipments (order_id TEXT PRIMARY KEY)"


def ship(database: Connection, event: Event) -> str:
    if database.execute("INSERT OR IGNORE INTO shipments VALUES (?)", [event.order_id]).rowcount:
        print(f"shipping: shipped order {event.order_id}", flush=True)
    return "order.shipped"


if __name__ == "__main__":
    serve("shipping", SCHEMA, {"inventory.reserved": ship})
