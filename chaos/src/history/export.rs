//! Histories as JSON lines, for an independent checker.
//!
//! A file holds any number of histories. Each starts with a [`OperationHistoryHeader`] line, followed by one line
//! per [`Operation`] in the order of their calls. `chaos/porcupine/README.md` specifies the format.

use std::io::{self, BufRead, Write};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{History, Operation};

const FORMAT_VERSION: u32 = 1;

/// The JSON line that starts each history in an export file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationHistoryHeader {
    format: u32,
    pub scenario: String,
    pub seed: u64,
    /// The 0-based index of this history within the run. A run can have several, because each restore from a backup
    /// starts a new history.
    pub history: usize,
}

impl OperationHistoryHeader {
    #[must_use]
    pub fn new(scenario: &str, seed: u64, history: usize) -> Self {
        Self { format: FORMAT_VERSION, scenario: scenario.to_owned(), seed, history }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum HistoryImportError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("line {0} is neither a header nor an operation record: {1}")]
    Malformed(usize, #[source] serde_json::Error),
    /// The input starts with an operation instead of a header line.
    #[error(
        "the file must start with a history header, but starts with an operation on line {0}. Use \
         a file written by `scenarios run --history`"
    )]
    NoHeader(usize),
    #[error(
        "history format {0} is not supported. Export the history again with this build, which \
             writes format {FORMAT_VERSION}"
    )]
    Format(u32),
}

/// Writes a header line and the history's operations as JSON lines.
pub fn write_history(
    writer: &mut impl Write,
    header: &OperationHistoryHeader,
    history: &History,
) -> io::Result<()> {
    writeln!(writer, "{}", serde_json::to_string(header)?)?;
    let mut operations = history.operations();
    operations.sort_by_key(|operation| operation.began);
    operations.iter().try_for_each(|it| writeln!(writer, "{}", serde_json::to_string(it)?))
}

/// Reads all histories of an export.
///
/// # Errors
/// When the input cannot be read or is not in the current format.
pub fn read_histories(
    reader: impl BufRead,
) -> Result<Vec<(OperationHistoryHeader, Vec<Operation>)>, HistoryImportError> {
    let mut histories: Vec<(OperationHistoryHeader, Vec<Operation>)> = Vec::new();
    for (number, line) in (1..).zip(reader.lines()) {
        let malformed = |error| HistoryImportError::Malformed(number, error);
        let line: Value = serde_json::from_str(&line?).map_err(malformed)?;
        if line.get("format").is_some() {
            let header = OperationHistoryHeader::deserialize(line).map_err(malformed)?;
            if header.format != FORMAT_VERSION {
                return Err(HistoryImportError::Format(header.format));
            }
            histories.push((header, Vec::new()));
        } else {
            let (_, operations) =
                histories.last_mut().ok_or(HistoryImportError::NoHeader(number))?;
            operations.push(Operation::deserialize(line).map_err(malformed)?);
        }
    }
    Ok(histories)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{OperationOutcome, Request, example::*};

    const EXAMPLE_EXPORT: &str = r#"{"format":1,"scenario":"walk","seed":7,"history":0}
{"key":"a","call_ns":0,"return_ns":1000000,"op":"put","value":"x","outcome":"unknown"}
{"key":"s","call_ns":2000000,"return_ns":3000000,"op":"compare_and_swap","expected":"y","value":"z","outcome":"compare_failed","revision":2,"found":null}
{"key":"s","call_ns":4000000,"return_ns":5000000,"op":"revoke","lease":9,"outcome":"lease_not_found"}
{"key":"a","call_ns":6000000,"return_ns":7000000,"op":"get","outcome":"ok","revision":2,"found":"x"}
"#;

    #[test]
    fn a_history_is_written_in_the_documented_format_and_read_back() {
        let reads = vec![recorded_read("a", (6, 7), 2, Some(("x", 2)))];
        let mut history = history_of(vec![recorded_put("a", "x", (0, 1), None)], reads);
        let compare_failed = OperationOutcome::CompareFailed { revision: 2, found: None };
        history.shared = vec![
            shared_operation((2, 3), compare_and_swap_request(Some("y"), "z"), compare_failed),
            shared_operation((4, 5), Request::Revoke { lease: 9 }, OperationOutcome::LeaseNotFound),
        ];
        let (mut written, header) = (Vec::new(), OperationHistoryHeader::new("walk", 7, 0));
        write_history(&mut written, &header, &history).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), EXAMPLE_EXPORT);

        let mut operations = history.operations();
        operations.sort_by_key(|operation| operation.began);
        let imported = read_histories(EXAMPLE_EXPORT.repeat(2).as_bytes()).unwrap();
        assert_eq!(imported, vec![(header, operations); 2]);
    }

    #[test]
    fn input_in_another_format_is_rejected() {
        let error = |text: &str| read_histories(text.as_bytes()).unwrap_err();
        let newer_format = EXAMPLE_EXPORT.replace(":1,", ":2,");
        assert!(matches!(error(&newer_format), HistoryImportError::Format(2)));
        let unknown_request = EXAMPLE_EXPORT.replace("revoke", "x");
        assert!(matches!(error(&unknown_request), HistoryImportError::Malformed(4, _)));
        let (_, without_header) = EXAMPLE_EXPORT.split_once('\n').unwrap();
        assert!(matches!(error(without_header), HistoryImportError::NoHeader(1)));
    }
}
