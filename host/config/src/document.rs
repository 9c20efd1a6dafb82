//! The tree of blocks and attributes into which both HCL and JSON are parsed.

use hcl_edit::expr;

use super::source::Span;

/// The contents of a block or file.
#[derive(Clone, Debug, Default)]
pub(super) struct Body {
    pub(super) attributes: Vec<Attribute>,
    pub(super) blocks: Vec<Block>,
}

/// `name = value`.
#[derive(Clone, Debug)]
pub(super) struct Attribute {
    pub(super) name: String,
    /// Covers the name and the value.
    pub(super) span: Span,
    pub(super) value: Expression,
}

/// An unevaluated expression.
#[derive(Clone, Debug)]
pub(super) struct Expression {
    pub(super) expression: expr::Expression,
    pub(super) span: Span,
    /// Whether the expression was written in JSON. JSON has no syntax for references, so a plain
    /// string may then be a reference.
    pub(super) from_json: bool,
}

/// `name "label" { … }`.
#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) name: String,
    pub(super) labels: Vec<String>,
    /// Covers the block's name in HCL, or its whole object in JSON.
    pub(super) span: Span,
    pub(super) body: Body,
}

impl Body {
    pub(super) fn attribute(&self, name: &str) -> Option<&Attribute> {
        self.attributes
            .iter()
            .find(|attribute| attribute.name == name)
    }

    /// The values of all attributes, including those of nested blocks.
    pub(super) fn expressions(&self) -> Vec<&expr::Expression> {
        let attributes = self.attributes.iter();
        let own = attributes.map(|attribute| &attribute.value.expression);
        let nested = self.blocks.iter();
        own.chain(nested.flat_map(|block| block.body.expressions()))
            .collect()
    }

    pub(super) fn blocks<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Block> {
        self.blocks.iter().filter(move |block| block.name == name)
    }
}
