CREATE TABLE stock (
    item TEXT PRIMARY KEY,
    price TEXT NOT NULL, -- As text, a Decimal stays exact.
    count INTEGER NOT NULL CHECK (count >= 0)
) STRICT;

CREATE TABLE orders (
    id INTEGER PRIMARY KEY,
    item TEXT NOT NULL REFERENCES stock,
    customer TEXT NOT NULL,
    price TEXT NOT NULL,
    placed TEXT NOT NULL,
    state TEXT NOT NULL DEFAULT 'open' -- Then paying and paid; or expired, or declined.
) STRICT;

CREATE INDEX orders_by_customer ON orders (customer);
