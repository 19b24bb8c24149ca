//! Validates strings against the `format` in a CRD's schema, such as `date-time`.
//!
//! Formats that a real API server does not check, such as `int32`, are not checked here either. Some rarely used
//! formats are not modelled, and a schema that uses one of them is rejected.

use std::net::{Ipv4Addr, Ipv6Addr};

#[derive(Clone, Copy, Debug)]
pub(super) struct StringFormat {
    pub(super) name: &'static str,
    check: fn(&str) -> bool,
}

const VALIDATED_FORMATS: &[StringFormat] = &[
    StringFormat { name: "date-time", check: is_date_time },
    StringFormat { name: "datetime", check: is_date_time },
    StringFormat { name: "date", check: is_date },
    StringFormat { name: "duration", check: is_duration },
    StringFormat { name: "byte", check: is_base64 },
    StringFormat { name: "password", check: |_| true },
    StringFormat { name: "uuid", check: is_uuid },
    StringFormat { name: "ipv4", check: |text| text.parse::<Ipv4Addr>().is_ok() },
    StringFormat { name: "ipv6", check: |text| text.parse::<Ipv6Addr>().is_ok() },
    StringFormat { name: "cidr", check: is_cidr },
    StringFormat { name: "hostname", check: is_host_name },
];

const UNMODELLED_FORMATS: &[&str] = &[
    "bsonobjectid",
    "uri",
    "email",
    "mac",
    "uuid3",
    "uuid4",
    "uuid5",
    "isbn",
    "isbn10",
    "isbn13",
    "creditcard",
    "ssn",
    "hexcolor",
    "rgbcolor",
];

/// Looks up a string format, such as `date-time`. Returns `None` for a format that a real API server does not validate.
///
/// # Errors
///
/// Fails if a real API server validates the format but the simulator does not model it.
pub(super) fn find_format(name: &str) -> Result<Option<StringFormat>, String> {
    if UNMODELLED_FORMATS.contains(&name.replace('-', "").as_str()) {
        return Err(format!("the format {name:?}"));
    }
    Ok(VALIDATED_FORMATS.iter().find(|format| format.name == name).copied())
}

impl StringFormat {
    pub(super) fn accepts(self, text: &str) -> bool {
        (self.check)(text)
    }
}

fn is_date_time(text: &str) -> bool {
    text.contains(['T', 't']) && text.parse::<jiff::Timestamp>().is_ok()
}

fn is_date(text: &str) -> bool {
    text.len() == 10 && text.parse::<jiff::civil::Date>().is_ok()
}

/// Whether `text` is a Go duration (`1h30m`) or uses Scala's longer form (`22 ns`, `3 days`).
fn is_duration(text: &str) -> bool {
    let text = text.strip_prefix(['-', '+']).unwrap_or(text);
    if text == "0" {
        return true;
    }
    let mut rest = text;
    while !rest.is_empty() {
        let number = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
        let digits = &rest[..rest.len() - number.len()];
        if digits.parse::<f64>().is_err() {
            return false;
        }
        let number = number.trim_start();
        let next = number.trim_start_matches(|c: char| c.is_alphabetic());
        if !is_duration_unit(&number[..number.len() - next.len()]) {
            return false;
        }
        rest = next;
    }
    !text.is_empty()
}

fn is_duration_unit(unit: &str) -> bool {
    let symbols = ["ns", "us", "µs", "μs", "ms", "s", "m", "h", "d", "w"];
    let short = ["nano", "micro", "milli", "sec", "min", "hr"];
    let long =
        ["nanosecond", "microsecond", "millisecond", "second", "minute", "hour", "day", "week"];
    let mut units = symbols.into_iter().chain(short).chain(long);
    units.any(|known| unit == known || unit.strip_suffix('s') == Some(known))
}

fn is_base64(text: &str) -> bool {
    let body = text.trim_end_matches('=');
    text.len().is_multiple_of(4)
        && text.len() - body.len() <= 2
        && body.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'+' || b == b'/')
}

fn is_uuid(text: &str) -> bool {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    let dashes_fit = text.len() == 32
        || text.char_indices().all(|(i, c)| c != '-' || [8, 13, 18, 23].contains(&i));
    digits.len() == 32 && digits.chars().all(|c| c.is_ascii_hexdigit()) && dashes_fit
}

fn is_cidr(text: &str) -> bool {
    let Some((address, bits)) = text.split_once('/') else { return false };
    let bits: Option<u8> = bits.parse().ok();
    let fits = |most| bits.is_some_and(|bits| bits <= most);
    (address.parse::<Ipv4Addr>().is_ok() && fits(32))
        || (address.parse::<Ipv6Addr>().is_ok() && fits(128))
}

fn is_host_name(text: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.chars().all(|c| c.is_alphanumeric() || c == '-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    text.len() <= 255 && text.trim_end_matches('.').split('.').all(label)
}
