//! Packs a [`World`] into six `u64` words, so that the search can store millions of states.
//!
//! Invariants: packing is lossless, so two states are equal exactly when their packed forms are.

use crate::world::{
    Claim, Data, File, KubeObjectsAtOrdinal, KubeObjectsState, MAX_MEMBERS, MemberState,
    MemberStatusEntry, MembershipChange, Pod, Published, RecordedMember, RemainingEditsAndFaults,
    Role, StaleCache, StatefulSetState, Template, Volume, World, all_pod_ordinals,
};

/// A model state ([`World`]) packed into bits: one `u64` per member, and one for the cluster-wide state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PackedWorld([u64; MAX_MEMBERS + 1]);

#[derive(Default)]
pub(crate) struct BitWriter {
    word: u64,
    used: u32,
}

impl BitWriter {
    pub(crate) fn write_bits(&mut self, number: u64, bits: u32) {
        debug_assert!(number >> bits == 0 && self.used + bits <= 64);
        self.word |= number << self.used;
        self.used += bits;
    }

    pub(crate) fn into_word(self) -> u64 {
        self.word
    }
}

struct BitReader(u64);

impl BitReader {
    fn read_bits(&mut self, bits: u32) -> u64 {
        let number = self.0 & ((1 << bits) - 1);
        self.0 >>= bits;
        number
    }

    fn read_u8(&mut self, bits: u32) -> u8 {
        u8::try_from(self.read_bits(bits)).unwrap_or(u8::MAX)
    }

    fn read_bool(&mut self) -> bool {
        self.read_bits(1) == 1
    }
}

const PACKED_NO_LEADER: u64 = 7;

impl PackedWorld {
    #[must_use]
    pub(crate) fn new(world: &World) -> Self {
        let mut words = [0; MAX_MEMBERS + 1];
        for slot in all_pod_ordinals() {
            let mut writer = BitWriter::default();
            pack_member(&mut writer, &world.members[slot]);
            pack_objects_of_ordinal(&mut writer, &world.kube.slots[slot]);
            if let Some(cache) = &world.cache {
                pack_objects_of_ordinal(&mut writer, &cache.kube.slots[slot]);
                writer.write_bits(u64::from(cache.same_pod[slot]), 1);
                writer.write_bits(u64::from(cache.same_claim[slot]), 1);
            }
            words[slot] = writer.into_word();
        }
        words[MAX_MEMBERS] = pack_cluster_state(world);
        Self(words)
    }

    #[must_use]
    pub(crate) fn unpack(&self) -> World {
        let mut reader = BitReader(self.0[MAX_MEMBERS]);
        let leader = reader.read_bits(3);
        let formed = reader.read_bool();
        let (kind, about) = (reader.read_bits(2), reader.read_u8(3));
        let left = RemainingEditsAndFaults { edits: reader.read_u8(3), faults: reader.read_u8(3) };
        let cached = reader.read_bool();
        let edited = reader.read_bool();
        let kube = unpack_kube_state(&mut reader);
        let mut cache = cached.then(|| StaleCache {
            kube: unpack_kube_state(&mut reader),
            same_pod: [true; MAX_MEMBERS],
            same_claim: [true; MAX_MEMBERS],
            edited,
        });
        let mut world = World {
            members: [MemberState::NONE; MAX_MEMBERS],
            kube,
            cache: None,
            leader: (leader != PACKED_NO_LEADER).then(|| u8::try_from(leader).unwrap_or(0)),
            formed,
            pending: match kind {
                1 => Some(MembershipChange::Add(about)),
                2 => Some(MembershipChange::Promote(about)),
                3 => Some(MembershipChange::Remove(about)),
                _ => None,
            },
            left,
        };
        for slot in all_pod_ordinals() {
            let mut reader = BitReader(self.0[slot]);
            world.members[slot] = unpack_member(&mut reader);
            world.kube.slots[slot] = unpack_objects_of_ordinal(&mut reader);
            if let Some(cache) = &mut cache {
                cache.kube.slots[slot] = unpack_objects_of_ordinal(&mut reader);
                cache.same_pod[slot] = reader.read_bool();
                cache.same_claim[slot] = reader.read_bool();
            }
        }
        world.cache = cache;
        world
    }

    /// Returns a 64-bit hash of the state. The chance that any two of n states have the same hash is about n²/2⁶⁵. For
    /// twenty million states, that is one in 100,000.
    #[must_use]
    pub(crate) fn fingerprint(&self) -> u64 {
        hash_words(&self.0)
    }
}

/// Hashes `words` in the style of wyhash: each round multiplies two `u64` values and XORs the product's halves.
pub(crate) fn hash_words(words: &[u64]) -> u64 {
    const HASH_MIXING_CONSTANT: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |one: u64, other: u64| {
        let product = u128::from(one) * u128::from(other);
        let (low, high) = (product as u64, (product >> 64) as u64);
        low ^ high
    };
    let mixed = words.iter().fold(HASH_MIXING_CONSTANT, |sum, word| {
        mix(sum ^ word ^ 0xa076_1d64_78bd_642f, HASH_MIXING_CONSTANT ^ sum.rotate_left(29))
    });
    mix(mixed ^ 0xe703_7ed1_a0b4_28db, HASH_MIXING_CONSTANT)
}

fn pack_member(writer: &mut BitWriter, member: &MemberState) {
    writer.write_bits(member.role.number(), 2);
    writer.write_bits(member.published.number(), 2);
    writer.write_bits(member.data.number(), 2);
}

fn unpack_member(reader: &mut BitReader) -> MemberState {
    MemberState {
        role: Role::from_number(reader.read_bits(2)),
        published: Published::from_number(reader.read_bits(2)),
        data: Data::from_number(reader.read_bits(2)),
    }
}

pub(crate) fn pack_objects_of_ordinal(writer: &mut BitWriter, objects: &KubeObjectsAtOrdinal) {
    writer.write_bits(objects.pod.number(), 3);
    writer.write_bits(objects.template.number(), 2);
    writer.write_bits(objects.claim.number(), 2);
    writer.write_bits(objects.record.member_ref.number(), 2);
    writer.write_bits(u64::from(objects.record.learner), 1);
    writer.write_bits(objects.record.volume.number(), 2);
    writer.write_bits(objects.file.number(), 3);
}

fn unpack_objects_of_ordinal(reader: &mut BitReader) -> KubeObjectsAtOrdinal {
    KubeObjectsAtOrdinal {
        pod: Pod::from_number(reader.read_bits(3)),
        template: Template::from_number(reader.read_bits(2)),
        claim: Claim::from_number(reader.read_bits(2)),
        record: MemberStatusEntry {
            member_ref: RecordedMember::from_number(reader.read_bits(2)),
            learner: reader.read_bool(),
            volume: Volume::from_number(reader.read_bits(2)),
        },
        file: File::from_number(reader.read_bits(3)),
    }
}

/// Writes the cluster-wide fields of `kube` to `writer`. Each member's pod and PVC are packed separately.
pub(crate) fn pack_kube_state(writer: &mut BitWriter, kube: &KubeObjectsState) {
    writer.write_bits(u64::from(kube.size), 3);
    writer.write_bits(u64::from(kube.bad), 1);
    writer.write_bits(u64::from(kube.has_id), 1);
    writer.write_bits(u64::from(kube.set.is_some()), 1);
    let set = kube.set.unwrap_or(StatefulSetState { replicas: 0, template: Template::Good });
    writer.write_bits(u64::from(set.replicas), 3);
    writer.write_bits(set.template.number(), 2);
}

fn unpack_kube_state(reader: &mut BitReader) -> KubeObjectsState {
    let nothing = World::new(0, RemainingEditsAndFaults::default()).kube;
    let (size, bad, has_id) = (reader.read_u8(3), reader.read_bool(), reader.read_bool());
    let exists = reader.read_bool();
    let replicas = reader.read_u8(3);
    let set = StatefulSetState { replicas, template: Template::from_number(reader.read_bits(2)) };
    KubeObjectsState { size, bad, has_id, set: exists.then_some(set), ..nothing }
}

fn pack_cluster_state(world: &World) -> u64 {
    let mut writer = BitWriter::default();
    writer.write_bits(world.leader.map_or(PACKED_NO_LEADER, u64::from), 3);
    writer.write_bits(u64::from(world.formed), 1);
    let (kind, about) = match world.pending {
        None => (0, 0),
        Some(MembershipChange::Add(slot)) => (1, slot),
        Some(MembershipChange::Promote(slot)) => (2, slot),
        Some(MembershipChange::Remove(slot)) => (3, slot),
    };
    writer.write_bits(kind, 2);
    writer.write_bits(u64::from(about), 3);
    writer.write_bits(u64::from(world.left.edits), 3);
    writer.write_bits(u64::from(world.left.faults), 3);
    writer.write_bits(u64::from(world.cache.is_some()), 1);
    writer.write_bits(u64::from(world.cache.is_some_and(|cache| cache.edited)), 1);
    pack_kube_state(&mut writer, &world.kube);
    if let Some(cache) = &world.cache {
        pack_kube_state(&mut writer, &cache.kube);
    }
    writer.into_word()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use operator::plan::plan;

    use super::*;
    use crate::{decision::PlannerDecisionCache, steps::for_each_step};

    /// Covers all states within five steps, including faults and edits.
    #[test]
    fn packing_round_trips_and_fingerprints_are_distinct() {
        let version = "3.6.16".parse().expect("a version");
        let mut decisions = PlannerDecisionCache::new(&plan, version);
        let left = RemainingEditsAndFaults { edits: 2, faults: 2 };
        let mut worlds = vec![World::new(2, left)];
        let mut prints = BTreeSet::new();
        let mut packs: Vec<PackedWorld> = Vec::new();
        for _ in 0..5 {
            let mut next_worlds = Vec::new();
            for world in &worlds {
                let packed = PackedWorld::new(world);
                assert_eq!(packed.unpack(), *world);
                if prints.insert(packed.fingerprint()) {
                    packs.push(packed);
                    for_each_step(world, 3, &mut decisions, &mut |_, next| {
                        next_worlds.extend(next.ok());
                    });
                }
            }
            worlds = next_worlds;
        }
        let different: BTreeSet<_> = packs.iter().map(|packed| packed.0).collect();
        assert_eq!(different.len(), prints.len());
    }
}
