//! The conditions agree with the facts, and name the real cause.
