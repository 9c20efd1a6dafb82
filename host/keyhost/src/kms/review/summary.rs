//! Describes a block's requests for the operator who approves them.

use std::collections::BTreeSet;

use keyhost_policy::kms::Service;
use keyhost_secrets::shown_text;
use serde_json::Value;

use crate::kms::component::KmsComponent;
use crate::kms::description::fields::unquoted;
use crate::kms::description::key_field;
use crate::kms::protocol::Protocol;

const DELIMITERS: [char; 5] = ['/', ':', '?', '&', '='];

/// A label and its value.
pub(crate) struct Row {
    label: String,
    value: String,
    /// Whether [`review`] marks the parts of the value that did not come from the operator's
    /// attributes.
    is_markable: bool,
}

impl Row {
    pub(crate) fn text(&self) -> String {
        line(&self.label, &self.value)
    }
}

/// Lists a block's requests, with warnings.
pub(super) fn review(component: &KmsComponent, protocol: &Protocol) -> String {
    let mut text = if component.is_described_by_block() {
        rows(protocol).iter().map(Row::text).collect()
    } else {
        compare_with_attributes(component, protocol)
    };
    if let Some(name) = protocol.unknown_key_field() {
        text +=
            &format!("  warning: keyhost does not know `{name}`; the service must not log it\n");
    }
    text
}

/// Marks with `^` each URL segment and field value that did not come from the operator, and reports
/// ignored attributes. A default counts as the component's choice.
fn compare_with_attributes(component: &KmsComponent, protocol: &Protocol) -> String {
    let mut chosen = protocol.given.attributes.clone();
    chosen.retain(|name, value| !component.is_default(name, value));
    let mut known = BTreeSet::new();
    chosen
        .values()
        .for_each(|value| collect_words(value, &mut known));
    let mark =
        |word: &str| if known.contains(word) { " " } else { "^" }.repeat(word.chars().count());
    let mut text = String::new();
    for row in rows(protocol) {
        text += &row.text();
        let marks: Vec<_> = row.value.split(DELIMITERS).map(mark).collect();
        let marks = marks.join(" ");
        if row.is_markable && !marks.trim_end().is_empty() {
            text += &line(&" ".repeat(row.label.len()), marks.trim_end());
        }
    }
    text += "  ^ marks what the component chose; the rest comes from your attributes\n";
    for name in chosen.keys() {
        if component.reaches_request(&protocol.given.attributes, name, &[], None) == Some(false) {
            text += &format!(
                "  warning: `{name}` has no effect on these requests; check that they name your key\n"
            );
        }
    }
    text
}

/// One row for each detail that a grant approves.
pub(super) fn rows(protocol: &Protocol) -> Vec<Row> {
    let service = &protocol.service;
    let mut rows = Vec::new();
    let mut add = |label: &str, value: &str, is_markable| {
        let label = label.to_owned();
        let value = shown_text::sanitize(value);
        rows.push(Row {
            label,
            value,
            is_markable,
        });
    };
    let wrap = &service.wrap_object;
    let unwrap = &service.unwrap_object;

    add("wrap", &service.wrap_url, true);
    service
        .wrap_media_type
        .iter()
        .for_each(|name| add("  Content-Type", name, false));
    for (name, value) in service.wrap_values() {
        add(&field(wrap, &name), &unquoted(&value), true);
    }
    let key = format!("(the data key, in {})", service.encoding);
    add(&field(wrap, &service.key_field), &key, false);

    add("unwrap", &service.unwrap_url, true);
    service
        .unwrap_media_type
        .iter()
        .for_each(|name| add("  Content-Type", name, false));
    for (name, value) in &service.fixed_unwrap_fields {
        add(&field(unwrap, name), &unquoted(value), true);
    }
    let mut stored = Vec::new();
    for name in &service.unwrap_field_names {
        match protocol
            .approved_values
            .iter()
            .flat_map(|approved| approved.of(name))
            .collect::<Vec<_>>()[..]
        {
            [] => stored.push(field(unwrap, name).trim().to_owned()),
            [only] => add(&field(unwrap, name), only, true),
            [current, ref earlier @ ..] => {
                let earlier = earlier.join(", ");
                add(
                    &field(unwrap, name),
                    &format!("{current}, or from this block's other grants: {earlier}"),
                    false,
                );
            }
        }
    }
    stored.sort();
    stored.extend(
        service
            .unwrap_url
            .contains("{version}")
            .then(|| "{version}".to_owned()),
    );
    add("  from metadata", &stored.join(", "), false);
    let enclosure = service.response_enclosure().map(str::to_owned);
    if enclosure.is_some() || service.response_key_field.is_some() {
        let name = key_field::in_response(service);
        add(
            "  response",
            &format!("has the data key in {}", field(&enclosure, name).trim()),
            false,
        );
    }
    if let Some((name, id)) = &service.key_id {
        add("  response", &format!("must have {name} = {id}"), false);
    }

    service
        .headers
        .iter()
        .for_each(|(name, value)| add(name, value, true));
    add("authentication", &service.authentication, false);
    if service.symmetric {
        add("symmetric", "yes, according to the component", false);
    }
    rows
}

/// Describes the `kms` grants that a component upgrade withdrew, because they were not bound to a
/// block's attributes and matched no block's requests.
pub(super) fn unbound(grants: &[Service]) -> String {
    let line = |grant| {
        let name = grant_name(grant);
        format!(
            "withdrew the grant for {name}, which no block here uses; run `keyhost pin` wherever it is needed\n"
        )
    };
    grants.iter().map(line).collect()
}

/// A name that distinguishes a grant from others with the same URL.
pub(super) fn grant_name(grant: &Service) -> String {
    let fields = grant.wrap_values().into_iter();
    let fields = fields.map(|(name, value)| format!(", {name} = {:.60}", value.to_string()));
    shown_text::sanitize(&(grant.wrap_url.clone() + &fields.collect::<String>()))
}

fn field(object: &Option<String>, name: &str) -> String {
    match object {
        Some(object) => format!("  {object}.{name}"),
        None => format!("  {name}"),
    }
}

fn collect_words(value: &Value, words: &mut BTreeSet<String>) {
    match value {
        Value::String(text) => words.extend(text.split(DELIMITERS).map(str::to_owned)),
        Value::Array(items) => items.iter().for_each(|item| collect_words(item, words)),
        Value::Object(map) => map.values().for_each(|item| collect_words(item, words)),
        other => words.extend([other.to_string()]),
    }
}

fn line(label: &str, value: &str) -> String {
    format!("  {label:<15} {value}\n")
}
