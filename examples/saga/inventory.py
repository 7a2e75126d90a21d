"""Reserves the goods of a paid order, from a stock of five."""

from sqlite3 import Connection

from saga import Event, serve

SCHEMA = """
CREATE TABLE IF NOT EXISTS stock AS SELECT 5 AS available;
CREATE TABLE IF NOT EXISTS decisions (order_id TEXT PRIMARY KEY, outcome TEXT NOT NULL);
"""


def reserve(database: Connection, event: Event) -> str:
    # A failure is stored too. Otherwise a duplicate could succeed after a restock, and ship an order that was refunded.
    if decided := database.execute("SELECT outcome FROM decisions WHERE order_id = ?", [event.order_id]).fetchone():
        return str(decided[0])
    take = "UPDATE stock SET available = available - :quantity WHERE available >= :quantity"
    is_reserved = database.execute(take, {"quantity": event.quantity}).rowcount == 1
    outcome = "inventory.reserved" if is_reserved else "inventory.reserve.failed"
    database.execute("INSERT INTO decisions VALUES (?, ?)", [event.order_id, outcome])
    print(f"inventory: {'reserved' if is_reserved else 'lacks'} {event.quantity} for order {event.order_id}", flush=True)
    return outcome


if __name__ == "__main__":
    serve("inventory", SCHEMA, {"payment.charged": reserve})
