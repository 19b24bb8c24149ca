//! Parses and compares Kubernetes resource quantities such as `1536Mi`, `0.5`, `500m` and `1e9`.
//!
//! Values are exact integers in thousandths of a unit. Source: `Quantity` in Kubernetes'
//! `apimachinery/pkg/api/resource`.

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity,
};

/// The multiplier of each quantity suffix, in thousandths.
const SUFFIX_MULTIPLIERS: [(&str, i128); 14] = [
    ("Ki", 1000 << 10),
    ("Mi", 1000 << 20),
    ("Gi", 1000 << 30),
    ("Ti", 1000 << 40),
    ("Pi", 1000 << 50),
    ("Ei", 1000 << 60),
    ("m", 1),
    ("k", 1_000_000),
    ("M", 1_000_000_000),
    ("G", 1_000_000_000_000),
    ("T", 1_000_000_000_000_000),
    ("P", 1_000_000_000_000_000_000),
    ("E", 1_000_000_000_000_000_000_000),
    ("", 1000),
];

/// The largest decimal exponent that is accepted. No real Kubernetes quantity comes near it.
const MAX_EXPONENT: u32 = 18;

/// Parses a quantity into thousandths of a unit, rounded up as Kubernetes does. Returns `None` if it is invalid.
#[must_use]
pub fn to_thousandths(quantity: &Quantity) -> Option<i128> {
    let text = quantity.0.as_str();
    let (number, scale) = SUFFIX_MULTIPLIERS
        .iter()
        .find_map(|(suffix, scale)| Some((text.strip_suffix(suffix)?, *scale)))?;
    let (number, exponent) = match number.split_once(['e', 'E']) {
        Some((number, exponent)) if number.len() + exponent.len() + 1 == text.len() => {
            (number, exponent.parse::<i32>().ok()?)
        }
        _ => (number, 0),
    };
    let power = Some(exponent.unsigned_abs()).filter(|it| *it <= MAX_EXPONENT)?;
    let power = 10_i128.pow(power);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_number = digits(whole) && digits(fraction) && whole.len() + fraction.len() > 0;
    if !is_number || fraction.len() > 15 {
        return None;
    }
    let whole: i128 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let decimals = 10_i128.pow(u32::try_from(fraction.len()).ok()?);
    let part: i128 = if fraction.is_empty() { 0 } else { fraction.parse().ok()? };
    let total = whole.checked_mul(decimals)?.checked_add(part)?.checked_mul(scale)?;
    let (total, divisor) = if exponent < 0 {
        (total, decimals.checked_mul(power)?)
    } else {
        (total.checked_mul(power)?, decimals)
    };
    Some(total.div_euclid(divisor) + i128::from(total.rem_euclid(divisor) > 0))
}

/// Normalizes common spellings such as `8 GiB` and `8gi` to Kubernetes' quantity syntax.
#[must_use]
pub(crate) fn normalize_quantity_spelling(text: &str) -> String {
    let text: String = text.split_whitespace().collect();
    let short = text.strip_suffix(['B', 'b']).unwrap_or(&text);
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().find(|unit| {
        let begin = short.len().checked_sub(unit.len());
        let end = begin.and_then(|begin| short.get(begin..));
        end.is_some_and(|end| end.eq_ignore_ascii_case(unit))
    });
    match binary {
        Some(unit) => [&short[..short.len() - unit.len()], unit].concat(),
        // `mb` means megabytes, but `m` alone means thousandths.
        None if short != text && short.ends_with('m') => {
            format!("{}M", short.trim_end_matches('m'))
        }
        None if short.ends_with(|it: char| it.is_ascii_alphabetic()) => short.to_owned(),
        None => text,
    }
}

/// Rounds a quantity in thousandths up to whole units: `1500m` becomes `2`. Other quantities are returned unchanged.
///
/// Kubernetes stores a size such as `1.2Gi` in thousandths, because it is not a whole number of bytes.
#[must_use]
pub(crate) fn round_up_to_whole_number(quantity: Quantity) -> Quantity {
    match to_thousandths(&quantity).filter(|_| quantity.0.ends_with('m')) {
        Some(amount) => Quantity(((amount + 999) / 1000).to_string()),
        None => quantity,
    }
}

/// Parses a quantity into whole units, such as bytes, rounded down.
#[must_use]
pub fn parse_as_whole_units(quantity: &Quantity) -> Option<i128> {
    to_thousandths(quantity).map(|amount| amount / 1000)
}

/// Whether `one` is less than `other`. Returns `false` if either is invalid.
#[must_use]
pub(crate) fn is_less(one: &Quantity, other: &Quantity) -> bool {
    to_thousandths(one).zip(to_thousandths(other)).is_some_and(|(one, other)| one < other)
}

#[must_use]
pub(crate) fn min_quantity<'a>(one: &'a Quantity, other: &'a Quantity) -> &'a Quantity {
    if is_less(one, other) { one } else { other }
}

#[must_use]
pub(crate) fn max_quantity<'a>(one: &'a Quantity, other: &'a Quantity) -> &'a Quantity {
    if is_less(one, other) { other } else { one }
}

/// As in Kubernetes, a missing request defaults to the limit.
pub(crate) fn effective_request<'a>(
    resources: &'a ResourceRequirements,
    name: &str,
) -> Option<&'a Quantity> {
    [&resources.requests, &resources.limits].into_iter().find_map(|it| it.as_ref()?.get(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<i128> {
        to_thousandths(&Quantity(text.to_owned()))
    }

    #[test]
    fn parses_every_suffix_exactly() {
        for (text, expected) in [
            ("1", 1000),
            ("500m", 500),
            ("0.5", 500),
            ("1.5Gi", 1536 * 1024 * 1024 * 1000),
            ("1Gi", 1_073_741_824_000),
            ("2k", 2_000_000),
            ("0", 0),
            ("1e3", 1_000_000),
            ("1000e6", 1_000_000_000_000),
            ("1E+9", 1_000_000_000_000),
            ("1.5e-1", 150),
            ("2E", 2_000_000_000_000_000_000_000),
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn rejects_invalid_quantities() {
        for text in ["", "Gi", "1e", "e3", "1e3Mi", "1e99", "-1", "1.2.3", "one", "1 Gi", "."] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn normalizes_common_spellings() {
        for (written, amount) in [
            ("8Gi", "8Gi"),
            ("8 GiB", "8Gi"),
            ("8gi\n", "8Gi"),
            ("500MB", "500M"),
            ("512mb", "512M"),
            ("500m", "500m"),
            ("1e9", "1e9"),
            ("8B", "8B"),
            ("much", "much"),
        ] {
            assert_eq!(normalize_quantity_spelling(written), amount);
        }
    }

    #[test]
    fn compares_by_numeric_value() {
        let amount = |text: &str| Quantity(text.to_owned());
        assert!(is_less(&amount("1G"), &amount("1Gi")));
        assert!(!is_less(&amount("1024Mi"), &amount("1Gi")));
        assert!(!is_less(&amount("rubbish"), &amount("1Gi")));
    }
}
