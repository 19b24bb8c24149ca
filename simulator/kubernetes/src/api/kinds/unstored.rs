//! The built-in resources whose requests are answered but not stored: reviews and Bindings.

use super::discovered;
use crate::api::Resource;

pub(crate) static BINDINGS: Resource = Resource::from_built_in_kind(&discovered::CORE_V1_BINDINGS);
pub(super) static LOCAL_SUBJECT_ACCESS_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_LOCALSUBJECTACCESSREVIEWS);
pub(super) static SELF_SUBJECT_ACCESS_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_SELFSUBJECTACCESSREVIEWS);
pub(super) static SELF_SUBJECT_RULES_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_SELFSUBJECTRULESREVIEWS);
pub(super) static SUBJECT_ACCESS_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_SUBJECTACCESSREVIEWS);
pub(super) static SELF_SUBJECT_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHENTICATION_V1_SELFSUBJECTREVIEWS);
pub(super) static TOKEN_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHENTICATION_V1_TOKENREVIEWS);
