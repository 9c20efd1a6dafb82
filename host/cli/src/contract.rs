//! The contract's own text, for those that build against it.

mod kind;
#[cfg(test)]
mod sdk;

use include_dir::{Dir, include_dir};
use wit_parser::{CloneMaps, PackageId, Resolve, SourceMap, WorldId};

use crate::embedded;

pub(crate) use kind::Kind;

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/wit");

/// The world of imports that an operator has to allow.
const GRANTED: &str = "granted";

/// Every file of the contract: its path below `wit/`, and its text.
pub(crate) fn files() -> Vec<(String, &'static str)> {
    embedded::files(&FILES)
}

/// The contract, parsed, and a kind's world in it, with the imports that an operator
/// can allow. It is our own text, so an error is one of ours.
pub(crate) fn world(kind: Kind) -> anyhow::Result<(Resolve, WorldId)> {
    let (mut resolve, package) = parse()?;
    let select = |name| resolve.select_world(&[package], Some(name));
    let (world, granted) = (select(&kind.world())?, select(GRANTED)?);
    if kind.has_handles() {
        resolve.merge_worlds(granted, world, &mut CloneMaps::default())?;
    }
    Ok((resolve, world))
}

fn parse() -> anyhow::Result<(Resolve, PackageId)> {
    let mut resolve = Resolve::default();
    let mut push = |is_foreign| {
        let mut sources = SourceMap::new();
        for (path, text) in files() {
            if path.starts_with("deps/") == is_foreign {
                sources.push_str(path.as_ref(), text);
            }
        }
        let group = sources.parse().map_err(|(_, error)| error)?;
        anyhow::Ok(resolve.push_group(group)?)
    };
    push(true)?;
    let package = push(false)?;
    Ok((resolve, package))
}

#[cfg(test)]
mod tests;
