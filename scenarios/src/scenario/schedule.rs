//! Converts an interval such as `every 6h` to a cron schedule.

use chaos::Span;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Returns the five-field cron schedule that repeats once per `interval`.
///
/// # Errors
///
/// Fails unless `interval` is a whole number of minutes that divides an hour, or of hours that divides a day.
pub(crate) fn cron_schedule(interval: Span) -> Result<String, String> {
    let millis = u64::try_from(interval.duration().as_millis()).unwrap_or(u64::MAX);
    let divides = |unit, whole: u64| whole.is_multiple_of(millis) && millis.is_multiple_of(unit);
    if divides(HOUR_MS, DAY_MS) {
        Ok(format!("0 */{} * * *", millis / HOUR_MS))
    } else if divides(MINUTE_MS, HOUR_MS) {
        Ok(format!("*/{} * * * *", millis / MINUTE_MS))
    } else {
        Err(format!(
            "a cron schedule cannot repeat every {interval}. Use a number of minutes that divides 60 \
             or a number of hours that divides 24, such as 10m or 6h"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_divisors_of_an_hour_or_a_day() {
        let of = |text: &str| cron_schedule(text.parse().expect("a span"));
        assert_eq!(of("10m").as_deref(), Ok("*/10 * * * *"));
        assert_eq!(of("60m").as_deref(), Ok("0 */1 * * *"));
        assert_eq!(of("6h").as_deref(), Ok("0 */6 * * *"));
        assert_eq!(of("24h").as_deref(), Ok("0 */24 * * *"));
        for other in ["7m", "90m", "5h", "90s", "500ms"] {
            assert!(of(other).is_err(), "{other}");
        }
    }
}
