//! The bootstrap of an empty cluster, with seed pods that are late or cannot start.
