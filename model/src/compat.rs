//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

pub mod root {
    #[deprecated]
    pub use crate::ViolationWithTrace as Violation;
    #[deprecated]
    pub use crate::{
        MAX_MEMBERS as SLOTS, OperatorRuleViolation as Broken, SearchBounds as Bounds,
        SearchProgress as Progress, SearchReport as Report,
    };
}

pub mod trust {
    #[deprecated]
    pub use crate::trust::SigningCa as Signer;
    #[deprecated]
    pub use crate::trust::{
        CertRotationReport as Found, CertRotationStepFn as Rule, SignersAndTrustBundles as Seal,
        check_certificate_rotation as check, next_rotation_step as next,
    };
}
