//! What a run with the user's manifests assumes, replaces and leaves out.

use serde::Serialize;

/// The most names that one note lists.
const MAX_LISTED_NAMES: usize = 6;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Notes {
    environment: Vec<String>,
    stand_ins: Vec<String>,
    not_modelled: Vec<String>,
    ignored: Vec<String>,
}

impl Notes {
    pub(super) fn add_environment(&mut self, note: String) {
        self.environment.push(printable(&note));
    }

    pub(super) fn add_stand_in(&mut self, note: String) {
        self.stand_ins.push(printable(&note));
    }

    pub(super) fn add_not_modelled(&mut self, note: String) {
        self.not_modelled.push(printable(&note));
    }

    pub(super) fn add_ignored(&mut self, note: String) {
        self.ignored.push(printable(&note));
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let groups = [
            ("environment", &self.environment),
            ("stand-in", &self.stand_ins),
            ("not modelled", &self.not_modelled),
            ("ignored", &self.ignored),
        ];
        let groups = groups.into_iter();
        groups.flat_map(|(label, all)| all.iter().map(move |it| format!("{label}: {it}"))).collect()
    }
}

pub(super) fn list_names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    let (listed, rest) = names.split_at(names.len().min(MAX_LISTED_NAMES));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    printable(&(listed.join(", ") + &more))
}

/// Keeps a name from the input from controlling the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, "?")
}
