//! Asks the operator for the grants that were not given as flags.

use anyhow::ensure;
use keyhost_oci::GrantPlan;
use keyhost_secrets::message::message;

use crate::error::UsageError;
use crate::files;
use crate::stderr::{ask, confirm, is_interactive};

/// Prompts for each unconfirmed grant in the plan. Fails if one is declined, or if there is no
/// terminal to prompt on.
pub(super) fn grants(name: &str, plan: &mut GrantPlan) -> anyhow::Result<()> {
    let unconfirmed = plan.unconfirmed();
    let mut missing: Vec<_> = unconfirmed.iter().map(ToString::to_string).collect();
    missing.extend(plan.needs_host().then(|| "network=HOST".to_owned()));
    if !missing.is_empty() && !is_interactive() {
        return Err(UsageError::new(message!(
            "the grants for \"{name}\" need confirmation",
            help = "run in a terminal, or pass --grant {}",
            missing.join(" --grant ")
        ))
        .into());
    }
    for grant in unconfirmed {
        ensure!(
            confirm(&format!("Grant {grant} to \"{name}\"?"))?,
            "the grant {grant} was declined, so nothing was added"
        );
        plan.confirm(&grant)?;
    }
    if plan.needs_host() {
        let reply = ask(&format!(
            "Hosts that \"{name}\" may contact, separated by spaces: "
        ))?;
        for host in reply.split_whitespace() {
            plan.confirm(&format!("network={host}").parse()?)?;
        }
        ensure!(
            !plan.needs_host(),
            "no host was granted, so nothing was added"
        );
    }
    let granted: Vec<_> = plan.all().map(ToString::to_string).collect();
    match granted.is_empty() {
        true => Ok(()),
        false => files::print(format!("Granted: {}\n", granted.join(", "))),
    }
}
