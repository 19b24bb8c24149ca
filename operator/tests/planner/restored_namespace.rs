//! A namespace that a backup tool has restored comes back after one approval.
