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
    fn plain(label: &str, value: &str) -> Self {
        Self {
            label: label.to_owned(),
            value: shown_text::sanitize(value),
            is_markable: false,
        }
    }

    fn markable(label: &str, value: &str) -> Self {
        Self {
            is_markable: true,
            ..Self::plain(label, value)
        }
    }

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
    for value in chosen.values() {
        collect_words(value, &mut known);
    }
    let mark = |word: &str| {
        let symbol = if known.contains(word) { " " } else { "^" };
        symbol.repeat(word.chars().count())
    };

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
    let mut rows = wrap_rows(service);
    rows.extend(unwrap_rows(protocol));
    rows.extend(response_rows(service));

    for (name, value) in &service.headers {
        rows.push(Row::markable(name, value));
    }
    rows.push(Row::plain("authentication", &service.authentication));
    if service.symmetric {
        rows.push(Row::plain("symmetric", "yes, according to the component"));
    }
    rows
}

fn wrap_rows(service: &Service) -> Vec<Row> {
    let object = service.wrap_object.as_deref();
    let mut rows = vec![Row::markable("wrap", &service.wrap_url)];
    if let Some(media_type) = &service.wrap_media_type {
        rows.push(Row::plain("  Content-Type", media_type));
    }
    for (name, value) in service.wrap_values() {
        rows.push(Row::markable(&field(object, &name), &unquoted(&value)));
    }

    let key = format!("(the data key, in {})", service.encoding);
    rows.push(Row::plain(&field(object, &service.key_field), &key));
    rows
}

fn unwrap_rows(protocol: &Protocol) -> Vec<Row> {
    let service = &protocol.service;
    let object = service.unwrap_object.as_deref();
    let mut rows = vec![Row::markable("unwrap", &service.unwrap_url)];
    if let Some(media_type) = &service.unwrap_media_type {
        rows.push(Row::plain("  Content-Type", media_type));
    }
    for (name, value) in &service.fixed_unwrap_fields {
        rows.push(Row::markable(&field(object, name), &unquoted(value)));
    }

    let mut stored = Vec::new();
    for name in &service.unwrap_field_names {
        let label = field(object, name);
        let approved = match &protocol.approved_values {
            Some(values) => values.of(name),
            None => Vec::new(),
        };
        match approved.as_slice() {
            [] => stored.push(label.trim().to_owned()),
            [only] => rows.push(Row::markable(&label, only)),
            [current, earlier @ ..] => {
                let earlier = earlier.join(", ");
                let values = format!("{current}, or from this block's other grants: {earlier}");
                rows.push(Row::plain(&label, &values));
            }
        }
    }

    stored.sort();
    if service.unwrap_url.contains("{version}") {
        stored.push("{version}".to_owned());
    }
    rows.push(Row::plain("  from metadata", &stored.join(", ")));
    rows
}

fn response_rows(service: &Service) -> Vec<Row> {
    let mut rows = Vec::new();
    let enclosure = service.response_enclosure();
    if enclosure.is_some() || service.response_key_field.is_some() {
        let place = field(enclosure, key_field::in_response(service));
        let text = format!("has the data key in {}", place.trim());
        rows.push(Row::plain("  response", &text));
    }

    if let Some((name, id)) = &service.key_id {
        let text = format!("must have {name} = {id}");
        rows.push(Row::plain("  response", &text));
    }
    rows
}

/// Describes the `kms` grants that a component upgrade withdrew, because they were not bound to a
/// block's attributes and matched no block's requests.
pub(super) fn unbound(grants: &[Service]) -> String {
    let mut text = String::new();
    for grant in grants {
        let name = grant_name(grant);
        text += &format!(
            "withdrew the grant for {name}, which no block here uses; run `keyhost pin` wherever it is needed\n"
        );
    }
    text
}

/// A name that distinguishes a grant from others with the same URL.
pub(super) fn grant_name(grant: &Service) -> String {
    let mut text = grant.wrap_url.clone();
    for (name, value) in grant.wrap_values() {
        text += &format!(", {name} = {:.60}", value.to_string());
    }
    shown_text::sanitize(&text)
}

fn field(object: Option<&str>, name: &str) -> String {
    match object {
        Some(object) => format!("  {object}.{name}"),
        None => format!("  {name}"),
    }
}

fn collect_words(value: &Value, words: &mut BTreeSet<String>) {
    match value {
        Value::String(text) => words.extend(text.split(DELIMITERS).map(str::to_owned)),
        Value::Array(items) => {
            for item in items {
                collect_words(item, words);
            }
        }
        Value::Object(map) => {
            for item in map.values() {
                collect_words(item, words);
            }
        }
        other => {
            words.insert(other.to_string());
        }
    }
}

fn line(label: &str, value: &str) -> String {
    format!("  {label:<15} {value}\n")
}
