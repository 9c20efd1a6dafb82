//! Whether this process may prompt on its terminal.

use std::sync::atomic::{AtomicBool, Ordering};

/// The cause and help for a failure that a prompt on the terminal might have prevented.
pub const UNAVAILABLE: &str = "`keyhost exec` cannot prompt on the terminal, because it is in the background\n\
     help: if a prompt is needed, exit the shell and start `keyhost exec` again in the module's directory, where it prompts first";

static IS_RELEASED: AtomicBool = AtomicBool::new(false);

/// Records that the terminal belongs to another process group from now on.
pub fn mark_released() {
    IS_RELEASED.store(true, Ordering::SeqCst);
}

/// Whether prompts on the terminal must fail with [`UNAVAILABLE`].
pub fn is_released() -> bool {
    IS_RELEASED.load(Ordering::SeqCst)
}
