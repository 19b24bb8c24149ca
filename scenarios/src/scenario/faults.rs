//! Builds a fault from the values in a scenario line, such as the target member and the duration.

use chaos::faults::Fault;

use super::slot::SlotValue;

/// Builds a fault of the same kind as `template`. `values` are the arguments parsed from a scenario line, such as the
/// target and the duration. Returns `None` if an argument has the wrong type.
pub(super) fn build_fault_from_template(template: Fault, values: &[SlotValue]) -> Option<Fault> {
    let mut fault = template;
    let slots = template.definition().syntax.split(' ').filter(|word| word.starts_with('<'));
    for (slot, value) in slots.zip(values) {
        fault = match (value, fault.triggering_call_number_and_kind()) {
            (SlotValue::Member(peer), _) if slot == "<peer>" => fault.with_other_end_of_link(*peer),
            (SlotValue::Span(delay), _) if slot == "<delay>" => fault.with_delay(*delay),
            (SlotValue::Percent(percent), _) => fault.with_packet_loss(*percent),
            (SlotValue::Number(factor), _) => fault.with_traffic_multiplier(*factor),
            (SlotValue::Member(whom), _) => fault.with_target(*whom),
            (SlotValue::Span(span), _) => fault.with_duration(*span),
            (SlotValue::Nth(nth), Some((_, call))) => fault.with_trigger_call(nth.0, call),
            (SlotValue::Call(call), Some((nth, _))) => fault.with_trigger_call(nth, *call),
            _ => return None,
        };
    }
    Some(fault)
}
