//! What the whole process does: it keeps secrets off disks, and loses no output.

use std::cell::Cell;
use std::io::{self, Write};
use std::os::fd::BorrowedFd;
use std::panic;
use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(target_os = "linux")]
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use rustix::process::{Resource, Rlimit, setrlimit};

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs work whose panics are caught and told otherwise: nothing is printed of
/// them.
pub fn quietly<T>(work: impl FnOnce() -> T) -> T {
    struct Loud(bool);

    impl Drop for Loud {
        fn drop(&mut self) {
            QUIET.set(self.0);
        }
    }

    let _loud = Loud(QUIET.replace(true));
    work()
}

/// No core files, and no other process of the user may read this one's memory.
/// To be called first. A kernel that refuses is no reason to stop.
pub fn harden() {
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    // The text of a panic can hold anything, also a secret.
    panic::set_hook(Box::new(|panic| {
        if !QUIET.get() {
            let place = panic.location().map(ToString::to_string);
            let place = place.unwrap_or_default();
            let _ = writeln!(
                io::stderr(),
                "error: keyhost panicked at {place}. This is a bug: please report it"
            );
        }
    }));
    // Nothing is lost where one of the two is not possible: the other holds.
    let _ = setrlimit(Resource::Core, none);
    #[cfg(target_os = "linux")]
    let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
}

/// Whether standard output was closed when the program started.
static CLOSED: AtomicBool = AtomicBool::new(false);

/// Makes [`is_output_closed`](crate::process::is_output_closed) work. Invoke it once, at the top
/// level of a program.
///
/// The check has to run before `main`, because Rust's runtime replaces closed standard streams
/// with `/dev/null`.
#[macro_export]
macro_rules! detect_closed_output {
    () => {
        #[used]
        #[allow(unsafe_code)]
        // SAFETY: the loader calls the functions of this section, which have this type.
        #[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
        #[cfg_attr(not(target_os = "macos"), unsafe(link_section = ".init_array"))]
        static DETECT_CLOSED_OUTPUT: extern "C" fn() = $crate::process::record_closed_output;
    };
}

#[doc(hidden)]
#[allow(unsafe_code)]
pub extern "C" fn record_closed_output() {
    // SAFETY: the number is not used beyond this call, which a closed one fails.
    let stdout = unsafe { BorrowedFd::borrow_raw(1) };
    let closed = rustix::io::fcntl_getfd(stdout).is_err();
    CLOSED.store(closed, Ordering::Relaxed);
}

/// Whether standard output was closed when the program started: what is written to it is
/// lost. The program has to invoke [`detect_closed_output!`](crate::detect_closed_output).
pub fn is_output_closed() -> bool {
    CLOSED.load(Ordering::Relaxed)
}
