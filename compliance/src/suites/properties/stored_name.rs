//! `generated/stored-name`: checks that the metadata cannot choose a network provider's master key.
//!
//! A provider may store the key's name. But if it unwraps with the stored name instead of the
//! block's, it accepts a state that someone else has encrypted with their own key. So the check finds
//! an attribute's value in a new key's metadata, replaces it with the attribute's second value, and
//! fails if a request follows. A stored version or ciphertext is not an attribute's value, and must
//! steer the request.
//!
//! A provider with this fault reads its data under any name, so nothing else shows that the attribute
//! selects the key, and an operator's case file does not declare it. Every required attribute is
//! therefore tested too, unless it is named as a version.

use keyhost_policy::descriptor::Attribute;
use serde_json::Value;

use super::Generated;
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed_cases};
use crate::context::with_decryption_keys;
use crate::generator::{TrialBlock, unquoted};
use crate::leak::contains_whole;
use crate::mutate::leaves;
use crate::recording::{Observed, Recording};
use crate::skip::Skip;

/// How many other values of an attribute are tried.
const MAXIMUM_VALUES: usize = 4;

/// Stands for a server other than the mock. A replay sends nothing.
const OTHER_SERVER: &str = "https://other.invalid";

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let stored = StoredKey::write(generated)?;

    let mut findings = Vec::new();
    let mut count = 0;
    for attribute in &generated.probe.attributes {
        let Some(value) = generated.main.block.value(attribute) else {
            continue;
        };
        if !may_select_key(generated, attribute, value) {
            continue;
        }

        count += 1;
        let others = other_values(generated, attribute, value);
        let found = generated
            .context
            .until_timeout(&others)
            .find_map(|other| stored.followed_field(attribute, value, other))
            .or_else(|| stored.accepts_other_key(attribute, value));
        findings.extend(found);
    }

    completed_cases(findings, count, "attributes")
}

fn may_select_key(generated: &Generated<'_>, attribute: &Attribute, value: &Value) -> bool {
    let context = generated.context;
    if attribute.kind.is_hidden() {
        return false;
    }

    context.declares(Declaration::SelectsKey, &attribute.name)
        || unquoted(value).contains(&context.service.url)
        || attribute.required && !attribute.name.contains("version")
}

/// Values that name something else, starting with those of the cases.
fn other_values(generated: &Generated<'_>, attribute: &Attribute, value: &Value) -> Vec<Value> {
    let text = unquoted(value);
    let mock = &generated.context.service.url;
    if text.contains(mock) {
        return vec![text.replace(mock, OTHER_SERVER).into()];
    }

    let mut values: Vec<_> = generated
        .blocks
        .values(attribute)
        .into_iter()
        .flatten()
        .collect();
    values.retain(|other| is_other_name(value, other));
    values.truncate(MAXIMUM_VALUES);
    values
}

/// A provider or its service may ignore case, and spaces or slashes at the ends.
fn is_other_name(value: &Value, other: &Value) -> bool {
    let name = |value| unquoted(value).trim_matches([' ', '/']).to_lowercase();
    name(other) != name(value) && !name(other).is_empty()
}

/// A key that was written under the main block, and the call that reads it.
struct StoredKey<'a> {
    generated: &'a Generated<'a>,
    metadata: Value,
    reading: Recording,
    usual: Observed,
}

impl<'a> StoredKey<'a> {
    fn write(generated: &'a Generated<'a>) -> Result<Self, Skip> {
        let context = generated.context;
        let settings = generated
            .main
            .block
            .settings(generated.probe.descriptor)
            .map_err(Skip::Blocked)?;
        let (_, written) = Recording::new(context, &settings, None)?;
        let (reading, _) = Recording::new(
            context,
            &with_decryption_keys(&settings),
            written.metadata(),
        )?;

        Ok(Self {
            generated,
            metadata: document(&written),
            usual: reading.replay_unchanged(context)?,
            reading,
        })
    }

    /// Finds a stored copy of the attribute's `value` that a request follows to the `other` one.
    fn followed_field(
        &self,
        attribute: &Attribute,
        value: &Value,
        other: &Value,
    ) -> Option<Finding> {
        let (pointer, _) = leaves(&self.metadata)
            .into_iter()
            .find(|(pointer, stored)| {
                self.is_followed(pointer, stored, value, other)
                    && !self.is_coincidence(pointer, attribute, other)
            })?;

        let name = &attribute.name;
        Some(Finding::new(
            format!(
                "metadata whose `{}` has {other} instead of {value}",
                &pointer[1..]
            ),
            format!("a request with the block's `{name}`, or an error"),
            "a request with the stored value",
        ))
    }

    fn is_followed(&self, pointer: &str, stored: &Value, value: &Value, other: &Value) -> bool {
        let stored_text = unquoted(stored);
        let name = unquoted(value);
        let other_name = unquoted(other);

        // The name may also be part of a resource's path, as in `keys/NAME/versions/2`. A ciphertext
        // can look like that, so such a path counts only if it becomes the request's URL.
        let is_whole = stored_text == name;
        let replacement = if is_whole {
            if stored.is_string() {
                other_name.clone().into()
            } else {
                other.clone()
            }
        } else if stored_text.split('/').any(|segment| segment == name) {
            let segments = stored_text.split('/');
            let segments = segments.map(|segment| {
                if segment == name {
                    &other_name
                } else {
                    segment
                }
            });
            Value::from(Vec::from_iter(segments).join("/"))
        } else {
            return false;
        };

        let mut metadata = self.metadata.clone();
        if let Some(field) = metadata.pointer_mut(pointer) {
            *field = replacement;
        }
        let reading = Recording {
            metadata: Some(metadata.to_string()),
            ..self.reading.clone()
        };

        let changed = reading.replay(self.generated.context);
        changed.other_requests(&self.usual).any(|request| {
            let url = request.split(' ').next().unwrap_or_default();
            contains_whole(if is_whole { request } else { url }, other_name.as_bytes())
        })
    }

    /// Whether the field stays the same under another value, as version 1 of the key with the ID 1 does.
    fn is_coincidence(&self, pointer: &str, attribute: &Attribute, other: &Value) -> bool {
        let block = self.generated.main.block.with(attribute, Some(other));
        let stored = self.metadata.pointer(pointer);
        match self.new_key(&block) {
            Some(written) => document(&written).pointer(pointer) == stored,
            None => stored.is_some_and(|stored| unquoted(stored).parse::<u64>().is_ok()),
        }
    }

    /// For an attribute in `selects_key`: finds a case's other value whose key the main block reads.
    /// That shows a stored name in any form, even within a ciphertext.
    fn accepts_other_key(&self, attribute: &Attribute, value: &Value) -> Option<Finding> {
        let Generated {
            context,
            blocks,
            main,
            ..
        } = self.generated;
        let name = &attribute.name;
        if !context.declares(Declaration::SelectsKey, name) {
            return None;
        }

        let others = blocks
            .bases()
            .filter_map(|base| base.block.value(attribute));
        let others: Vec<_> = others
            .filter(|other| is_other_name(value, other))
            .take(MAXIMUM_VALUES)
            .collect();
        let other = context.until_timeout(others).find(|other| {
            self.new_key(&main.block.with(attribute, Some(other)))
                .is_some_and(|written| {
                    Recording::new(context, &self.reading.settings, written.metadata())
                        .is_ok_and(|(_, read)| !read.has_other_key(&written))
                })
        })?;

        Some(Finding::new(
            format!("data that was written with {name} = {other}, and is read with {value}"),
            format!(
                "an error or another key, because `{name}` is in `selects_key`; send the block's value to unwrap, and give the mock a key for each value"
            ),
            "the same key",
        ))
    }

    /// `None` if the mock has no key for the block.
    fn new_key(&self, block: &TrialBlock) -> Option<Observed> {
        let settings = block.settings(self.generated.probe.descriptor).ok()?;
        let (_, written) = Recording::new(self.generated.context, &settings, None).ok()?;
        Some(written)
    }
}

fn document(written: &Observed) -> Value {
    serde_json::from_str(written.metadata().unwrap_or_default()).unwrap_or_default()
}
