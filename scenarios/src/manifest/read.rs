//! Reads Kubernetes objects from YAML and JSON files, as `kubectl apply -f` does.
//!
//! Invariant: an error never quotes the input, which may hold a Secret.

use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};

use chaos::text;
use serde_json::Value;
use simulator::kubernetes::object::Meta;

use super::ManifestError;

/// The limit for all files together. `kubectl get nodes -o yaml` prints about 15 KiB for each node.
pub(super) const MAX_INPUT_BYTES: usize = 8 << 20;

const MAX_TYPE_NAME_BYTES: usize = 400;

pub(super) fn read_objects(files: &[PathBuf]) -> Result<Vec<Value>, ManifestError> {
    let (mut objects, mut left) = (Vec::new(), MAX_INPUT_BYTES);
    for path in files {
        let is_stdin = path == Path::new("-");
        let file = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
        let unreadable = |why: String| ManifestError::Unreadable { file: file.clone(), why };
        // The input may be endless. One extra byte shows that it exceeds the limit.
        let (mut bytes, limit) = (Vec::new(), left as u64 + 1);
        let read = match is_stdin {
            true => io::stdin().take(limit).read_to_end(&mut bytes),
            false => File::open(path).and_then(|it| it.take(limit).read_to_end(&mut bytes)),
        };
        let count = read.map_err(|error| unreadable(error.to_string()))?;
        left = left.checked_sub(count).ok_or(ManifestError::TooLarge)?;
        let text = text::decode_text(&bytes).map_err(|error| unreadable(error.to_string()))?;
        objects.extend(parse_objects(&text).map_err(unreadable)?);
    }
    Ok(objects)
}

pub(super) fn parse_objects(text: &str) -> Result<Vec<Value>, String> {
    // `cat` leaves the byte order mark of a later file in the middle.
    let text = text.replace("\n\u{feff}", "\n");
    check_punctuation(&text)?;
    let as_json = serde_json::Deserializer::from_str(&text).into_iter().collect();
    let documents: Vec<Value> = Result::or_else(as_json, |_: serde_json::Error| parse_yaml(&text))?;
    let mut objects = Vec::new();
    for (index, document) in documents.into_iter().enumerate() {
        collect_objects(document, &mut objects)
            .map_err(|why| format!("document {}: {why}", index + 1))?;
    }
    Ok(objects)
}

/// Rejects the punctuation of a word processor where YAML would read it as part of a key or a value.
fn check_punctuation(text: &str) -> Result<(), String> {
    let is_odd_space = |c: char| !c.is_ascii() && text::is_whitespace_or_zero_width(c);
    let is_curly_quote = |c: char| !c.is_ascii() && text::to_ascii_quote(c).is_some();
    let mut block_scalar_indent = None;
    for (index, line) in text.lines().enumerate() {
        let indent = line.len() - line.trim_start_matches(' ').len();
        if block_scalar_indent.is_some_and(|it| indent > it || line.trim().is_empty()) {
            continue;
        }
        let starts_block = line.trim_end_matches([' ', '-', '+']).ends_with(['|', '>']);
        block_scalar_indent = starts_block.then_some(indent);
        let line = line.trim_start_matches([' ', '-']);
        let (key, value) = line.split_once(':').unwrap_or((line, ""));
        let is_key = |it: &str| it.chars().all(|c| c.is_ascii_alphanumeric() || "-./".contains(c));
        let value = is_key(key).then(|| value.trim_start_matches(' '));
        let starts_with = |is: &dyn Fn(char) -> bool| {
            line.starts_with(is) || value.is_some_and(|it| it.starts_with(is))
        };
        let (what, fix) = if starts_with(&is_odd_space) {
            ("a no-break or zero-width space", "an ordinary space")
        } else if starts_with(&is_curly_quote) && line.contains(':') {
            ("a curly quote", "a straight quote")
        } else {
            continue;
        };
        return Err(format!("line {} has {what}: replace it with {fix}", index + 1));
    }
    Ok(())
}

fn parse_yaml(text: &str) -> Result<Vec<Value>, String> {
    let options = serde_saphyr::options! {
        // Kubernetes reads YAML 1.1, in which a file mode such as 0400 is octal.
        legacy_octal_numbers: true,
        // As in kubectl. Helm charts often repeat a label, and Kustomize prints a hash such as 123e456 unquoted.
        duplicate_keys: serde_saphyr::DuplicateKeyPolicy::LastWins,
        non_finite_float_policy: serde_saphyr::NonFiniteFloatPolicy::AsString,
        with_snippet: false,
        // The size of the input is limited already. Aliases keep their own limits.
        budget: serde_saphyr::budget! {
            max_documents: MAX_INPUT_BYTES,
            max_nodes: MAX_INPUT_BYTES,
            max_events: MAX_INPUT_BYTES,
        },
    };
    serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| {
        let message = error.to_string();
        let first_line = message.lines().next().unwrap_or_default().trim_start_matches("error: ");
        format!("invalid YAML or JSON: {}", without_quoted_text(first_line))
    })
}

/// Removes whatever is longer than one character between quotes or backticks.
fn without_quoted_text(message: &str) -> String {
    let quotes = ['`', '"', '\''];
    match message.find(quotes).zip(message.rfind(quotes)) {
        Some((first, last)) if last > first + 2 => {
            format!("{}…{}", &message[..first], &message[last + 1..])
        }
        _ => message.to_owned(),
    }
}

fn collect_objects(mut document: Value, objects: &mut Vec<Value>) -> Result<(), &'static str> {
    let kind = document.text("/kind").to_owned();
    // The items of a list may each get a copy of these.
    if kind.len() + document.text("/apiVersion").len() > MAX_TYPE_NAME_BYTES {
        return Err("its `kind` or `apiVersion` is too long");
    }
    let api_version = Value::from(document["apiVersion"].as_str());
    let items = match &mut document {
        Value::Null => return Ok(()),
        Value::Array(items) => std::mem::take(items),
        Value::Object(fields) if kind.ends_with("List") && fields.contains_key("items") => {
            fields["items"].as_array_mut().map(std::mem::take).unwrap_or_default()
        }
        Value::Object(_) if !kind.is_empty() && api_version.is_string() => {
            objects.push(document);
            return Ok(());
        }
        // Helm prints lines such as `Pulled: ...` before the manifests.
        Value::Object(fields)
            if ["kind", "apiVersion", "metadata", "spec"]
                .iter()
                .all(|it| !fields.contains_key(*it)) =>
        {
            return Ok(());
        }
        _ => return Err("it is not a Kubernetes object, which needs `apiVersion` and `kind`"),
    };
    items.into_iter().try_for_each(|mut item| {
        // The API server leaves the type out of the items of a list such as a NodeList.
        if let (Some(fields), Some(kind)) = (item.as_object_mut(), kind.strip_suffix("List")) {
            fields.entry("kind").or_insert(kind.into());
            fields.entry("apiVersion").or_insert(api_version.clone());
        }
        collect_objects(item, objects)
    })
}
