"""Places orders, each with its charge in the same transaction."""
import json
import os

import psycopg2

db = psycopg2.connect(os.environ["DATABASE_URL"])
cursor = db.cursor()


def place(order, total, within="1 hour"):
    cursor.execute("INSERT INTO orders VALUES (%s, %s)", (order, total))
    cursor.execute(
        "SELECT intentlog.enqueue(%s, 'charge', 'payments', 'POST', '/charges', %s, expires => now() + %s::interval)",
        (order, json.dumps({"amount": total}), within),
    )


cursor.execute("CREATE TABLE orders (id text PRIMARY KEY, total int)")
place("order-1730", 1799)
db.commit()

place("order-1731", 1799)
db.rollback()

place("order-1733", 1799, within="0 seconds")
db.commit()
