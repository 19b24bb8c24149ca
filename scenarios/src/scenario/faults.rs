//! Builds a fault from the values in a scenario line, such as the target member and the duration.

use chaos::faults::Fault;

use super::slot::SlotValue;

/// Builds a fault of the same kind as `template`. `values` are the arguments parsed from a scenario line, such as the
/// target and the duration. Returns `None` if an argument has the wrong type.
pub(super) fn fault_with_arguments(template: Fault, values: &[SlotValue]) -> Option<Fault> {
    let mut fault = template;
    let slots = template.definition().words.split(' ').filter(|word| word.starts_with('<'));
    for (slot, value) in slots.zip(values) {
        fault = match (value, fault.trigger_call()) {
            (SlotValue::Member(peer), _) if slot == "<peer>" => fault.with_peer(*peer),
            (SlotValue::Span(delay), _) if slot == "<delay>" => fault.with_delay(*delay),
            (SlotValue::Number(factor), _) => fault.with_traffic_factor(*factor),
            (SlotValue::Member(whom), _) => fault.with_target(*whom),
            (SlotValue::Span(span), _) => fault.with_duration(*span),
            (SlotValue::Nth(nth), Some((_, call))) => fault.with_trigger_call(nth.0, call),
            (SlotValue::Call(call), Some((nth, _))) => fault.with_trigger_call(nth, *call),
            _ => return None,
        };
    }
    Some(fault)
}
