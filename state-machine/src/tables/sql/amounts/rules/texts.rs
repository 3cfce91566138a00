//! Amounts on their way into JSON and `printf`, and out of JSON. SQLite would take each of these ways through a float.

use super::{Call, Rules};
use crate::tables::sql::amounts::catalog::unquoted;
use crate::tables::sql::amounts::value::{Exact, Kind, Shape, Type, Value};

/// The digits that `%f` has without a precision.
const USUAL_SCALE: u32 = 6;
const FORMATS_FLOAT: &str = "would format an amount as a float. Write a literal format with %s or %.2f, \
                             or say that a float will do: CAST(… AS REAL)";

/// A part of a format such as `%-10.2f`.
struct Conversion<'a> {
    /// With the width.
    flags: &'a str,
    precision: Option<&'a str>,
    letter: char,
}

impl<'a> Conversion<'a> {
    /// Takes the text after a `%`. Also returns the text after the conversion.
    fn read(text: &'a str) -> Option<(Self, &'a str)> {
        let end = text.find(|letter| !"-+ #!,.*l0123456789".contains(letter))?;
        let letter = text[end..].chars().next()?;
        let (flags, precision) = match text[..end].split_once('.') {
            Some((flags, precision)) => (flags, Some(precision)),
            None => (&text[..end], None),
        };
        Some((Self { flags, precision, letter }, &text[end + letter.len_utf8()..]))
    }

    /// Returns the conversion and the SQL of the argument that give the digits of `round`. `None` if there are none.
    fn for_amount(&self, amount: &str) -> Option<(String, String)> {
        let scale = self.precision.map_or(Some(USUAL_SCALE), |digits| digits.parse().ok());
        let scale = scale.filter(|_| self.letter == 'f' && !self.flags.contains('*'))?;
        let rounded = format!("decimal_round({amount}, {scale})");

        let width = self.flags.trim_start_matches('-');
        if !width.starts_with('0') && width.bytes().all(|digit| digit.is_ascii_digit()) {
            // As with `%f`, NULL counts as 0.
            let text = format!("coalesce({rounded}, decimal_round(0, {scale}))");
            return Some((format!("{}s", self.flags), text));
        }
        // Only `%f` writes signs, zeros and commas. A float keeps the digits of a number that is short enough.
        let short = format!("outrigger_within({rounded}, {} - {scale})", f64::DIGITS);
        Some((format!("{}.{scale}f", self.flags), short))
    }
}

/// Whether this argument of a function of JSON becomes a value in the document, and no key or path.
fn is_value_of_json(function: &str, at: usize) -> bool {
    let Some(job) = function.strip_prefix("json_").or(function.strip_prefix("jsonb_")) else {
        return false;
    };
    match job {
        "array" | "group_array" | "quote" => true,
        "object" | "group_object" => !at.is_multiple_of(2),
        "set" | "insert" | "replace" | "array_insert" => at > 0 && at.is_multiple_of(2),
        _ => false,
    }
}

impl Rules {
    /// For `->>` and `json_extract`, which give a number as a float. `->` gives its text, with all digits.
    pub(crate) fn part_of_json(sql: String, document: &Value, path: &Value) -> Value {
        let text = format!("({}) -> ({})", document.sql, path.sql);
        let exact = Exact::Other(format!("trim(nullif({text}, 'null'), '\"')"));
        Value::with_exact(sql, Type::of(Kind::Unknown), exact)
    }

    /// For a call that has an amount among its arguments.
    pub(super) fn write_as_text(&mut self, call: &mut Call) {
        if matches!(&*call.name, "printf" | "format") && self.format(&mut call.arguments).is_none()
        {
            self.refuse("", FORMATS_FLOAT.to_owned());
        }

        // Each amount is a string there, because most readers of JSON would take a number for a float.
        for (at, argument) in call.arguments.iter_mut().enumerate() {
            if argument.of.is_amount() && is_value_of_json(&call.name, at) {
                argument.sql = self.as_text(argument);
            }
        }
    }

    /// Changes the arguments of `printf`. Returns `None` if an amount would still become a float.
    fn format(&mut self, arguments: &mut [Value]) -> Option<()> {
        let (format, values) = arguments.split_first_mut()?;
        if format.of.shape != Shape::Literal {
            return (!values.iter().any(|value| value.of.is_amount())).then_some(());
        }
        let old_format = unquoted(&format.sql);
        let mut new_format = String::new();
        let mut rest = &*old_format;
        let mut next = 0;

        while let Some((text, after)) = rest.split_once('%')
            && let Some((conversion, following)) = Conversion::read(after)
        {
            let mut spelling = after[..after.len() - following.len()].to_owned();
            // Each `*` takes a value of its own, and `%%` takes none.
            next += spelling.matches('*').count();
            let is_of_float = "feEgG".contains(conversion.letter);
            if let Some(value) = values.get_mut(next).filter(|it| it.of.is_amount() && is_of_float)
            {
                self.findings.replaces_floats = true;
                let amount = self.digits(value);
                (spelling, value.sql) = conversion.for_amount(&amount)?;
            }
            next += usize::from(!"%n".contains(conversion.letter));

            new_format.extend([text, "%", &spelling]);
            rest = following;
        }
        format.sql = format!("'{}'", (new_format + rest).replace('\'', "''"));
        Some(())
    }
}
