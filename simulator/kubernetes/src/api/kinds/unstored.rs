//! The built-in resources whose requests are answered but not stored: reviews and Bindings.

use super::discovered;
use crate::api::Resource;

pub(crate) static BINDINGS: Resource = Resource::from_built_in_kind(&discovered::CORE_V1_BINDINGS);
pub(in crate::api) static LOCAL_SUBJECT_ACCESS_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_LOCALSUBJECTACCESSREVIEWS);
pub(in crate::api) static SELF_SUBJECT_ACCESS_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_SELFSUBJECTACCESSREVIEWS);
pub(in crate::api) static SELF_SUBJECT_RULES_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_SELFSUBJECTRULESREVIEWS);
pub(in crate::api) static SUBJECT_ACCESS_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHORIZATION_V1_SUBJECTACCESSREVIEWS);
pub(in crate::api) static SELF_SUBJECT_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHENTICATION_V1_SELFSUBJECTREVIEWS);
pub(in crate::api) static TOKEN_REVIEWS: Resource =
    Resource::from_built_in_kind(&discovered::AUTHENTICATION_V1_TOKENREVIEWS);
