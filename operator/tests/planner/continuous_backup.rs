//! The status of continuous backup promises only what the store has.
