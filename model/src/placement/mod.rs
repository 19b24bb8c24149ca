//! Model check of the membership procedure on nodes: zones, room on a node, and volume topology.
//!
//! The real planner, audit and status run against a scheduler that may choose any node with room, and any order of the
//! pending pods. The search starts from every placement of the members, and injects edits and faults between any two
//! reconciles. Every run must end Ready, or with a step that asks for a node that is really missing.
//!
//! Kubernetes finishes its work between two reconciles, and caches are current. The main model covers finer interleavings.

mod cluster;
mod reconcile;
mod search;
mod view;

pub use search::{PlacementReport, search_placements};

/// Which nodes can mount a volume, once it is bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeTopology {
    Anywhere,
    Zonal,
    Local,
}

#[derive(Clone, Copy, Debug)]
pub struct PlacementBounds<'a> {
    /// One letter per node, which names its zone.
    pub zones: &'a str,
    /// How many member pods fit on a node.
    pub room: usize,
    pub volumes: VolumeTopology,
    /// The initial size. An edit changes it to 3 or 5.
    pub size: u32,
    pub edits: u8,
    pub faults: u8,
    /// Whether the scheduler follows the operator's preference if it can. Only then must the tolerance be kept.
    pub follows_preference: bool,
}

impl PlacementBounds<'_> {
    fn zone_of(&self, node: usize) -> &str {
        &self.zones[node..=node]
    }
}
