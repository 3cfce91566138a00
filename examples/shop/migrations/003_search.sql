CREATE VIRTUAL TABLE order_search USING fts5(item, customer, tokenize = 'porter unicode61');
INSERT INTO order_search (rowid, item, customer) SELECT id, item, customer FROM orders;

-- The item and the customer of an order never change, and no order is deleted.
CREATE TRIGGER order_placed AFTER INSERT ON orders BEGIN
    INSERT INTO order_search (rowid, item, customer) VALUES (NEW.id, NEW.item, NEW.customer);
END;
