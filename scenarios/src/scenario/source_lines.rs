//! Finds the line numbers of a scenario's statements, for problems that show only after parsing.

use super::{
    Action, Instruction, UserAction,
    lexer::split_words,
    library,
    matching::parse_statement,
    sentence::{ScenarioFileSection, Statement},
};

/// Each statement of a file, with its line number.
#[derive(Default)]
pub(crate) struct SourceLines(Vec<(usize, Statement)>);

impl SourceLines {
    pub(crate) fn of_scenario(name_or_path: &str) -> Self {
        let parse = |(index, line)| {
            let words = split_words(line).ok().filter(|it| !it.is_empty())?;
            let sections = [ScenarioFileSection::Step, ScenarioFileSection::Heading];
            Some((index + 1, sections.iter().find_map(|it| parse_statement(&words, *it).ok())?))
        };
        let text = library::reread(name_or_path).unwrap_or_default();
        Self(text.lines().enumerate().filter_map(parse).collect())
    }

    /// Returns `message` after the numbers of the lines that `is_meant` accepts, as in `line 3, 7: MESSAGE`.
    pub(crate) fn locate(&self, is_meant: impl Fn(&Statement) -> bool, message: &str) -> String {
        let found = self.0.iter().filter(|(_, it)| is_meant(it));
        match found.map(|(number, _)| number.to_string()).collect::<Vec<_>>().join(", ") {
            numbers if numbers.is_empty() => message.to_owned(),
            numbers => format!("line {numbers}: {message}"),
        }
    }
}

impl Statement {
    pub(crate) fn user_action(&self) -> Option<&UserAction> {
        if let Self::Do(Action::User(action)) = self { Some(action) } else { None }
    }

    /// Returns the line of a step as the printer writes it.
    pub(crate) fn to_instruction_text(&self) -> Option<String> {
        match self {
            Self::Do(action) => Some(action.to_string()),
            Self::Expect(expectation) => Some(Instruction::Expect(expectation.clone()).to_string()),
            _ => None,
        }
    }
}
