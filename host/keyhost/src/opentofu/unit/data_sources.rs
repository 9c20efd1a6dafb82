//! Finds the names of a module's `terraform_remote_state` data sources.
//!
//! This searches the text instead of parsing it, because Terragrunt generates files from strings.

use std::collections::BTreeSet;

use memchr::memmem;

const TYPE: &str = "terraform_remote_state";

/// The names that some files declare or refer to.
#[derive(Default)]
pub(crate) struct DataSources(BTreeSet<String>);

impl DataSources {
    pub(crate) fn in_text(text: &[u8]) -> Self {
        let is_name =
            |byte: &&u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte) || **byte > 127;
        let is_punctuation = |byte: &&u8| byte.is_ascii_whitespace() || br#"."\:{["#.contains(byte);
        let (mut searched, mut line) = (0, 0);
        let names = memmem::find_iter(text, TYPE).filter_map(|start| {
            if let Some(end) = memchr::memrchr(b'\n', &text[searched..start]) {
                line = start - text[searched + end..start].trim_ascii_start().len();
            }
            searched = start;
            let is_comment = text[line..].starts_with(b"#") || text[line..].starts_with(b"//");
            let rest = Some(&text[start + TYPE.len()..]).filter(|_| !is_comment)?;
            // In prose, the type is not followed by a quote or by a period and a name.
            let name = match rest.first()? {
                b'.' => &rest[1..],
                b'"' | b'\\' => &rest[rest.iter().take_while(is_punctuation).count()..],
                _ => return None,
            };
            let name = Vec::from_iter(name.iter().take_while(is_name).copied());
            String::from_utf8(name).ok().filter(|name| !name.is_empty())
        });
        Self(names.collect())
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Whether the label of a `remote_state_data_source` block may name one of the data sources.
    pub(crate) fn contains(&self, label: &str) -> bool {
        self.0.contains(name_in(label))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The data source's name in a label such as `child[0].network["a.b"]`.
fn name_in(label: &str) -> &str {
    let key = label.ends_with(']').then(|| label.rfind('[')).flatten();
    let path = &label[..key.unwrap_or(label.len())];
    path.rsplit('.').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::DataSources;

    fn names(text: &str) -> Vec<String> {
        DataSources::in_text(text.as_bytes())
            .0
            .into_iter()
            .collect()
    }

    #[test]
    fn declarations_and_references_are_found_in_every_syntax() {
        for text in [
            r#"data "terraform_remote_state" "net-1" {"#,
            r#"contents = "data \"terraform_remote_state\" \"net-1\" {""#,
            r#"{"data": {"terraform_remote_state": {"net-1": {"#,
            "# a comment\nx = data.terraform_remote_state.net-1[0].outputs",
        ] {
            assert_eq!(names(text), ["net-1"], "{text}");
        }
    }

    #[test]
    fn prose_and_cut_off_text_name_nothing() {
        for text in [
            "/* use terraform_remote_state here",
            "/* see terraform_remote_state. Then",
            "# data.terraform_remote_state.a",
            "a = 1\n  // data.terraform_remote_state.a data.terraform_remote_state.b",
            "terraform_remote_state",
            "terraform_remote_state\" ",
        ] {
            assert!(names(text).is_empty(), "{text}");
        }
    }

    #[test]
    fn labels_match_with_a_module_path_and_an_instance_key() {
        let sources = DataSources::in_text(b"data.terraform_remote_state.net");
        for label in ["net", "net[0]", "child.net", "child[0].net[\"a.b\"]"] {
            assert!(sources.contains(label), "{label}");
        }
        for label in ["", "network", "net.other"] {
            assert!(!sources.contains(label), "{label}");
        }
    }
}
