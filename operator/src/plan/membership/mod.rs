//! Rules that add, promote, replace and remove members.

pub(super) mod corruption;
pub(super) mod data_loss;
pub(super) mod deleted_claim;
pub(super) mod evacuate;
pub(super) mod external_members;
pub(super) mod external_removal;
pub(super) mod grow;
pub(super) mod last_copy;
pub(super) mod peer_urls;
pub(super) mod removal_backup;
pub(super) mod replace;
pub(super) mod replace_volumes;
pub(super) mod shrink;
pub(super) mod split_brain;
pub(super) mod steps;
