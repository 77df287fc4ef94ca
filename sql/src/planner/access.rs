//! The choice of an index for a scan.

use std::ops::Bound;

use transaction::Order;

use crate::binder::tree::{Expr, Node, Operator, Register, Scan};
use crate::store::keys::Direction;
use crate::store::{IndexState, KeyRange};
use crate::value::{Comparison, Function};

/// A way to read a table. Its range borrows from the conditions.
pub(super) struct Access<'a> {
    index: usize,
    pub(super) range: KeyRange<&'a Expr>,
    /// Whether the range has one row at most.
    pub(super) is_point: bool,
}

impl Access<'_> {
    /// More is better. The first index wins a tie, because it holds the rows.
    fn rank(&self) -> impl Ord + use<> {
        let bounds = self.range.bounds.iter().filter(|bound| !matches!(bound, Bound::Unbounded)).count();
        (
            self.is_point,
            self.range.prefix.len(),
            self.range.choices.is_some(),
            bounds,
            std::cmp::Reverse(self.index),
        )
    }

    pub(super) fn apply_to(self, scan: &mut Scan) {
        (scan.index, scan.range) = (self.index, self.range.map(|expr| (*expr).clone()));
    }
}

/// What one condition says about a column.
enum Restriction<'a> {
    Compare(Comparison, &'a Expr),
    OneOf(&'a [Expr]),
}

fn restriction<'a>(condition: &'a Expr, scan: &Scan) -> Option<(Register, Restriction<'a>)> {
    let Expr::Call(function, arguments, _) = condition else { return None };
    // The value must be known before the scan begins.
    let is_known = |expr: &Expr| {
        !expr.has_subquery() && expr.free_registers().iter().all(|it| !scan.columns.contains(it))
    };
    match (function, &arguments[..]) {
        (Function::Compare(test), [Expr::Register(column), value])
            if scan.columns.contains(column) && is_known(value) =>
        {
            Some((*column, Restriction::Compare(*test, value)))
        }
        (Function::Compare(test), [value, Expr::Register(column)]) if is_known(value) => {
            Some((*column, Restriction::Compare(test.mirrored(), value)))
        }
        (Function::In, [Expr::Register(column), values @ ..]) if values.iter().all(is_known) => {
            Some((*column, Restriction::OneOf(values)))
        }
        _ => None,
    }
}

pub(super) fn choose<'a>(scan: &Scan, conditions: impl Iterator<Item = &'a Expr>) -> Access<'a> {
    let restrictions = Vec::from_iter(conditions.filter_map(|condition| restriction(condition, scan)));
    let complete =
        scan.table.indexes.iter().enumerate().filter(|(_, index)| index.state == IndexState::Public);
    let accesses = complete.map(|(position, index)| {
        let range = range_of(index.columns.iter().map(|column| scan.columns[*column]), &restrictions);
        Access {
            index: position,
            is_point: index.is_unique() && range.prefix.len() == index.columns.len(),
            range,
        }
    });
    accesses.max_by_key(Access::rank).expect("a table has an index for its rows")
}

/// Equalities on the first columns, and then a list or bounds on one more.
fn range_of<'a>(
    columns: impl Iterator<Item = Register>,
    restrictions: &[(Register, Restriction<'a>)],
) -> KeyRange<&'a Expr> {
    let mut range = KeyRange::all();
    for column in columns {
        let mut equal = None;
        let KeyRange { mut choices, bounds: [mut low, mut high], .. } = KeyRange::all();
        for (_, restriction) in restrictions.iter().filter(|(restricted, _)| *restricted == column) {
            match *restriction {
                Restriction::Compare(Comparison::Equal, value) => equal = Some(value),
                Restriction::Compare(Comparison::Greater, value) => low = Bound::Excluded(value),
                Restriction::Compare(Comparison::GreaterOrEqual, value) => low = Bound::Included(value),
                Restriction::Compare(Comparison::Less, value) => high = Bound::Excluded(value),
                Restriction::Compare(Comparison::LessOrEqual, value) => high = Bound::Included(value),
                Restriction::Compare(Comparison::NotEqual, _) => {}
                Restriction::OneOf(values) => choices = Some(values.iter().collect()),
            }
        }
        match equal {
            Some(value) => range.prefix.push(value),
            None if choices.is_some() => return KeyRange { choices, ..range },
            None => return KeyRange { bounds: [low, high], ..range },
        }
    }
    range
}

/// Makes the scan below a node produce its rows in this order, if its index has that order. Returns whether it does.
pub(super) fn provide_order(node: &mut Node, keys: &[(Register, Direction)]) -> bool {
    match &mut node.operator {
        Operator::Filter(_) => provide_order(&mut node.inputs[0], keys),
        Operator::Project(outputs) => {
            let source = |&(key, direction): &(Register, Direction)| match outputs
                .iter()
                .find(|(output, _)| *output == key)
            {
                Some((_, Expr::Register(source))) => Some((*source, direction)),
                _ => None,
            };
            keys.iter()
                .map(source)
                .collect::<Option<Vec<_>>>()
                .is_some_and(|keys| provide_order(&mut node.inputs[0], &keys))
        }
        Operator::Scan(scan) => {
            let columns =
                Vec::from_iter(scan.table.indexes[scan.index].columns.iter().map(|at| scan.columns[*at]));
            let (fixed, varying) = columns.split_at(scan.range.prefix.len());
            let (wanted, is_descending) =
                (keys.iter().filter(|(key, _)| !fixed.contains(key)), keys[0].1.is_descending);
            // An index has `NULL` last, so reading it backwards gives `NULL` first.
            let offered = varying
                .iter()
                .map(|column| (*column, Direction { is_descending, has_nulls_first: is_descending }));
            let has_order = offered.take(wanted.clone().count()).eq(wanted.copied());
            if has_order {
                scan.order = if is_descending { Order::Descending } else { Order::Ascending };
            }
            has_order
        }
        _ => false,
    }
}
