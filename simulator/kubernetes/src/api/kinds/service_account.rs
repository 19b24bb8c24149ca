//! The ServiceAccount resource. Its `token` subresource is not modelled.

use std::borrow::Cow::Borrowed;

use super::{KindDefinition, age, array_items};
use crate::{api::Resource, object::Meta};

pub static SERVICE_ACCOUNTS: Resource = Resource::from_built_in_kind(&KindDefinition {
    id: "serviceaccounts",
    names: ["serviceaccounts", "serviceaccount", "ServiceAccount"],
    short_names: &[Borrowed("sa")],
    returns_deleted: true,
    unmodelled: &["token"],
    columns: &[("Name", 0), ("Secrets", 0), ("Age", 0)],
    cells: |now, account| {
        let secrets = array_items(&account["secrets"]).count();
        vec![account.name().into(), secrets.into(), age::age_cell(now, account)]
    },
    ..KindDefinition::DEFAULTS
});
