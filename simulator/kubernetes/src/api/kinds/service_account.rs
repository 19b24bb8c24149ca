//! The ServiceAccount resource.

use super::{KindDefinition, age, array_items, discovered};
use crate::{api::Resource, object::Meta};

pub(crate) static SERVICE_ACCOUNTS: Resource = Resource::from_built_in_kind(&KindDefinition {
    returns_deleted: true,
    columns: &[("Name", 0), ("Secrets", 0), ("Age", 0)],
    cells: |now, account| {
        let secrets = array_items(&account["secrets"]).count();
        vec![account.name().into(), secrets.into(), age::age_cell(now, account)]
    },
    ..discovered::CORE_V1_SERVICEACCOUNTS
});
