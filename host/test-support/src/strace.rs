//! Faults that strace injects into the system calls that modify a file.

/// The system calls to interrupt, each with the error that a full or failing disk returns. If the
/// error is `None`, the test only kills the process before that call.
pub const CALLS: [(&str, Option<&str>); 15] = [
    ("write", Some("ENOSPC")),
    ("writev", Some("ENOSPC")),
    ("pwrite64", Some("ENOSPC")),
    ("copy_file_range", Some("ENOSPC")),
    ("fallocate", Some("ENOSPC")),
    ("ftruncate", Some("ENOSPC")),
    ("mkdir", Some("ENOSPC")),
    ("fsync", Some("EIO")),
    ("fdatasync", Some("EIO")),
    ("renameat", Some("ENOSPC")),
    ("renameat2", Some("ENOSPC")),
    ("linkat", Some("ENOSPC")),
    ("fchmod", None),
    ("unlink", None),
    ("unlinkat", None),
];

/// Whether strace's log shows an injected error or kill.
pub fn has_injected(log: &str) -> bool {
    // strace logs the result of a killed call as `?`.
    log.contains("(INJECTED)") || log.contains("= ?")
}

/// Whether strace started the program before it was ready to trace it, as it occasionally does.
pub fn needs_retry(stderr: &str) -> bool {
    stderr.starts_with("strace: exec: ")
}
