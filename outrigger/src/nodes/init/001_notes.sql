-- Each migration runs once. To change the tables, add the next file, such as 002_authors.sql.
CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL) STRICT;
