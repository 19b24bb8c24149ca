//! Stores cached Kubernetes objects as compressed JSON to save memory.
//!
//! A thousand clusters have ten thousand cached objects. A StatefulSet struct is four times the size of its JSON, and
//! the JSON compresses well because all StatefulSets are alike. An idle cluster's objects are decompressed every eight
//! seconds. A changing cluster's are read ten times a second, so recently read objects are also kept decompressed.

use std::{
    any::Any,
    borrow::Cow,
    collections::VecDeque,
    marker::PhantomData,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use kube::{Resource, ResourceExt, runtime::reflector::Lookup};
use serde::{Serialize, de::DeserializeOwned};

/// Number of objects per kind that are also kept decompressed: enough for the pods of the largest cluster.
const MAX_DECOMPRESSED_OBJECTS_PER_KIND: usize = 16;

/// A Kubernetes object of kind `K`, stored as compressed JSON.
#[derive(Clone, Debug)]
pub struct CompressedObject<K> {
    name: Box<str>,
    namespace: Option<Box<str>>,
    packed: Box<[u8]>,
    /// Identifies this object in the cache of decompressed objects. Unique among the objects of one `ObjectCompressor`.
    number: u64,
    common: Arc<SharedCompressorState>,
    kind: PhantomData<fn() -> K>,
}

#[derive(Debug)]
struct SharedCompressorState {
    /// The compression dictionary: the JSON of the first object packed.
    dictionary: Box<[u8]>,
    /// Recently read objects with their sequence numbers, most recent first.
    unpacked: Mutex<VecDeque<(u64, Arc<dyn Any + Send + Sync>)>>,
}

/// Compresses objects of one kind, using the first object as the dictionary.
#[derive(Debug, Default)]
pub(crate) struct ObjectCompressor {
    common: OnceLock<Arc<SharedCompressorState>>,
    count: AtomicU64,
}

impl ObjectCompressor {
    /// Serializes and compresses an object.
    ///
    /// # Panics
    /// Never: serialization fails only for maps with non-string keys, which Kubernetes types do not have.
    pub(crate) fn pack<K: Resource<DynamicType = ()> + Serialize>(
        &self,
        object: &K,
    ) -> CompressedObject<K> {
        let text = serde_json::to_vec(object).expect("Kubernetes objects serialize to JSON");
        let common = self.common.get_or_init(|| {
            let dictionary = text.as_slice().into();
            Arc::new(SharedCompressorState { dictionary, unpacked: Mutex::default() })
        });
        CompressedObject {
            name: object.name_any().into(),
            namespace: object.meta().namespace.clone().map(Into::into),
            packed: lz4_flex::block::compress_prepend_size_with_dict(&text, &common.dictionary)
                .into(),
            number: self.count.fetch_add(1, Ordering::Relaxed),
            common: Arc::clone(common),
            kind: PhantomData,
        }
    }
}

impl<K: Resource<DynamicType = ()> + Serialize + DeserializeOwned> CompressedObject<K> {
    /// Compresses one object on its own, without a compression dictionary shared with other objects.
    #[must_use]
    pub fn new(object: &K) -> Self {
        ObjectCompressor::default().pack(object)
    }

    /// Decompresses and deserializes the object.
    ///
    /// # Panics
    /// Never: the JSON was serialized from the same type.
    #[must_use]
    pub(crate) fn unpack(&self) -> K {
        let dictionary = &self.common.dictionary;
        let text = lz4_flex::block::decompress_size_prepended_with_dict(&self.packed, dictionary);
        let text = text.expect("packed data decompresses");
        serde_json::from_slice(&text).expect("packed JSON deserializes")
    }

    /// Returns the object, unpacking it only if it was not read recently.
    pub(crate) fn get_cached_or_unpack(&self) -> Arc<K>
    where
        K: Send + Sync + 'static,
    {
        let lock = || self.common.unpacked.lock().unwrap_or_else(PoisonError::into_inner);
        let known = {
            let mut unpacked = lock();
            let place = unpacked.iter().position(|(number, _)| *number == self.number);
            place.and_then(|place| unpacked.remove(place)?.1.downcast().ok())
        };
        let object: Arc<K> = known.unwrap_or_else(|| Arc::new(self.unpack()));
        let mut unpacked = lock();
        unpacked.truncate(MAX_DECOMPRESSED_OBJECTS_PER_KIND - 1);
        unpacked.push_front((self.number, object.clone()));
        object
    }
}

impl<K: Resource<DynamicType = ()>> Lookup for CompressedObject<K> {
    type DynamicType = ();

    fn kind((): &()) -> Cow<'_, str> {
        K::kind(&())
    }

    fn group((): &()) -> Cow<'_, str> {
        K::group(&())
    }

    fn version((): &()) -> Cow<'_, str> {
        K::version(&())
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::plural(&())
    }

    fn name(&self) -> Option<Cow<'_, str>> {
        Some(Cow::Borrowed(&self.name))
    }

    fn namespace(&self) -> Option<Cow<'_, str>> {
        self.namespace.as_deref().map(Cow::Borrowed)
    }

    /// Always `None`: the resource version is stored only in the compressed JSON.
    fn resource_version(&self) -> Option<Cow<'_, str>> {
        None
    }

    /// Always `None`: the UID is stored only in the compressed JSON.
    fn uid(&self) -> Option<Cow<'_, str>> {
        None
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::apps::v1::StatefulSet;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn pack_and_unpack_round_trip() {
        let set: StatefulSet = serde_json::from_value(json!({
            "metadata": {"name": "a", "namespace": "b", "uid": "c", "resourceVersion": "7"},
            "spec": {"replicas": 3, "selector": {}, "serviceName": "a-peer", "template": {}},
            "status": {"replicas": 3, "readyReplicas": 2},
        }))
        .unwrap();
        let packed = CompressedObject::new(&set);
        assert_eq!(packed.unpack(), set);
        assert_eq!(packed.name().as_deref(), Some("a"));
        assert_eq!(Lookup::namespace(&packed).as_deref(), Some("b"));
    }

    #[test]
    fn recent_reads_are_cached_per_object_version() {
        let packer = ObjectCompressor::default();
        let version = |replicas: usize| {
            let set = json!({"metadata": {"name": "a"}, "status": {"replicas": replicas}});
            packer.pack(&serde_json::from_value::<StatefulSet>(set).unwrap())
        };
        let first = version(0);
        let read = first.get_cached_or_unpack();
        assert!(Arc::ptr_eq(&read, &first.get_cached_or_unpack()));
        for later in (1..=MAX_DECOMPRESSED_OBJECTS_PER_KIND).map(version) {
            assert_eq!(*later.get_cached_or_unpack(), later.unpack());
        }
        assert_eq!(Arc::strong_count(&read), 1, "evicted from the cache");
        assert_eq!(first.get_cached_or_unpack(), read);
    }

    #[test]
    fn objects_of_a_kind_share_a_dictionary() {
        let set = |name: &str| -> StatefulSet {
            let labels: Value = (0..20).map(|n| (format!("label-{n}"), json!("x"))).collect();
            let metadata = json!({"name": name, "uid": format!("of-{name}"), "labels": labels});
            serde_json::from_value(json!({"metadata": metadata})).unwrap()
        };
        let packer = ObjectCompressor::default();
        let (first, second) = (packer.pack(&set("a")), packer.pack(&set("b")));
        assert_eq!(first.unpack(), set("a"));
        assert_eq!(second.unpack(), set("b"));
        assert!(second.packed.len() < 80, "{}", second.packed.len());
    }
}
