CREATE TABLE customer (
    name VARCHAR(200) NOT NULL,
    monthly_fee DECIMAL_TEXT(10, 2) COLLATE decimal NOT NULL,
    id INTEGER NOT NULL,
    PRIMARY KEY (id),
    UNIQUE (name)
);
CREATE TABLE invoice (
    customer_id INTEGER NOT NULL,
    amount DECIMAL_TEXT(10, 2) COLLATE decimal NOT NULL,
    text VARCHAR(1000) NOT NULL,
    id CHAR(32) NOT NULL,
    PRIMARY KEY (id),
    FOREIGN KEY(customer_id) REFERENCES customer (id)
);
CREATE INDEX ix_invoice_customer_id ON invoice (customer_id);
