//! The complete texts of the recovery advice.
