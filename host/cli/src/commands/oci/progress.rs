//! Download progress on standard error.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Returns a callback that draws a bar on a terminal. Dropping the callback clears the bar.
pub(super) fn bar(name: &str) -> impl Fn(u64, u64) + use<> {
    let style =
        ProgressStyle::with_template("Downloading {msg} [{wide_bar}] {bytes}/{total_bytes}");
    let bar = ProgressBar::new(0)
        .with_style(style.expect("the template is valid").progress_chars("=> "))
        .with_message(name.to_owned())
        .with_finish(ProgressFinish::AndClear);
    move |received, total| {
        bar.update(|state| {
            state.set_len(total);
            state.set_pos(received);
        });
    }
}
