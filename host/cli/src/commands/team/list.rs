//! `keyhost team list`.

use keyhost::team::{KeySummary, Summary, TeamKey};

use crate::advice::{self, Advice};
use crate::cli::{Format, Global};
use crate::files;

pub(super) fn run(global: &Global, key: &TeamKey<'_>, format: Format) -> anyhow::Result<()> {
    let summary = key.summary()?;
    match format {
        Format::Json => files::print_json(&summary),
        Format::Text => {
            let advice = advice::current().covering(&global.config_path(), Some(key));
            files::print(text(&summary, &advice))
        }
    }
}

fn text(summary: &Summary, advice: &Advice) -> String {
    let keys = || summary.members.iter().chain(&summary.recovery);
    let width = keys()
        .map(|key| key.name.chars().count())
        .max()
        .unwrap_or(0);
    let mut text = format!("{}\n", summary.file);
    for (label, keys) in [
        ("member", &summary.members),
        ("recovery", &summary.recovery),
    ] {
        for key in keys {
            text += &format!("  {label:10}  {:width$}  {}\n", key.name, details(key));
        }
    }
    let (retired, used): (Vec<_>, Vec<_>) =
        (summary.generations.iter()).partition(|it| it.status == "retired");
    for generation in used.iter().rev() {
        text += &format!("  generation  {}, {}", generation.number, generation.status);
        if !generation.removed.is_empty() {
            text += &format!("; removed {}", generation.removed.join(", "));
        }
        text.push('\n');
    }
    match retired.len() {
        0 => {}
        1 => text += "  retired     1 generation\n",
        count => text += &format!("  retired     {count} generations\n"),
    }
    if used.len() > 1 {
        text += &advice.complete(
            "\nEarlier generations are still accepted. Run `keyhost rekey`, then `keyhost team retire`.\n"
        );
    }
    if !summary.verified {
        text += &advice.complete(
            "\nThe file was not unlocked. To authenticate it, run `keyhost team verify`.\n",
        );
    }
    text
}

fn details(key: &KeySummary) -> String {
    match (&key.key, &key.fingerprint) {
        (Some(text), Some(fingerprint)) => {
            match text.split_once(' ') {
                Some((kind, _)) => format!("{kind} {fingerprint}"),
                // Abbreviate the key, because the recipients of age plugins can be very long.
                None if text.len() > 80 => format!("{text:.20}... {fingerprint}"),
                None => text.clone(),
            }
        }
        _ => {
            let own = format!("{} ", key.name);
            let services = key.services.iter();
            let services = services.map(|it| it.strip_prefix(&own).unwrap_or(it));
            services.collect::<Vec<_>>().join(", ")
        }
    }
}
