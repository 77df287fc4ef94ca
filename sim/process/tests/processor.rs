//! The things that each processor does in its own way.

use seedbed_process::Exit;

use crate::lab::Lab;

#[test]
fn probe_has_its_pinned_digest() {
    if Lab::new(1).is_some() {
        assert!(seedbed_process::has_pinned_digest());
    }
}

#[test]
fn vdso_reads_the_simulated_clocks() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "
import ctypes, time
start = time.monotonic()
time.sleep(3)
pair = (ctypes.c_long * 2)()
before = time.time()
ctypes.CDLL(None).gettimeofday(pair, None)
print(0 <= time.time() - before < 0.001, abs(pair[0] + pair[1] / 1e6 - before) < 0.001, int(time.monotonic() - start))";
    let run = lab.run(script);
    assert_eq!((run.lines, run.exit), (vec!["True True 3".to_owned()], Some(Exit::Status(0))));
}
