//! Selects fault kinds by the texts of `--only` and `--without`.

use chaos::faults::Fault;

use super::error::{CampaignError, CampaignResult};
use crate::scenario::sentence::format_pattern_for_help;

/// Returns the randomly injectable fault kinds that match `only` (all if it is empty) but not `without`.
pub(crate) fn selected_fault_kinds(
    only: &[String],
    without: &[String],
) -> CampaignResult<Vec<Fault>> {
    let mut all = Fault::one_of_each_kind();
    all.retain(|kind| kind.definition().is_drawn);
    filter_fault_kinds(all, only, without)
}

pub(super) fn filter_fault_kinds(
    all: Vec<Fault>,
    only: &[String],
    without: &[String],
) -> CampaignResult<Vec<Fault>> {
    let (wanted, excluded) = (find_fault_kinds(&all, only)?, find_fault_kinds(&all, without)?);
    let selected =
        |fault: &Fault| (only.is_empty() || wanted.contains(fault)) && !excluded.contains(fault);
    Ok(all.into_iter().filter(selected).collect())
}

/// Returns the fault kinds that match any of `filters`. Fails if a filter matches none.
///
/// A filter is compared with the faults' names, and with their current sentences only if no name contains it. Rewording
/// a sentence therefore does not affect a filter that matches a name.
fn find_fault_kinds(all: &[Fault], filters: &[String]) -> CampaignResult<Vec<Fault>> {
    let sentence = |fault: &Fault| format_pattern_for_help(fault.definition().syntax);
    let mut found = Vec::new();
    for filter in filters {
        let is_in_name = |fault: &Fault| fault.kind_name().contains(filter.as_str());
        let is_in_sentence = |fault: &Fault| sentence(fault).contains(filter.as_str());
        if all.iter().any(is_in_name) {
            found.extend(all.iter().copied().filter(is_in_name));
        } else if all.iter().any(is_in_sentence) {
            found.extend(all.iter().copied().filter(is_in_sentence));
        } else {
            let sentences = all.iter().map(sentence).collect();
            return Err(CampaignError::UnknownFault { filter: filter.clone(), sentences });
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names_selected_by(filter: &str) -> Vec<String> {
        let kinds = selected_fault_kinds(&[filter.to_owned()], &[]).unwrap_or_default();
        kinds.iter().map(Fault::kind_name).collect()
    }

    #[test]
    fn a_fault_filter_falls_back_to_the_current_sentences() {
        assert_eq!(names_selected_by("cut off"), ["cut off"]);
        assert_eq!(names_selected_by("partition"), ["cut off"]);
        assert_eq!(names_selected_by("PVC").len(), 3);
        // The sentence `stop the API server` contains the word too, but its name does not.
        assert_eq!(names_selected_by("stop"), ["stop the kubelet of", "stop the operator"]);
    }

    #[test]
    fn an_unknown_fault_filter_lists_sentences_that_are_valid_filters() {
        let Err(error) = selected_fault_kinds(&[], &["netsplit".to_owned()]) else {
            panic!("the filter was accepted");
        };
        let message = error.to_string();
        assert!(message.contains("\n  partition MEMBER for DURATION\n"), "{message}");
        for line in message.lines().skip(1) {
            assert!(!names_selected_by(line.trim()).is_empty(), "{line}");
        }
    }
}
