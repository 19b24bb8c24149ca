//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

pub mod root {
    #[deprecated]
    pub use crate::{
        BrokenRule as Broken, MAX_MEMBERS as SLOTS, SearchBounds as Bounds,
        SearchProgress as Progress, SearchReport as Report,
    };
}

pub mod trust {
    #[deprecated]
    pub use crate::trust::{
        RotationRule as Rule, SignerSet as Seal, TrustReport as Found, check_rotation as check,
        next_certificates as next,
    };
}
