//! Compiles the CEL expressions of CRDs and webhooks, and rejects what the simulator cannot evaluate.

use kube_cel::cel::parser::Parser;

use super::{
    library::{self, UnavailableCelFunction},
    program::{CelCompileError, CelProgram},
};

/// The CEL library recurses for each bracket and each chained operator, so these limits protect the stack.
const MAX_BRACKET_DEPTH: usize = 20;
const MAX_CHAINED_OPERATORS: usize = 100;

pub(super) fn compile(source: &str) -> Result<CelProgram, CelCompileError> {
    use CelCompileError::{Invalid, NotModelled};
    check_size(source).map_err(NotModelled)?;
    let parser = Parser::default().enable_optional_syntax(true);
    let parsed = parser.parse(source).map_err(|error| Invalid(error.to_string()))?;
    let references = parsed.references();
    let mut called = references.functions();
    called.sort_unstable();
    for name in called {
        library::check_function_supported(name).map_err(|why| match why {
            UnavailableCelFunction::NotModelled => {
                NotModelled(format!("the CEL function {name:?}"))
            }
            UnavailableCelFunction::Unknown => Invalid(format!("undeclared reference to '{name}'")),
        })?;
    }
    CelProgram::new(parsed)
}

fn check_size(source: &str) -> Result<(), String> {
    let (mut depth, mut operators, mut quote) = (0_usize, 0, None);
    let mut characters = source.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(_), '\\') => drop(characters.next()),
            (Some(open), _) => quote = (open != character).then_some(open),
            (None, '"' | '\'') => quote = Some(character),
            (None, '(' | '[' | '{') => depth += 1,
            (None, ')' | ']' | '}') => depth = depth.saturating_sub(1),
            (None, '+' | '-' | '*' | '/' | '%' | '?') => operators += 1,
            _ => {}
        }
        if depth > MAX_BRACKET_DEPTH || operators > MAX_CHAINED_OPERATORS {
            return Err(format!(
                "a CEL expression with more than {MAX_BRACKET_DEPTH} nested brackets or {MAX_CHAINED_OPERATORS} arithmetic operators"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_library_cannot_evaluate_is_not_modelled() {
        let deep = format!("{}true{}", "(".repeat(90), ")".repeat(90));
        for source in [deep, format!("{}1 > 0", "1+".repeat(500))] {
            assert!(matches!(compile(&source), Err(CelCompileError::NotModelled(_))), "{source}");
        }
        assert!(compile(&format!("self == '{}'", "(-".repeat(500))).is_ok());
    }

    #[test]
    fn a_message_literal_is_invalid() {
        assert!(matches!(compile("self == Size{a: 1}"), Err(CelCompileError::Invalid(_))));
    }
}
