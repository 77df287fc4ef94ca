//! The result of judging a part without a search.

/// Whether the operations have an order. `W` is the reason if not.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum OrderResult<W = ()> {
    /// A valid order.
    Ordered(Vec<u32>),
    /// The answered operation at index `failing` cannot be ordered with all that returned before it. `placed` is an
    /// order of those, or empty.
    Refuted { failing: usize, placed: Vec<u32>, why: W },
}

/// Bisects for the first operation that cannot be ordered, given that `why` refutes the first `count`. For a prefix
/// length, `judge` returns an order (empty if unknown), a refutation, or `None` if it cannot decide.
pub(crate) fn first_unorderable<W>(
    count: usize,
    why: W,
    mut judge: impl FnMut(usize) -> Option<Result<Vec<u32>, W>>,
) -> Option<OrderResult<W>> {
    // Binary search is valid here: if a prefix of the history has no valid order, no longer prefix has one.
    let (mut low, mut high) = ((0, Vec::new()), (count, why));
    while high.0 - low.0 > 1 {
        let middle = low.0.midpoint(high.0);
        match judge(middle)? {
            Ok(placed) => low = (middle, placed),
            Err(why) => high = (middle, why),
        }
    }
    Some(OrderResult::Refuted { failing: low.0, placed: low.1, why: high.1 })
}
