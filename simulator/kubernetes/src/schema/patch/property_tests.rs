//! Property tests for patches, plus examples from the patch specifications.

use proptest::{collection::btree_map, prelude::*, sample::select};
use serde_json::{Value, json};

use super::{PatchError, json_patch, merge_patch, strategic_merge_patch};
use crate::schema::types::TypeSchema;

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(json!(1)),
        Just(json!("x")),
        Just(json!(true)),
        Just(json!([1, {"a": null}])),
    ];
    nested_maps_of(leaf)
}

fn any_merge_patch() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![Just(json!(2)), Just(Value::Null), Just(json!(["y"]))];
    nested_maps_of(leaf)
}

fn nested_maps_of(leaf: impl Strategy<Value = Value> + 'static) -> impl Strategy<Value = Value> {
    leaf.prop_recursive(3, 16, 3, |inner| {
        btree_map(select(vec!["a", "b", "c"]), inner, 0..3).prop_map(|map| json!(map))
    })
}

fn object_with_spec(spec: Value) -> Value {
    json!({"spec": spec})
}

proptest! {
    #[test]
    fn a_merge_patch_is_idempotent(live in any_value(), patch in any_merge_patch()) {
        let once = merge_patch(&live, &patch);
        prop_assert_eq!(merge_patch(&once, &patch), once);
    }

    #[test]
    fn an_empty_merge_patch_of_a_map_changes_nothing(live in any_value()) {
        let live = object_with_spec(live);
        prop_assert_eq!(merge_patch(&live, &json!({})), live);
    }

    #[test]
    fn merge_patch_values_appear_in_the_result(live in any_value(), new in any_value()) {
        let (live, new) = (object_with_spec(live), object_with_spec(new));
        let patched = merge_patch(&live, &new);
        prop_assert_eq!(merge_patch(&patched, &new), patched.clone());
        // Merging the result back onto the patch adds only the fields that the patch leaves alone.
        prop_assert_eq!(merge_patch(&new, &patched), patched);
    }

    #[test]
    fn without_directives_and_keyed_lists_a_strategic_patch_is_a_merge_patch(
        live in any_value(),
        patch in any_merge_patch(),
    ) {
        let (live, patch) = (object_with_spec(live), object_with_spec(patch));
        let merged = strategic_merge_patch(&live, &patch, &TypeSchema::for_unknown_kind());
        prop_assert_eq!(merged, Ok(merge_patch(&live, &patch)));
    }
}

#[test]
fn a_failed_json_patch_returns_a_generic_error() {
    let live = json!({"a": 1});
    for patch in [
        json!([{"op": "test", "path": "/a", "value": 2}]),
        json!([{"op": "remove", "path": "/b"}]),
        json!([{"op": "bogus", "path": "/a"}]),
    ] {
        let error = json_patch(&live, &patch).unwrap_err();
        assert!(matches!(error, PatchError::Unprocessable(_)), "{patch}");
    }
    let error = json_patch(&live, &json!({})).unwrap_err();
    assert!(matches!(error, PatchError::Malformed(_)));
}

#[test]
fn strategic_directives_are_applied() {
    let schema = TypeSchema::builtin("apps", "Deployment");
    let volumes = |volumes: Value| json!({"spec": {"template": {"spec": {"volumes": volumes}}}});
    let (a, b) = (json!({"name": "a", "emptyDir": {}}), json!({"name": "b", "emptyDir": {}}));
    let live = volumes(json!([a, b]));
    let retain = json!([{"name": "a", "$retainKeys": ["name", "secret"], "secret": {}}]);
    let merged = json!({"name": "b", "emptyDir": {}, "x": 1});
    let cases = [
        ("merge by key", json!([{"name": "b", "x": 1}]), json!([a, merged])),
        ("delete", json!([{"name": "a", "$patch": "delete"}]), json!([b])),
        ("replace", json!([{"name": "c"}, {"$patch": "replace"}]), json!([{"name": "c"}])),
        ("retain keys", retain, json!([{"name": "a", "secret": {}}, b])),
        ("new items come first", json!([{"name": "c"}]), json!([{"name": "c"}, a, b])),
    ];
    for (what, patch, expected) in cases {
        let patched = strategic_merge_patch(&live, &volumes(patch), &schema).unwrap();
        assert_eq!(patched, volumes(expected), "{what}");
    }
}

#[test]
fn a_strategic_patch_strips_directives_from_new_fields() {
    let schema = TypeSchema::builtin("", "Pod");
    let patch = json!({"spec": {
        "containers": [{"name": "c", "$setElementOrder/env": [{"name": "E"}], "env": [{"name": "E"}]}],
        "nodeSelector": {"$patch": "replace", "a": "b"},
        "$setElementOrder/containers": [{"name": "c"}],
    }});
    let patched = strategic_merge_patch(&json!({}), &patch, &schema).unwrap();
    let expected = json!({"spec": {
        "containers": [{"name": "c", "env": [{"name": "E"}]}],
        "nodeSelector": {"a": "b"},
    }});
    assert_eq!(patched, expected);
}
