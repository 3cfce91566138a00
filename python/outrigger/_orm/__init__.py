"""SQLAlchemy's side: what the dialect compiles, and the migrations that are made from models.

- `kinds`: what PostgreSQL would take an expression for
- `decimals`, `times`, `texts`, `json`: what to compile in its place
- `stored`, `casts`, `guards`: the values that a column takes; its expressions, and casts; what fails as in PostgreSQL
- `unlisted`, `compiler`: what is refused; applies all of these
- `reading`: a connection that reads a running cluster
- `definitions`, `declared`, `limits`: the schema as SQLite has it; as the models declare it; the checks for their types
- `changes`, `conversions`, `rebuild`: what a table becomes; its values; the statements for that
"""
