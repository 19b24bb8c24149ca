//! Evaluates a parsed CEL expression, with a limit on its cost.
//!
//! The CEL library has no cost limit, and mishandles fields of optional values. This module rewrites the syntax tree into
//! operations that the library evaluates correctly.

use std::{
    mem,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use kube_cel::cel::{
    Context, ExecutionError, IdedExpr, Value as CelValue,
    common::ast::{CallExpr, EntryExpr, Expr, LiteralValue, operators},
    context::VariableResolver,
};

/// Kubernetes' limit on the cost of one evaluation. Only loop iterations are counted here, each of which costs at least 1.
const MAX_EXPRESSION_COST: u32 = 1_000_000;
/// The variable that each iteration reads. An expression cannot name it.
const ITERATION_VARIABLE: &str = "@iteration";

#[derive(Debug)]
pub(super) struct CelProgram {
    pub(super) parsed: IdedExpr,
    rewritten: IdedExpr,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum CelCompileError {
    #[error("compilation failed: {0}")]
    Invalid(String),
    #[error("not modelled: {0}")]
    NotModelled(String),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum CelEvaluationError {
    #[error("operation cancelled: actual cost limit exceeded")]
    TooCostly,
    #[error("{}", api_server_error_message(.0))]
    Failed(ExecutionError),
}

impl CelProgram {
    pub(super) fn new(parsed: IdedExpr) -> Result<Self, CelCompileError> {
        let mut rewritten = parsed.clone();
        rewrite(&mut rewritten)?;
        Ok(Self { parsed, rewritten })
    }

    /// Evaluates the expression, and adds its cost to `total_cost`.
    pub(super) fn evaluate(
        &self,
        variables: &Context<'_>,
        total_cost: &mut u32,
    ) -> Result<CelValue, CelEvaluationError> {
        let iterations = IterationCounter::default();
        let mut context = variables.new_inner_scope();
        context.set_variable_resolver(&iterations);
        let result = context.resolve(&self.rewritten);
        let cost = iterations.0.load(Relaxed);
        *total_cost = total_cost.saturating_add(cost);
        if cost > MAX_EXPRESSION_COST {
            return Err(CelEvaluationError::TooCostly);
        }
        result.map_err(CelEvaluationError::Failed)
    }
}

#[derive(Default)]
struct IterationCounter(AtomicU32);

impl VariableResolver for IterationCounter {
    fn resolve(&self, variable: &str) -> Option<CelValue> {
        (variable == ITERATION_VARIABLE)
            .then(|| CelValue::Bool(self.0.fetch_add(1, Relaxed) < MAX_EXPRESSION_COST))
    }
}

fn rewrite(node: &mut IdedExpr) -> Result<(), CelCompileError> {
    subexpressions(&mut node.expr).into_iter().try_for_each(rewrite)?;
    match &mut node.expr {
        Expr::Comprehension(it) => {
            let is_affordable =
                IdedExpr { id: 0, expr: Expr::Ident(ITERATION_VARIABLE.to_owned()) };
            let both = vec![is_affordable, mem::take(&mut it.loop_cond)];
            it.loop_cond = call(operators::LOGICAL_AND, None, both);
        }
        Expr::Call(it) if it.func_name == operators::OPT_SELECT => {
            operators::OPT_INDEX.clone_into(&mut it.func_name);
        }
        Expr::Select(it) if !it.test || is_optional(&it.operand) => {
            let field = Expr::Literal(LiteralValue::String(it.field.as_str().into()));
            let operands = vec![mem::take(&mut *it.operand), IdedExpr { id: 0, expr: field }];
            let selected = call(operators::INDEX, None, operands);
            *node = if it.test { call("hasValue", Some(selected), Vec::new()) } else { selected };
        }
        Expr::Struct(it) => {
            let why = format!("undeclared reference to '{}'", it.type_name);
            return Err(CelCompileError::Invalid(why));
        }
        _ => {}
    }
    Ok(())
}

fn subexpressions(expr: &mut Expr) -> Vec<&mut IdedExpr> {
    match expr {
        Expr::Call(it) => it.target.as_deref_mut().into_iter().chain(&mut it.args).collect(),
        Expr::Comprehension(it) => vec![
            &mut it.iter_range,
            &mut it.accu_init,
            &mut it.loop_cond,
            &mut it.loop_step,
            &mut it.result,
        ],
        Expr::List(it) => it.elements.iter_mut().collect(),
        Expr::Map(it) => (it.entries.iter_mut())
            .flat_map(|entry| match &mut entry.expr {
                EntryExpr::MapEntry(entry) => vec![&mut entry.key, &mut entry.value],
                EntryExpr::StructField(field) => vec![&mut field.value],
            })
            .collect(),
        Expr::Select(it) => vec![&mut it.operand],
        Expr::Ident(_) | Expr::Literal(_) | Expr::Struct(_) | Expr::Unspecified => Vec::new(),
    }
}

/// Whether the rewritten `node` is a chain of selections with an optional one, such as `self.?a.b`.
fn is_optional(node: &IdedExpr) -> bool {
    let Expr::Call(it) = &node.expr else { return false };
    it.func_name == operators::OPT_INDEX
        || (it.func_name == operators::INDEX && it.args.first().is_some_and(is_optional))
}

fn call(function: &str, target: Option<IdedExpr>, args: Vec<IdedExpr>) -> IdedExpr {
    let call = CallExpr { func_name: function.to_owned(), target: target.map(Box::new), args };
    IdedExpr { id: 0, expr: Expr::Call(call) }
}

/// Translates common evaluation errors to the messages of the API server's CEL evaluator.
fn api_server_error_message(error: &ExecutionError) -> String {
    use ExecutionError::{DivisionByZero, IndexOutOfBounds, NoSuchKey, Overflow, RemainderByZero};
    match error {
        NoSuchKey(key) => format!("no such key: {key}"),
        IndexOutOfBounds(CelValue::Int(index)) => format!("index out of bounds: {index}"),
        DivisionByZero(_) => "division by zero".to_owned(),
        RemainderByZero(_) => "modulus by zero".to_owned(),
        Overflow(..) => "integer overflow".to_owned(),
        other => other.to_string(),
    }
}
