//! Validates a CronJob's schedule. The messages are those of the cron parser that Kubernetes uses.

const DESCRIPTORS: [&str; 7] =
    ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];

/// The lowest and the highest value of a field, and the names of its values.
type FieldBounds = (usize, usize, &'static str);

const FIELDS: [FieldBounds; 5] = [
    (0, 59, ""),
    (0, 23, ""),
    (1, 31, ""),
    (1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"),
    (0, 6, "sun mon tue wed thu fri sat"),
];

pub(super) fn check(schedule: &str) -> Result<(), String> {
    if let Some(period) = schedule.strip_prefix("@every ") {
        let is_valid = period.parse::<jiff::SignedDuration>().is_ok();
        let why =
            || format!("failed to parse duration {schedule}: time: invalid duration {period:?}");
        return is_valid.then_some(()).ok_or_else(why);
    }
    let fields: Vec<&str> = schedule.split_whitespace().collect();
    match fields.len() {
        _ if DESCRIPTORS.contains(&schedule) => Ok(()),
        _ if schedule.starts_with('@') => Err(format!("unrecognized descriptor: {schedule}")),
        5 => fields.iter().zip(FIELDS).try_for_each(|(field, bounds)| {
            field.split(',').filter(|it| !it.is_empty()).try_for_each(|it| check_range(it, bounds))
        }),
        count => Err(format!("expected exactly 5 fields, found {count}: [{}]", fields.join(" "))),
    }
}

fn check_range(text: &str, (min, max, names): FieldBounds) -> Result<(), String> {
    let number = |it: &str| {
        it.parse::<usize>().map_err(|_| {
            format!("failed to parse int from {it}: strconv.Atoi: parsing {it:?}: invalid syntax")
        })
    };
    let value = |it: &str| {
        let named = names.split_whitespace().position(|name| name.eq_ignore_ascii_case(it));
        named.map_or_else(|| number(it), |index| Ok(min + index))
    };
    let (range, step) = text.split_once('/').unwrap_or((text, "1"));
    let (start, end) = match range.split_once('-').unwrap_or((range, range)) {
        ("*" | "?", _) => (min, max),
        (start, end) => (value(start)?, value(end)?),
    };
    let why = match number(step)? {
        _ if start < min => format!("beginning of range ({start}) below minimum ({min})"),
        _ if end > max => format!("end of range ({end}) above maximum ({max})"),
        _ if start > end => format!("beginning of range ({start}) beyond end of range ({end})"),
        0 => "step of range should be a positive number".to_owned(),
        _ => return Ok(()),
    };
    Err(format!("{why}: {text}"))
}
