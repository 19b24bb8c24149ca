//! Finds the Boolean conditions in a Rust source file that can be mutated. These are called guards.
//!
//! A guard is the condition of an `if`, a match guard, an operand of `&&` or `||`, a comparison, the result of a
//! predicate closure, or the receiver of `then` or `then_some`.

use std::ops::Range;

use syn::{
    Attribute, BinOp, Expr, Stmt,
    spanned::Spanned,
    visit::{self, Visit},
};

const PREDICATE_METHODS: [&str; 10] = [
    "all",
    "any",
    "filter",
    "find",
    "is_none_or",
    "is_ok_and",
    "is_some_and",
    "position",
    "retain",
    "take_while",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConditionSpan {
    pub line: usize,
    pub bytes: Range<usize>,
}

/// Returns the guards (Boolean conditions) in `source` in order, skipping test code.
pub(crate) fn find_boolean_conditions(source: &str) -> syn::Result<Vec<ConditionSpan>> {
    let mut finder = BooleanConditionFinder(Vec::new());
    finder.visit_file(&syn::parse_file(source)?);
    finder.0.sort_by_key(|guard| (guard.bytes.start, guard.bytes.end));
    finder.0.dedup();
    Ok(finder.0)
}

struct BooleanConditionFinder(Vec<ConditionSpan>);

impl BooleanConditionFinder {
    /// Adds the source position of `condition` to the list. For `a && b` or `a || b`, adds each operand instead.
    fn record_condition(&mut self, condition: &Expr) {
        match condition {
            Expr::Binary(binary) if matches!(binary.op, BinOp::And(_) | BinOp::Or(_)) => {
                self.record_condition(&binary.left);
                self.record_condition(&binary.right);
            }
            Expr::Paren(inner) => self.record_condition(&inner.expr),
            Expr::Block(body) => {
                if let Some(Stmt::Expr(result, None)) = body.block.stmts.last() {
                    self.record_condition(result);
                }
            }
            // A pattern binds variables, so its result cannot be forced.
            Expr::Let(_) | Expr::Lit(_) => {}
            _ => {
                let span = condition.span();
                self.0.push(ConditionSpan { line: span.start().line, bytes: span.byte_range() });
            }
        }
    }
}

impl<'ast> Visit<'ast> for BooleanConditionFinder {
    fn visit_expr(&mut self, expr: &'ast Expr) {
        match expr {
            Expr::If(branch) => self.record_condition(&branch.cond),
            Expr::Binary(binary) if is_boolean_operator(&binary.op) => self.record_condition(expr),
            Expr::MethodCall(call) if call.method == "then" || call.method == "then_some" => {
                self.record_condition(&call.receiver);
            }
            Expr::MethodCall(call) if PREDICATE_METHODS.iter().any(|it| call.method == it) => {
                if let Some(Expr::Closure(predicate)) = call.args.first() {
                    self.record_condition(&predicate.body);
                }
            }
            // A forced loop condition would never end the loop.
            Expr::While(repeat) => return self.visit_block(&repeat.body),
            _ => {}
        }
        visit::visit_expr(self, expr);
    }

    fn visit_pat_guard(&mut self, arm: &'ast syn::PatGuard) {
        self.record_condition(&arm.guard);
        visit::visit_pat_guard(self, arm);
    }

    fn visit_item(&mut self, item: &'ast syn::Item) {
        match item {
            syn::Item::Mod(module) if module.attrs.iter().any(is_test_only) => {}
            syn::Item::Impl(block) if block.attrs.iter().any(is_test_only) => {}
            syn::Item::Fn(function) if function.attrs.iter().any(is_test_only) => {}
            syn::Item::Fn(function) if function.sig.constness.is_some() => {}
            syn::Item::Const(_) | syn::Item::Static(_) => {}
            _ => visit::visit_item(self, item),
        }
    }

    fn visit_impl_item_fn(&mut self, method: &'ast syn::ImplItemFn) {
        if method.sig.constness.is_none() && !method.attrs.iter().any(is_test_only) {
            visit::visit_impl_item_fn(self, method);
        }
    }
}

fn is_boolean_operator(operator: &BinOp) -> bool {
    use BinOp::{And, Eq, Ge, Gt, Le, Lt, Ne, Or};
    matches!(operator, And(_) | Or(_) | Eq(_) | Ne(_) | Lt(_) | Le(_) | Gt(_) | Ge(_))
}

fn is_test_only(attribute: &Attribute) -> bool {
    let list = attribute.meta.require_list();
    list.is_ok_and(|list| list.path.is_ident("cfg") && list.tokens.to_string() == "test")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guards_of(source: &str) -> Vec<&str> {
        find_boolean_conditions(source)
            .expect("valid Rust")
            .into_iter()
            .map(|it| &source[it.bytes])
            .collect()
    }

    #[test]
    fn every_kind_of_decision_is_found_once() {
        let source = "fn f() { // größer
            if let Some(x) = y && (x < 3 || !ready) {}
            match x { 1 if armed => {} _ => {} }
            list.filter(|it| { let z = 1; it.is_voter(z) }).map(|it| it.id);
            paused.then(|| a == b);
        }";
        let expected = ["x < 3", "!ready", "armed", "it.is_voter(z)", "paused", "a == b"];
        assert_eq!(guards_of(source), expected);
    }

    #[test]
    fn tests_constants_and_loop_conditions_are_left_out() {
        let source = "const A: bool = 1 < 2; const fn f() -> bool { a < b }
            fn g() { while a < b { if c {} } }
            #[cfg(test)] fn h() { if e {} }
            #[cfg(test)] impl T { fn i() { if e {} } }
            #[cfg(test)] mod tests { fn t() { if d {} } }";
        assert_eq!(guards_of(source), ["c"]);
    }
}
