//! The conditions that the regions apply themselves, so that the other rows never cross the network.

use crate::binder::tree::{Expr, Scan};
use crate::store::ColumnTest;
use crate::value::{Function, Value};

/// These limits keep the requests small.
const TESTS_MAX: usize = 16;
const CONSTANT_BYTES_MAX: usize = 1024;

/// Moves comparisons of a column with a constant from the conditions into the scan.
pub(super) fn take_tests(scan: &mut Scan, conditions: &mut Vec<Expr>) {
    // Only the first index holds rows. A lookup of single keys has little to save.
    let is_lookup =
        scan.range.choices.is_some() || scan.range.prefix.len() == scan.table.indexes[0].columns.len();
    if scan.index != 0 || is_lookup {
        return;
    }
    conditions.retain(|condition| {
        let test = column_test(condition, scan).filter(|_| scan.tests.len() < TESTS_MAX);
        test.map(|test| scan.tests.push(test)).is_none()
    });
}

fn column_test(condition: &Expr, scan: &Scan) -> Option<ColumnTest> {
    let Expr::Call(Function::Compare(comparison), sides, _) = condition else { return None };
    let (register, comparison, constant) = match &sides[..] {
        [Expr::Register(register), Expr::Constant(constant)] => (register, *comparison, constant),
        [Expr::Constant(constant), Expr::Register(register)] => (register, comparison.mirrored(), constant),
        _ => return None,
    };
    // A region would compare the digits as text.
    if let Value::Numeric(_) = constant {
        return None;
    }
    let column = scan.columns.iter().position(|column| column == register)?;
    (constant.footprint() <= CONSTANT_BYTES_MAX).then(|| ColumnTest {
        column,
        comparison,
        constant: constant.clone(),
    })
}
