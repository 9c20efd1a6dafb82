//! Makes heredocs behave as in HashiCorp's parser, where each line is a separate literal whose
//! whitespace is counted and stripped on its own.
//! <https://github.com/hashicorp/hcl/blob/main/hclsyntax/spec.md#template-literals>

use std::mem;

use hcl_edit::template::{Directive, Element, HeredocTemplate, Strip, Template};
use hcl_edit::visit_mut::{VisitMut, visit_heredoc_template_mut};
use hcl_edit::{Span, Spanned};

/// `hcl_edit` ends a heredoc at any line that merely starts with its marker. This function replaces
/// the marker on such lines with underscores of the same length, and [`Heredocs`] restores the
/// original text.
pub(super) fn mask_false_terminators(text: &str) -> String {
    let mut marker = None;
    let mut masked = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let trimmed = line.trim_start();
        match marker.and_then(|marker| trimmed.strip_prefix(marker)) {
            None => marker = marker.or_else(|| marker_of(line)),
            Some(rest) if rest.trim().is_empty() => marker = None,
            Some(rest) => {
                masked += &line[..line.len() - trimmed.len()];
                masked += &"_".repeat(trimmed.len() - rest.len());
                masked += rest;
                continue;
            }
        }
        masked += line;
    }

    match marker {
        None => masked,
        Some(_) => text.to_owned(),
    }
}

/// The marker of the heredoc that begins at the end of a line.
fn marker_of(line: &str) -> Option<&str> {
    let (_, marker) = line.trim_end().rsplit_once("<<")?;
    let marker = marker.strip_prefix('-').unwrap_or(marker);
    let is_identifier_character =
        |character: char| character.is_alphanumeric() || "_-".contains(character);
    (!marker.is_empty() && marker.chars().all(is_identifier_character)).then_some(marker)
}

/// Rebuilds the literals of parsed heredocs from the original source text.
pub(super) struct Heredocs<'a>(pub(super) &'a str);

/// A template's literal, or the strip markers of an interpolation or directive.
enum Part<'a> {
    Literal(&'a mut Spanned<String>),
    Sequence(&'a mut Strip),
}

enum Token {
    Line(String),
    Sequence(Strip),
}

impl VisitMut for Heredocs<'_> {
    fn visit_heredoc_template_mut(&mut self, node: &mut HeredocTemplate) {
        visit_heredoc_template_mut(self, node);
        let source = self.0;

        let mut tokens = Vec::new();
        let mut counts = Vec::new();
        walk(&mut node.template, &mut |part| match part {
            Part::Literal(text) => {
                // The parser has already stripped whitespace from its copy, so use the source.
                let written = text
                    .span()
                    .and_then(|span| source.get(span))
                    .unwrap_or(text)
                    .replace("$${", "${")
                    .replace("%%{", "%{");

                let lines = written.split_inclusive('\n').map(str::to_owned);
                let before = tokens.len();
                tokens.extend(lines.map(Token::Line));
                counts.push(tokens.len() - before);
            }
            Part::Sequence(strip) => tokens.push(Token::Sequence(mem::take(strip))),
        });

        strip(&mut tokens);
        // The parser records `<<-` only if it found an indentation by its own rules.
        let opening = node
            .template
            .span()
            .and_then(|span| source.get(..span.start)?.rsplit_once("<<"));
        if opening.is_some_and(|(_, marker)| marker.starts_with('-')) {
            dedent(&mut tokens);
        }

        let mut lines = tokens.into_iter().filter_map(|token| match token {
            Token::Line(line) => Some(line),
            Token::Sequence(_) => None,
        });
        let mut counts = counts.into_iter();
        walk(&mut node.template, &mut |part| {
            if let Part::Literal(text) = part {
                let count = counts.next().unwrap_or_default();
                *text.as_mut() = lines.by_ref().take(count).collect();
            }
        });
    }
}

fn walk(template: &mut Template, visit: &mut dyn FnMut(Part<'_>)) {
    for element in template.iter_mut() {
        match element {
            Element::Literal(text) => visit(Part::Literal(text)),
            Element::Interpolation(interpolation) => {
                visit(Part::Sequence(&mut interpolation.strip));
            }
            Element::Directive(directive) => match &mut **directive {
                Directive::If(directive) => {
                    visit(Part::Sequence(&mut directive.if_expr.strip));
                    walk(&mut directive.if_expr.template, visit);
                    if let Some(other) = &mut directive.else_expr {
                        visit(Part::Sequence(&mut other.strip));
                        walk(&mut other.template, visit);
                    }
                    visit(Part::Sequence(&mut directive.endif_expr.strip));
                }
                Directive::For(directive) => {
                    visit(Part::Sequence(&mut directive.for_expr.strip));
                    walk(&mut directive.for_expr.template, visit);
                    visit(Part::Sequence(&mut directive.endfor_expr.strip));
                }
            },
        }
    }
}

/// Applies the `~` strip markers, each of which affects only the adjacent line.
fn strip(tokens: &mut [Token]) {
    for at in 0..tokens.len() {
        let Token::Sequence(strip) = tokens[at] else {
            continue;
        };

        if strip.strip_start()
            && let Some(Token::Line(line)) = tokens[..at].last_mut()
        {
            line.truncate(line.trim_end().len());
        }
        if strip.strip_end()
            && let Some(Token::Line(line)) = tokens.get_mut(at + 1)
        {
            *line = line.trim_start().to_owned();
        }
    }
}

/// Removes the common indentation from every line. Blank lines are neither measured nor changed.
fn dedent(tokens: &mut [Token]) {
    let mut minimum = usize::MAX;
    let mut indented = Vec::new();
    let mut begins_line = true;

    for token in tokens {
        match token {
            Token::Sequence(_) => {
                if begins_line {
                    minimum = 0;
                }
                begins_line = false;
            }
            Token::Line(line) => {
                let ends_line = line.ends_with('\n');
                let is_blank = ends_line && line.trim_start().is_empty();
                if begins_line && !is_blank {
                    let spaces = line
                        .chars()
                        .take_while(|character| character.is_whitespace());
                    minimum = minimum.min(spaces.count());
                    indented.push(line);
                }
                begins_line = ends_line;
            }
        }
    }

    for line in indented {
        *line = line.chars().skip(minimum).collect();
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::language::evaluate::{Evaluator, Scope};
    use crate::load::source_map::Sources;
    use crate::parse::layout::VARIABLES_FILE;
    use crate::parse::syntax::Syntax;
    use crate::source::Source;

    /// The expected values come from `terraform console` 1.11.4.
    const CASES: [(&str, &str); 15] = [
        ("<<-E\r\n    a\r\n    b\r\n  E\r\n", "a\r\nb\r\n"),
        ("<<-E\n    a\n    \n    b\n  E\n", "a\n    \nb\n"),
        ("<<-E\n    a\n  \n    b\n  E\n", "a\n  \nb\n"),
        ("<<-E\n    a\n\n      b\n  E\n", "a\n\n  b\n"),
        (
            "<<-E\n    %{ for x in [\"a\"] ~}\n    ${x}\n    %{ endfor ~}\n  E\n",
            "    a\n",
        ),
        (
            "<<E\n    %{ for x in [\"a\", \"b\"] ~}\n    ${x}\n    %{ endfor ~}\n  E\n",
            "        a\n        b\n    ",
        ),
        (
            "<<-E\n    %{ if true }\n    a\n    %{ endif }\n  E\n",
            "\na\n\n",
        ),
        (
            "<<-E\n    %{ if false }\n    a\n    %{ else }\n      b\n    %{ endif }\n  E\n",
            "\n  b\n\n",
        ),
        (
            "<<-E\n    ${\"x\"}\n      b ${~ \"y\" ~} \n    c\n  E\n",
            "x\n  by    c\n",
        ),
        ("<<-E\n${\"x\"}\n    b\n  E\n", "x\n    b\n"),
        (
            "<<-E\n    $${x} %%{y} \\n \"q\"\n     b\n  E\n",
            "${x} %{y} \\n \"q\"\n b\n",
        ),
        ("<<-E\n\t a\n\t  b\n  E\n", "a\n b\n"),
        ("<<E\n  a\n   b\n  E\n", "  a\n   b\n"),
        ("<<E\na\n  ${~ \"x\" ~}\n  b\nE\n", "a\nx  b\n"),
        (
            "<<-E\n    ${<<-F\n      in\n        ner\n    F\n    }\n      b\n  E\n",
            "in\n  ner\n\n  b\n",
        ),
    ];

    /// In HCL's specification, only a line with nothing but the marker ends a heredoc.
    #[test]
    fn a_line_with_text_after_the_marker_does_not_end_the_heredoc() {
        for text in ["a\nEOT # b\n", "  a\n  EOT; b\n", "a\nEOTb\nEOT, EOT\n"] {
            let written = format!("<<EOT\n{text}EOT\n");
            assert_eq!(read(&written), text);
        }
        assert_eq!(
            read("[<<A\nB c\nA d\nA\n, <<B\nA\nB e\n  B\n][1]\n"),
            "A\nB e\n"
        );
    }

    #[test]
    fn heredocs_evaluate_as_in_terraform() {
        for (written, expected) in CASES {
            assert_eq!(read(written), expected, "{written}");
        }
    }

    fn read(written: &str) -> String {
        let scope = Scope::early(Path::new(""));
        let mut sources = Sources::new("test".to_owned());
        let source = Source::new("test".to_owned(), format!("a = {written}"));
        let body = Syntax::Hcl.parse(sources.add(source), &VARIABLES_FILE);
        let body = body.unwrap_or_else(|error| panic!("{written}: {error}"));
        let value = Evaluator::new(&sources, &scope).evaluate(&body.attributes[0].value);
        let value = value.unwrap_or_else(|error| panic!("{written}: {error}"));
        value.as_str().expect(written).to_owned()
    }
}
