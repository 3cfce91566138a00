CREATE TABLE history (
    order_id INTEGER NOT NULL REFERENCES orders,
    state TEXT NOT NULL,
    at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
    entry INTEGER NOT NULL
) STRICT;

CREATE TRIGGER order_changed AFTER UPDATE OF state ON orders BEGIN
    INSERT INTO history (order_id, state, entry) VALUES (NEW.id, NEW.state, entry_index());
END;
