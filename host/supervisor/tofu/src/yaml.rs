//! Looks up strings in another program's YAML file, such as a kubeconfig or `.sops.yaml`.
//!
//! The nodes are kept in one list, and an alias is the position of its anchor. So aliases cannot
//! multiply a document's size, and nothing here recurses. A lookup may still search the whole
//! document through merges, so a caller that makes many must limit [`Document::steps`].

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use granit_parser::{Event, Options, Parser, ScalarStyle, Span};

/// The spellings of null, if they have no quotes.
const NULLS: [&str; 4] = ["~", "null", "Null", "NULL"];

/// The key whose value is one or more mappings, whose fields its own mapping inherits.
const MERGE_KEY: &str = "<<";

pub(crate) struct Document {
    /// Starts with the root.
    nodes: Vec<Stored>,
    steps: Cell<usize>,
}

struct Stored {
    contents: Contents,
    span: Span,
    anchor: Option<String>,
}

enum Contents {
    /// Empty for null.
    Scalar(String),
    Sequence(Vec<usize>),
    /// Each key is followed by its value.
    Mapping(Vec<usize>),
}

#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    document: &'a Document,
    /// The same for an anchor's node and all of its aliases.
    pub(crate) position: usize,
}

/// Why a text is not YAML.
#[derive(Debug)]
pub(crate) struct SyntaxError {
    pub(crate) line: usize,
    pub(crate) reason: String,
}

impl Document {
    /// The first document of a text, which is the only one that Kubernetes' client and sops read.
    pub(crate) fn first(text: &str) -> Result<Self, SyntaxError> {
        let mut nodes: Vec<Stored> = Vec::new();
        let mut anchors = BTreeMap::new();
        let mut open: Vec<usize> = Vec::new();

        let mut options = Options::default();
        options.emit_anchor_events = true;
        for event in Parser::new_from_str_with_options(text, options) {
            let (event, span) = event.map_err(|error| SyntaxError {
                line: error.marker().line(),
                reason: error.info(),
            })?;
            let parent = open.last().copied();
            let mut position = nodes.len();
            let mut add = |contents| {
                nodes.push(Stored {
                    contents,
                    span,
                    anchor: None,
                });
            };

            match event {
                Event::Alias { anchor_id, .. } => {
                    position = *anchors.get(&anchor_id).ok_or_else(|| SyntaxError {
                        line: span.start.line(),
                        reason: "the alias has no anchor".to_owned(),
                    })?;
                }
                // This event follows that of its node.
                Event::Anchor {
                    anchor_id, name, ..
                } => {
                    if let Some(node) = nodes.last_mut() {
                        node.anchor = Some(name.into_owned());
                        anchors.insert(anchor_id, position - 1);
                    }
                    continue;
                }
                Event::Scalar { value, style, .. } => {
                    let is_plain = matches!(style, ScalarStyle::Plain { .. });
                    let is_null = is_plain && NULLS.contains(&&*value);
                    let text = if is_null { "" } else { &value };
                    add(Contents::Scalar(text.to_owned()));
                }
                Event::SequenceStart { .. } => {
                    open.push(position);
                    add(Contents::Sequence(Vec::new()));
                }
                Event::MappingStart { .. } => {
                    open.push(position);
                    add(Contents::Mapping(Vec::new()));
                }
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                    open.pop();
                    continue;
                }
                Event::DocumentEnd { .. } => break,
                _ => continue,
            }

            if let Some(parent) = parent
                && let Contents::Sequence(parts) | Contents::Mapping(parts) =
                    &mut nodes[parent].contents
            {
                parts.push(position);
            }
        }

        if nodes.is_empty() {
            return Err(SyntaxError {
                line: 1,
                reason: "the file has no document".to_owned(),
            });
        }
        Ok(Self {
            nodes,
            steps: Cell::new(0),
        })
    }

    /// The number of mappings and fields that all lookups have passed so far.
    pub(crate) fn steps(&self) -> usize {
        self.steps.get()
    }

    pub(crate) fn root(&self) -> Node<'_> {
        Node {
            document: self,
            position: 0,
        }
    }

    /// A key that occurs for the second time in its mapping. [`Node::field`] takes the last one.
    pub(crate) fn repeated_key(&self) -> Option<Node<'_>> {
        (0..self.nodes.len()).find_map(|position| {
            let mut seen = BTreeSet::new();
            self.root()
                .at(position)
                .own_fields()
                .map(|[key, _]| key)
                .find(|key| key.text(&[]).is_some_and(|name| !seen.insert(name)))
        })
    }
}

impl<'a> Node<'a> {
    /// The elements of a sequence. Any other node has none.
    pub(crate) fn elements(self) -> impl DoubleEndedIterator<Item = Self> {
        let positions = match &self.stored().contents {
            Contents::Sequence(positions) => &positions[..],
            _ => &[],
        };
        positions.iter().map(move |&position| self.at(position))
    }

    /// The elements of a sequence, or else this node itself unless it is empty or null.
    pub(crate) fn one_or_more(self) -> impl DoubleEndedIterator<Item = Self> {
        let is_one = self.is_mapping() || self.text(&[]).is_some();
        self.elements().chain(is_one.then_some(self))
    }

    /// A mapping's own field, or else that of the first merged mapping which has it.
    pub(crate) fn field(self, name: &str) -> Option<Self> {
        let mut seen = BTreeSet::new();
        let mut pending = vec![self];
        while let Some(mapping) = pending.pop() {
            self.document.steps.update(|steps| steps + 1);
            if !seen.insert(mapping.position) {
                continue;
            }
            if let Some(value) = mapping.own_field(name) {
                return Some(value);
            }
            // Many mappings can merge one list.
            if let Some(merged) = mapping.own_field(MERGE_KEY)
                && (merged.is_mapping() || seen.insert(merged.position))
            {
                pending.extend(merged.one_or_more().rev());
            }
        }
        None
    }

    /// The scalar to which a path of field names leads, unless it is empty or null.
    pub(crate) fn text(self, path: &[&str]) -> Option<&'a str> {
        let node = path.iter().try_fold(self, |node, name| node.field(name))?;
        match &node.stored().contents {
            Contents::Scalar(text) if !text.is_empty() => Some(text),
            _ => None,
        }
    }

    pub(crate) fn is_mapping(self) -> bool {
        matches!(self.stored().contents, Contents::Mapping(_))
    }

    pub(crate) fn is_scalar(self) -> bool {
        matches!(self.stored().contents, Contents::Scalar(_))
    }

    /// The name of the node's anchor, without `&`.
    pub(crate) fn anchor(self) -> Option<&'a str> {
        self.stored().anchor.as_deref()
    }

    /// Where the node is written. For an alias, that is the place of its anchor.
    pub(crate) fn span(self) -> Span {
        self.stored().span
    }

    pub(crate) fn line(self) -> usize {
        self.span().start.line()
    }

    fn own_field(self, name: &str) -> Option<Self> {
        self.own_fields()
            .inspect(|_| self.document.steps.update(|steps| steps + 1))
            .rfind(|[key, _]| key.text(&[]) == Some(name))
            .map(|[_, value]| value)
    }

    /// Each key of a mapping, with its value. Any other node has none.
    fn own_fields(self) -> impl DoubleEndedIterator<Item = [Self; 2]> {
        let positions = match &self.stored().contents {
            Contents::Mapping(positions) => &positions[..],
            _ => &[],
        };
        let (pairs, _) = positions.as_chunks::<2>();
        pairs
            .iter()
            .map(move |pair| pair.map(|position| self.at(position)))
    }

    fn at(self, position: usize) -> Self {
        Self { position, ..self }
    }

    fn stored(self) -> &'a Stored {
        &self.document.nodes[self.position]
    }
}

#[cfg(test)]
mod tests {
    use super::Document;

    fn server(text: &str) -> Option<String> {
        let document = Document::first(text).ok()?;
        let entry = document.root().field("clusters")?.elements().last()?;
        Some(entry.text(&["cluster", "server"])?.to_owned())
    }

    #[test]
    fn a_string_is_found_in_each_style_of_yaml() {
        for text in [
            "clusters:\n- {}\n- cluster: # comment\n    server: a\n",
            r#"{"clusters": [{"cluster": {"id": 1e999, "server": "\u0061"}}]}"#,
            "x: &x {server: &a a}\nclusters: [{cluster: *x}]",
            "x: &x {server: a}\ny: &y {server: b}\nclusters: [{cluster: {<<: [*x, *y]}}]",
            "x: &x {server: b}\nclusters: [{cluster: {server: a, <<: *x}}]",
            "---\nclusters: [{cluster: {server: a}}]\n---\nclusters: []",
        ] {
            assert_eq!(server(text).as_deref(), Some("a"), "{text}");
        }
    }

    #[test]
    fn null_and_invalid_documents_have_no_string() {
        for text in [
            "",
            "a",
            "clusters: [{cluster: {server: null}}]",
            "clusters: [{cluster: {server: }}]",
            "clusters: [{cluster: [server, a]}]",
            "clusters: [{cluster: {server: a}}",
            "clusters: [{cluster: *x}]",
            "clusters: &x [*x]",
            "clusters: [{cluster: &x {<<: *x}}]",
            &"[".repeat(100_000),
        ] {
            assert_eq!(server(text), None, "{text:.50}");
        }
    }

    #[test]
    fn aliases_are_not_expanded() {
        let doubled = |level: usize| format!("a{0}: &a{0} [*a{level}, *a{level}]\n", level + 1);
        let aliases: String = (0..100).map(doubled).collect();
        let text = format!("a0: &a0 a\n{aliases}clusters: [{{cluster: {{server: *a0}}}}]");
        assert_eq!(server(&text).as_deref(), Some("a"));
    }
}
