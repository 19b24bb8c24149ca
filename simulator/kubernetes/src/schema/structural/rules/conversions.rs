//! CEL type names and conversion functions: `type`, `dyn`, `bool`, `int`, `duration` and `timestamp`. As CEL specifies,
//! each conversion also accepts a value of its own type.
//!
//! Invariants: a type name equals the result of `type` on a value of that type, so the two can be compared.

#![expect(clippy::disallowed_types, reason = "the CEL library's API requires HashMap")]

use std::{collections::HashMap, sync::Arc};

use kube_cel::cel::{
    Context, ExecutionError, Value,
    extractors::This,
    functions::time,
    objects::{Key, Map, ValueType},
};

/// The unqualified type names that rules may use.
const TYPES: [&str; 10] =
    ["bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"];

const TIMESTAMP: &str = "google.protobuf.Timestamp";
const DURATION: &str = "google.protobuf.Duration";

/// Registers the conversion functions and type names in a CEL context.
pub(super) fn add_to(context: &mut Context<'_>) {
    for name in TYPES {
        context.add_variable_from_value(name, named(name));
    }
    let times = [("Timestamp", TIMESTAMP), ("Duration", DURATION)];
    let times = times.map(|(short, name)| (short, named(name)));
    let protobuf = map([("protobuf", map(times))]);
    context.add_variable_from_value("google", protobuf);
    context.add_function("type", |This(value): This<Value>| {
        Ok::<_, ExecutionError>(named(name_of(&value)))
    });
    context.add_function("dyn", |This(value): This<Value>| Ok::<_, ExecutionError>(value));
    context.add_function("bool", |This(value): This<Value>| to_bool(value));
    context.add_function("duration", |This(value): This<Value>| match value {
        Value::String(text) => time::duration(text),
        Value::Duration(_) => Ok(value),
        other => Err(no_overload("duration", &other)),
    });
    context.add_function("timestamp", |This(value): This<Value>| match value {
        Value::String(text) => time::timestamp(text),
        Value::Timestamp(_) => Ok(value),
        other => Err(no_overload("timestamp", &other)),
    });
    context.add_function("int", |This(value): This<Value>| to_int(value));
}

fn named(name: &str) -> Value {
    Value::String(Arc::new(name.to_owned()))
}

fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    let entries = entries.map(|(name, value)| (Key::String(Arc::new(name.to_owned())), value));
    let map = Arc::new(HashMap::from(entries));
    Value::Map(Map { map })
}

fn name_of(value: &Value) -> &'static str {
    match value.type_of() {
        ValueType::List => "list",
        ValueType::Map => "map",
        ValueType::Int => "int",
        ValueType::UInt => "uint",
        ValueType::Float => "double",
        ValueType::String => "string",
        ValueType::Bytes => "bytes",
        ValueType::Bool => "bool",
        ValueType::Duration => DURATION,
        ValueType::Timestamp => TIMESTAMP,
        ValueType::Null => "null_type",
        ValueType::Function | ValueType::Opaque => "optional_type",
    }
}

/// Implements CEL's `bool()`. Accepts the same strings as Go's `strconv.ParseBool`.
fn to_bool(value: Value) -> Result<Value, ExecutionError> {
    match &value {
        Value::Bool(_) => Ok(value),
        Value::String(text) => match text.as_str() {
            "1" | "t" | "T" | "TRUE" | "true" | "True" => Ok(Value::Bool(true)),
            "0" | "f" | "F" | "FALSE" | "false" | "False" => Ok(Value::Bool(false)),
            _ => Err(no_overload("bool", &value)),
        },
        _ => Err(no_overload("bool", &value)),
    }
}

fn to_int(value: Value) -> Result<Value, ExecutionError> {
    let overflows = || ExecutionError::function_error("int", "integer overflow");
    Ok(match value {
        Value::Int(_) => value,
        Value::UInt(number) => Value::Int(i64::try_from(number).map_err(|_| overflows())?),
        // As in CEL, out-of-range values are errors and fractions are truncated.
        Value::Float(number) if number.abs() < 9.2e18 => Value::Int(number as i64),
        Value::Float(_) => return Err(overflows()),
        Value::String(ref text) => {
            let number = text.parse().map_err(|_| no_overload("int", &value))?;
            Value::Int(number)
        }
        // Seconds since 1970.
        Value::Timestamp(time) => Value::Int(time.timestamp()),
        other => return Err(no_overload("int", &other)),
    })
}

fn no_overload(function: &str, value: &Value) -> ExecutionError {
    let of = name_of(value);
    ExecutionError::function_error(function, format!("type conversion error from '{of}'"))
}
