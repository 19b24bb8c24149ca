//! Builds a fault from the values in a scenario line, such as the target member and the duration.

use chaos::faults::Fault;

use super::slot::Value;

/// Returns a copy of the fault `kind` with its arguments set to `values`. Returns `None` if a value has the wrong type.
pub(super) fn fill_slots(kind: Fault, values: &[Value]) -> Option<Fault> {
    let mut fault = kind;
    let slots = kind.definition().words.split(' ').filter(|word| word.starts_with('<'));
    for (slot, value) in slots.zip(values) {
        fault = match (value, fault.trigger_call()) {
            (Value::Member(peer), _) if slot == "<peer>" => fault.with_peer(*peer),
            (Value::Span(delay), _) if slot == "<delay>" => fault.with_delay(*delay),
            (Value::Number(factor), _) => fault.with_factor(*factor),
            (Value::Member(whom), _) => fault.hitting(*whom),
            (Value::Span(span), _) => fault.lasting(*span),
            (Value::Nth(nth), Some((_, call))) => fault.at(nth.0, call),
            (Value::Call(call), Some((nth, _))) => fault.at(nth, *call),
            _ => return None,
        };
    }
    Some(fault)
}
