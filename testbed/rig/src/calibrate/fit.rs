//! Newton's method, for a function that is costly, noisy and nearly linear.

type Vector3 = [f64; 3];

const ITERATIONS: usize = 3;

fn determinant([a, b, c]: [Vector3; 3]) -> f64 {
    (0..3).map(|i| a[i] * (b[(i + 1) % 3] * c[(i + 2) % 3] - b[(i + 2) % 3] * c[(i + 1) % 3])).sum()
}

/// Searches for the arguments at which `of` gives `aim`, and returns the best that it tried.
///
/// The slopes are taken once, over `strides` from `start`. Each argument stays between 0 and ten strides, or its start.
pub(super) fn fit<E>(
    (start, strides): (Vector3, Vector3),
    aim: Vector3,
    mut of: impl FnMut(Vector3) -> Result<Vector3, E>,
) -> Result<Vector3, E> {
    let error = |value: Vector3| (0..3).map(|i| (value[i] / aim[i] - 1.0).powi(2)).sum::<f64>();
    let (mut at, mut value, mut slopes) = (start, of(start)?, [[0.0; 3]; 3]);
    for (index, slope) in slopes.iter_mut().enumerate() {
        let mut further = start;
        further[index] += strides[index];
        let there = of(further)?;
        *slope = std::array::from_fn(|i| (there[i] - value[i]) / strides[index]);
    }
    let mut best = (error(value), start);
    for _ in 0..ITERATIONS {
        for index in 0..3 {
            // Solve `slopes × step = aim - value` for this argument by Cramer's rule.
            let mut columns = slopes;
            columns[index] = std::array::from_fn(|i| aim[i] - value[i]);
            let step = determinant(columns) / determinant(slopes);
            // `step` is not finite if the matrix `slopes` is singular. Leave the argument unchanged in that case.
            if step.is_finite() {
                at[index] = (at[index] + step).clamp(0.0, start[index].max(10.0 * strides[index]));
            }
        }
        value = of(at)?;
        if error(value) < best.0 {
            best = (error(value), at);
        }
    }
    Ok(best.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fitted(aim: Vector3, of: fn(Vector3) -> Vector3) -> Vector3 {
        fit(([1.0; 3], [1.0; 3]), aim, |at| Ok::<_, ()>(of(at))).expect("the test function cannot fail")
    }

    fn nearly_linear([x, y, z]: Vector3) -> Vector3 {
        [9.0 + 4.0 * x + y + 0.05 * x * x, 20.0 + x + 5.0 * y, 7.0 + 2.0 * x + 3.0 * z]
    }

    #[test]
    fn fit_converges_when_each_output_depends_on_several_parameters() {
        let found = fitted(nearly_linear([3.0, 0.5, 6.0]), nearly_linear);
        assert!(found.iter().zip([3.0, 0.5, 6.0]).all(|(found, it)| (found - it).abs() < 0.01), "{found:?}");
    }

    #[test]
    fn fit_keeps_parameters_within_bounds_when_the_target_is_unreachable() {
        assert_eq!(
            fitted(nearly_linear([-1.0, 2.0, 99.0]), nearly_linear).map(|it| it == 0.0 || it == 10.0),
            [true, false, true]
        );
        assert_eq!(
            fitted([5.0; 3], |_| [2.0; 3]),
            [1.0; 3],
            "fitting a constant function should return the initial guess"
        );
    }
}
