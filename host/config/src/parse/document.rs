//! The tree of blocks and attributes into which both HCL and JSON are parsed.

use hcl_edit::expr;

use crate::source::Span;

/// The contents of a block or file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Body {
    pub(crate) attributes: Vec<Attribute>,
    pub(crate) blocks: Vec<Block>,
}

/// `name = value`.
#[derive(Clone, Debug)]
pub(crate) struct Attribute {
    pub(crate) name: String,
    /// Covers the name and the value.
    pub(crate) span: Span,
    pub(crate) value: Expression,
}

/// An unevaluated expression.
#[derive(Clone, Debug)]
pub(crate) struct Expression {
    pub(crate) expression: expr::Expression,
    pub(crate) span: Span,
    /// Whether the expression was written in JSON. JSON has no syntax for references, so a plain
    /// string may then be a reference.
    pub(crate) from_json: bool,
}

/// `name "label" { … }`.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub(crate) name: String,
    pub(crate) labels: Vec<String>,
    /// Covers the block's name in HCL, or its whole object in JSON.
    pub(crate) span: Span,
    pub(crate) body: Body,
}

impl Body {
    pub(crate) fn attribute(&self, name: &str) -> Option<&Attribute> {
        self.attributes
            .iter()
            .find(|attribute| attribute.name == name)
    }

    /// The values of all attributes, including those of nested blocks.
    pub(crate) fn expressions(&self) -> Vec<&expr::Expression> {
        let own = self
            .attributes
            .iter()
            .map(|attribute| &attribute.value.expression);
        let nested = self
            .blocks
            .iter()
            .flat_map(|block| block.body.expressions());
        own.chain(nested).collect()
    }

    pub(crate) fn blocks<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Block> {
        self.blocks.iter().filter(move |block| block.name == name)
    }
}

/// Converts a string to a boolean. HCL accepts only these four spellings.
pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        _ => None,
    }
}
