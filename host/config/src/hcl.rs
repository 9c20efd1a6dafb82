//! Parses HCL's native syntax.

use hcl_edit::structure;
use hcl_edit::visit_mut::VisitMut;
use keyhost_secrets::message::message;

use super::document::{Attribute, Block, Body, Expression};
use super::heredoc::{Heredocs, mask_false_terminators};
use super::layout::Layout;
use super::parser;
use super::source::{ConfigError, Source, Span};

pub(super) fn parse(source: &Source, layout: &Layout) -> Result<Body, ConfigError> {
    let body = parser::parse::<structure::Body>(&mask_false_terminators(source.text())).map_err(
        |error| {
            let message = message!("invalid HCL: ", then = error.message);
            source.error_at(error.line, error.column, message)
        },
    )?;
    lower(source, &body, layout)
}

fn lower(source: &Source, body: &structure::Body, layout: &Layout) -> Result<Body, ConfigError> {
    let mut lowered = Body::default();
    for structure in body {
        match structure {
            structure::Structure::Attribute(attribute) => {
                if !layout.skips(attribute.key.as_str()) {
                    lowered.attributes.push(lower_attribute(source, attribute));
                }
            }
            structure::Structure::Block(block) => {
                let name = block.ident.as_str();
                let inner = match layout.block(name) {
                    Some(block) => block.body,
                    None if layout.skips(name) => continue,
                    None => Layout::unknown(),
                };
                let labels = block.labels.iter();
                lowered.blocks.push(Block {
                    name: name.to_owned(),
                    labels: labels.map(|label| label.as_str().to_owned()).collect(),
                    span: span(source, &block.ident),
                    body: lower(source, &block.body, inner)?,
                });
            }
        }
    }
    Ok(lowered)
}

fn lower_attribute(source: &Source, attribute: &structure::Attribute) -> Attribute {
    let value = span(source, &attribute.value);
    let name = span(source, &attribute.key);
    let mut expression = attribute.value.clone();
    Heredocs(source.text()).visit_expr_mut(&mut expression);
    Attribute {
        name: attribute.key.as_str().to_owned(),
        span: name.start..value.end,
        value: Expression {
            expression,
            span: value,
            from_json: false,
        },
    }
}

/// Converts a node's range in its file to a [`Span`] in the configuration.
fn span(source: &Source, part: &impl hcl_edit::Span) -> Span {
    let span = part.span().unwrap_or_default();
    source.start + span.start..source.start + span.end
}
