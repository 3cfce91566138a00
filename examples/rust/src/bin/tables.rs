//! A program with tables: the node keeps the data, and sends it one line of JSON for each call.
//!
//! ```sh
//! cargo build --release --bin tables && outrigger dev --detach -- target/release/tables
//! outrigger submit 'book {"seat": 7, "guest": "ann"}'
//! outrigger query guests
//! ```

use std::io::{self, Write};

use serde::Deserialize;
use serde_json::{Value, json};

const MIGRATION: &str = "CREATE TABLE seats (seat INTEGER PRIMARY KEY, guest TEXT NOT NULL)";

/// The error is a refusal, which undoes the command.
type Outcome<T> = Result<T, String>;

#[derive(Deserialize)]
struct Booking {
    seat: u32,
    guest: String,
}

fn book(call: &Call, Booking { seat, guest }: Booking) -> Outcome<Value> {
    if !call.sql("SELECT 1 FROM seats WHERE seat = ?", &[json!(seat)])?.is_empty() {
        return Err("this seat is taken".to_owned());
    }
    call.sql("INSERT INTO seats VALUES (?, ?)", &[json!(seat), json!(guest)])?;
    Ok(json!(format!("seat {seat} is yours")))
}

fn guests(call: &Call) -> Outcome<Value> {
    let rows = call.sql("SELECT guest FROM seats ORDER BY seat", &[])?;
    Ok(rows.iter().map(|row| row[0].clone()).collect())
}

/// A request of the node.
struct Call(Value);

impl Call {
    fn send(&self, mut message: Value) {
        message["id"] = self.0["id"].clone();
        writeln!(io::stdout(), "{message}").expect("the node reads it");
    }

    fn sql(&self, statement: &str, values: &[Value]) -> Outcome<Vec<Value>> {
        self.send(json!({"ask": {"sql": statement, "values": values}}));
        let answer = receive().ok_or("the node has ended")?;
        answer["rows"].as_array().cloned().ok_or_else(|| answer["error"]["detail"].to_string())
    }

    fn run(&self) -> Outcome<Value> {
        match self.0["name"].as_str() {
            Some("book") => {
                book(self, Booking::deserialize(&self.0["args"]).map_err(|it| it.to_string())?)
            }
            _ => guests(self),
        }
    }
}

fn receive() -> Option<Value> {
    serde_json::from_str(&io::stdin().lines().next()?.ok()?).ok()
}

fn main() {
    let migrations = json!([{"name": "seats", "sql": MIGRATION}]);
    let tables =
        json!({"migrations": migrations, "commands": {"book": {}}, "queries": {"guests": {}}});
    while let Some(call) = receive().map(Call) {
        call.send(match call.0["op"].as_str() {
            Some("hello") => json!({"name": "seats", "can": ["tables"], "tables": tables}),
            _ => call
                .run()
                .map_or_else(|why| json!({"refused": why}), |value| json!({"value": value})),
        });
    }
}
