//! Computes the termination message of an exited container, as the real kubelet does:
//! - The message is the last 4096 bytes of `/dev/termination-log` (`tail.ReadAtMost` in `getTerminationMessage`).
//! - If that file is empty, a failed container with the policy `FallbackToLogsOnError` uses the end of its log: at most
//!   80 lines and 2048 bytes (Kubernetes documentation, "Customizing the termination message").
//! - A pod's containers share a limit of 12 KiB equally. A message that exceeds its share is truncated
//!   (`normalizeStatus` in `status_manager.go`).

use serde_json::Value;

const MAX_LOG_FALLBACK_BYTES: usize = 2048;
const MAX_TERMINATION_LOG_BYTES: usize = 4096;
const MAX_TERMINATION_MESSAGE_BYTES_PER_POD: usize = 12 * 1024;
const MAX_LOG_FALLBACK_LINES: usize = 80;

/// Returns a container's termination message, which may be empty. `termination_log` is the content of
/// `/dev/termination-log`. `container_count` is the number of containers in the pod, which share one size limit for
/// their messages.
pub(super) fn termination_message(
    container: &Value,
    container_count: usize,
    exit_code: i32,
    termination_log: String,
    log: impl FnOnce() -> Vec<String>,
) -> String {
    let message = if termination_log.is_empty() {
        let uses_log = container["terminationMessagePolicy"] == "FallbackToLogsOnError";
        if !uses_log || exit_code == 0 {
            return String::new();
        }
        let lines = log();
        let tail = &lines[lines.len().saturating_sub(MAX_LOG_FALLBACK_LINES)..];
        let text = tail.iter().flat_map(|line| [line.as_str(), "\n"]).collect();
        keep_last_bytes(text, MAX_LOG_FALLBACK_BYTES)
    } else {
        keep_last_bytes(termination_log, MAX_TERMINATION_LOG_BYTES)
    };
    first_bytes(message, MAX_TERMINATION_MESSAGE_BYTES_PER_POD / container_count.max(1))
}

fn keep_last_bytes(mut text: String, limit: usize) -> String {
    let mut from = text.len().saturating_sub(limit);
    while !text.is_char_boundary(from) {
        from += 1;
    }
    text.split_off(from)
}

fn first_bytes(mut text: String, limit: usize) -> String {
    let mut end = text.len().min(limit);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.truncate(end);
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn message_from_log(policy: &str, code: i32, log: &[&str]) -> String {
        let log = log.iter().map(|line| (*line).to_owned()).collect();
        let container = json!({"terminationMessagePolicy": policy});
        termination_message(&container, 1, code, String::new(), || log)
    }

    #[test]
    fn log_is_used_only_on_failure_with_the_fallback_policy() {
        assert_eq!(message_from_log("File", 1, &["why"]), "");
        assert_eq!(message_from_log("FallbackToLogsOnError", 0, &["why"]), "");
        assert_eq!(message_from_log("FallbackToLogsOnError", 1, &["so", "why"]), "so\nwhy\n");
    }

    #[test]
    fn termination_file_takes_precedence_over_the_log() {
        let written = |text: &str| {
            let container = json!({"terminationMessagePolicy": "FallbackToLogsOnError"});
            termination_message(&container, 1, 1, text.to_owned(), || vec!["log".to_owned()])
        };
        assert_eq!(written("why"), "why");
        assert_eq!(written(""), "log\n");
        assert_eq!(written(&"ü".repeat(3000)).len(), 4096);
    }

    #[test]
    fn file_tail_is_truncated_to_the_containers_share() {
        let (kept_of_many, end) = ("b".repeat(3072), "c".repeat(1024));
        let written = format!("{}{kept_of_many}{end}", "a".repeat(200));
        let kept =
            |containers| termination_message(&json!({}), containers, 0, written.clone(), Vec::new);
        assert_eq!(kept(1), format!("{kept_of_many}{end}"));
        assert_eq!(kept(4), kept_of_many);
    }

    #[test]
    fn a_message_is_the_end_of_the_log() {
        let long = "x".repeat(3000);
        let kept = message_from_log("FallbackToLogsOnError", 2, &[&long, "last"]);
        assert_eq!(kept.len(), 2048);
        assert!(kept.ends_with("x\nlast\n"));
        let many: Vec<String> = (0..100).map(|line| line.to_string()).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert!(message_from_log("FallbackToLogsOnError", 2, &many).starts_with("20\n"));
    }
}
