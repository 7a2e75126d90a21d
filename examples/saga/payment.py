"""Charges for an order, and compensates with a refund if the inventory cannot reserve it."""

from sqlite3 import Connection

from saga import Event, serve

SCHEMA = "CREATE TABLE IF NOT EXISTS payments (order_id TEXT PRIMARY KEY, state TEXT NOT NULL)"


def charge(database: Connection, event: Event) -> str:
    if database.execute("INSERT OR IGNORE INTO payments VALUES (?, 'charged')", [event.order_id]).rowcount:
        # Call your payment provider here, with the order's id as the idempotency key.
        print(f"payment: charged order {event.order_id}", flush=True)
    return "payment.charged"


def refund(database: Connection, event: Event) -> str:
    # The row stays, so that a late duplicate of `order.placed` does not charge again.
    update = "UPDATE payments SET state = 'refunded' WHERE order_id = ? AND state = 'charged'"
    if database.execute(update, [event.order_id]).rowcount:
        print(f"payment: refunded order {event.order_id}", flush=True)
    return "payment.refunded"


if __name__ == "__main__":
    serve("payment", SCHEMA, {"order.placed": charge, "inventory.reserve.failed": refund})
