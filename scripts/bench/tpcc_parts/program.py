"""The transactions as a program with tables. Each transaction gets the node's own `tx` or `db`."""

from outrigger import App
from tpcc_parts import schema, transactions

app = App("tpcc", migrations={"1": schema.SQLITE})
for command in transactions.COMMANDS:
    app.command(command)
for query in transactions.QUERIES:
    app.query(query)

if __name__ == "__main__":
    app.run()
