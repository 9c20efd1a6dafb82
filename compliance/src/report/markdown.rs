//! The Markdown report, for the summary page of a CI job.

use super::{Counts, Report, suites, text};

/// The maximum length of the findings section, in characters. GitHub drops a summary of more than 1
/// MiB.
const MAXIMUM_FINDINGS_LENGTH: usize = 200_000;

/// The report as Markdown: a table of components by suites, then the findings. Strings from
/// components and case files appear only as code, where Markdown renders neither HTML nor links.
pub fn render(reports: &[Report]) -> String {
    let summary = text::summary(reports);
    let mut markdown = format!("**{summary}**\n\n{}", table(reports));

    for report in reports {
        if let Some(digest) = &report.sha256 {
            markdown += &format!("\n- {}: `sha256:{digest}`\n", code(&report.component));
        }
    }

    let findings = text::plain_findings(reports);
    if !findings.is_empty() {
        markdown += &code_block(&findings);
    }

    markdown
}

fn table(reports: &[Report]) -> String {
    if reports.is_empty() {
        return String::new();
    }

    let mut suites = suites(reports);
    if suites.is_empty() {
        suites.push("result");
    }

    let mut table = format!(
        "| component | {} |\n|---|{}\n",
        suites.join(" | "),
        "---|".repeat(suites.len())
    );
    for report in reports {
        table += &format!("| {} |", code(&report.component));
        if report.result.is_err() {
            table += &format!(" not loaded |{}", " |".repeat(suites.len() - 1));
        } else {
            for suite in &suites {
                table += &format!(" {} |", cell(&report.counts(suite)));
            }
        }
        table.push('\n');
    }

    table
}

fn cell(counts: &Counts) -> String {
    let named = [
        (counts.passed, "passed"),
        (counts.failed, "failed"),
        (counts.skipped, "skipped"),
        (counts.not_applicable, "not applicable"),
    ];

    named
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, name)| format!("{count} {name}"))
        .collect::<Vec<_>>()
        .join(", ")
}

fn code_block(findings: &str) -> String {
    let (text, more) = match findings.char_indices().nth(MAXIMUM_FINDINGS_LENGTH) {
        Some((end, _)) => (
            &findings[..end],
            "\nThis report is truncated. The other formats list every result.\n",
        ),
        None => (findings.trim_end(), ""),
    };

    let fence = fence(text, 3);
    format!("\n{fence}text\n{text}\n{fence}\n{more}")
}

/// A run of at least `minimum` backticks that is longer than any run in `text`.
fn fence(text: &str, minimum: usize) -> String {
    let longest = text
        .split(|character| character != '`')
        .map(str::len)
        .max()
        .unwrap_or(0);
    "`".repeat(minimum.max(longest + 1))
}

/// Formats one line as code in a table cell. A `|` would end the cell even inside code, so it is
/// written as an entity between two code spans.
fn code(text: &str) -> String {
    text.split('|')
        .map(|span| match span {
            "" => String::new(),
            _ => {
                let fence = fence(span, 1);
                // Pad a span that contains backticks with spaces, because a backtick at either end
                // would become part of the fence.
                let padding = if fence.len() > 1 { " " } else { "" };
                format!("{fence}{padding}{span}{padding}{fence}")
            }
        })
        .collect::<Vec<_>>()
        .join("&#124;")
}

#[cfg(test)]
mod tests {
    use super::{Report, render};
    use crate::check::{Finding, Judgement, Outcome};
    use crate::runner::checks;

    /// The report for a component whose version is invalid.
    fn report(component: &str, actual: &str) -> Report {
        let outcomes = [
            Outcome::Passed("a".to_owned()),
            Outcome::Skipped("b".to_owned()),
            Outcome::Failed(vec![Finding::new("describe", "a version", actual)]),
        ];
        let judgements = checks().into_iter().zip(outcomes);
        let judgements = judgements.map(|(check, outcome)| Judgement {
            check,
            outcome,
            milliseconds: 1,
        });
        Report {
            result: Ok(judgements.collect()),
            ..Report::new(component.to_owned())
        }
    }

    #[test]
    fn the_table_precedes_the_findings() {
        let refused = Report {
            result: Err("b.wasm is no component".to_owned()),
            ..Report::new("b.wasm".to_owned())
        };
        assert_eq!(
            render(&[report("a.wasm", "none"), refused]),
            "\
**0 of 2 components passed; 1 check was skipped**

| component | descriptor |
|---|---|
| `a.wasm` | 1 passed, 1 failed, 1 skipped |
| `b.wasm` | not loaded |

```text
FAILED descriptor/version of a.wasm
  The descriptor has a version, so that users can distinguish builds.
  - describe
      expected: a version
      got:      none
  rerun: keyhost compliance a.wasm --suite descriptor/version

REFUSED b.wasm is no component
```
"
        );
    }

    #[test]
    fn a_long_report_is_truncated_to_the_github_size_limit() {
        let reports: Vec<_> = (0..2_000)
            .map(|_| report("a.wasm", &"\u{fffd}".repeat(999)))
            .collect();
        let markdown = render(&reports);
        assert!(markdown.len() < 1 << 20, "{}", markdown.len());
        assert!(
            markdown.ends_with(
                "```\n\nThis report is truncated. The other formats list every result.\n"
            )
        );
    }

    /// Text that comes from a component cannot end a table cell or a code block early.
    #[test]
    fn untrusted_strings_cannot_escape_code_formatting() {
        let hostile = "`|<img src=x>|``` [a](https://example.com)";
        let markdown = render(&[report(hostile, "````")]);
        let row =
            "| `` ` ``&#124;`<img src=x>`&#124;```` ``` [a](https://example.com) ```` | 1 passed";
        assert!(markdown.contains(row), "{markdown}");
        let (_, block) = markdown.split_once("\n\n`````text\n").expect("a block");
        assert_eq!(block.find("`````"), Some(block.len() - "`````\n".len()));
    }
}
