//! The time that a hypervisor keeps from this machine's cores.

/// The counters of all cores, from `user` to `steal` (proc_stat(5)). They are zero where there is no `/proc/stat`.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct CpuTicks([u64; 8]);

impl CpuTicks {
    /// Reads the counters.
    pub fn now() -> Self {
        Self::of(&std::fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn of(stat: &str) -> Self {
        let mut numbers = stat.split_whitespace().skip(1).map_while(|word| word.parse().ok());
        Self(std::array::from_fn(|_| numbers.next().unwrap_or(0)))
    }

    /// The share of the time since `earlier` that was stolen.
    pub fn stolen_since(self, earlier: Self) -> f64 {
        let passed: [u64; 8] = std::array::from_fn(|index| self.0[index].saturating_sub(earlier.0[index]));
        passed[7] as f64 / passed.iter().sum::<u64>().max(1) as f64
    }
}

#[test]
fn cpu_steal_fraction_is_parsed_from_proc_stat() {
    let since = |now, earlier| CpuTicks::of(now).stolen_since(CpuTicks::of(earlier));
    assert_eq!(since("cpu  30 1 20 36 1 1 1 26 99 99\ncpu0 7", "cpu  2 2 2 2 2 2 2 6 0 0\ncpu0 1"), 0.2);
    assert_eq!(since("", ""), 0.0);
}
