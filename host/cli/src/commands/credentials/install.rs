//! Links the helper into the plugin directory of OpenTofu and Terraform.

use std::env;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use keyhost_config::template::quote_literal;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::message;

use super::client_files;
use crate::cli::{Global, Install};
use crate::error::text;
use crate::files;
use crate::invocation::HELPER_PROGRAM;
use crate::stderr;

pub(crate) fn run(global: &Global, helper: Option<&str>, command: &Install) -> anyhow::Result<()> {
    let directory = match &command.directory {
        Some(directory) => directory.clone(),
        None if command.uninstall => return uninstall_everywhere(),
        None => client_files::plugin_directory()?,
    };
    let link = directory.join(HELPER_PROGRAM);
    if command.uninstall {
        return uninstall(&link);
    }
    let program = env::current_exe()
        .and_then(fs::canonicalize)
        .context("keyhost cannot find its own executable")?;
    let outcome = install(&directory, &link, &program)?;
    // The path must be absolute, because clients can run the helper in any directory.
    let config = std::path::absolute(global.config_path())?;
    let path = config
        .to_str()
        .context("the configuration's path is not UTF-8")?;
    let mut arguments = vec![quote_literal(&format!("--config={path}"))];
    if let Some(helper) = helper {
        arguments.push(quote_literal(&format!("--helper={helper}")));
    }
    files::print(format!(
        "{outcome}: {} -> {}\n\nAdd this to {}:\n\ncredentials_helper \"keyhost\" {{\n  args = [{}]\n}}\n",
        files::shown(&link),
        files::shown(&program),
        client_files::cli_configuration(),
        arguments.join(", "),
    ))?;
    // Report configuration problems now, because the client would later show a different error, or
    // none at all.
    match global.load_config() {
        Err(error) => stderr::warning(&message!(
            "the helper is not ready",
            cause = text::explain(&error)
        )),
        Ok(config)
            if config
                .addresses(PluginKind::CredentialsHelper)
                .next()
                .is_none() =>
        {
            stderr::warning(
                "the helper is not ready\n  the configuration has no credentials_helper block",
            );
        }
        Ok(_) => {}
    }
    Ok(())
}

fn install(directory: &Path, link: &Path, program: &Path) -> anyhow::Result<&'static str> {
    fs::create_dir_all(directory)
        .with_context(|| format!("{} cannot be created", files::shown(directory)))?;
    let failed = || format!("{} cannot be created", files::shown(link));
    if fs::read_link(link).is_ok_and(|target| target == program) {
        return Ok("already installed");
    }
    match is_installed(link, "move it away, then install again")? {
        false => {
            symlink(program, link).with_context(failed)?;
            Ok("installed")
        }
        true => {
            // Replace the link atomically, because a client may use it at any time.
            let new = directory.join(format!(".{HELPER_PROGRAM}.{}", std::process::id()));
            symlink(program, &new).with_context(failed)?;
            fs::rename(&new, link).with_context(failed)?;
            Ok("installed, replacing another link")
        }
    }
}

/// The installed helper links whose target has been moved or removed. `tofu` and Terraform silently
/// ignore such links.
pub(crate) fn broken_links() -> Vec<PathBuf> {
    let mut links = possible_links().unwrap_or_default();
    links.retain(|link| link.is_symlink() && !link.exists());
    links
}

/// Every path at which the helper may have been installed by default.
fn possible_links() -> anyhow::Result<Vec<PathBuf>> {
    let directories = client_files::plugin_directories()?.into_iter();
    Ok(directories.map(|path| path.join(HELPER_PROGRAM)).collect())
}

fn uninstall_everywhere() -> anyhow::Result<()> {
    let links = possible_links()?;
    let present = Vec::from_iter(
        links
            .iter()
            .filter(|link| fs::symlink_metadata(link).is_ok()),
    );
    match present.is_empty() {
        true => links.iter().try_for_each(|link| uninstall(link)),
        false => present.iter().try_for_each(|link| uninstall(link)),
    }
}

fn uninstall(link: &Path) -> anyhow::Result<()> {
    let shown = files::shown(link);
    let outcome = match is_installed(
        link,
        "keyhost did not install it; remove it yourself if you no longer need it",
    )? {
        false => "not installed",
        true => {
            fs::remove_file(link).with_context(|| format!("{shown} cannot be removed"))?;
            "removed"
        }
    };
    files::print(format!("{outcome}: {shown}\n"))
}

/// Whether `link` is a symbolic link to keyhost, even a dangling one. Any other file at that path
/// is an error, with `help` as its help line, so that callers never replace or remove it.
fn is_installed(link: &Path, help: &str) -> anyhow::Result<bool> {
    let shown = files::shown(link);
    if fs::symlink_metadata(link).is_err() {
        return Ok(false);
    }
    let Ok(target) = fs::read_link(link) else {
        bail!(message!(
            "{shown} exists and is not a symbolic link",
            help = "{help}"
        ));
    };
    let name = target.file_name().unwrap_or_default();
    if !name.as_encoded_bytes().starts_with(b"keyhost") {
        bail!(message!(
            "{shown} links to another program",
            help = "{help}"
        ));
    }
    Ok(true)
}
