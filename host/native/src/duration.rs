//! Durations in Go's syntax.

use std::time::Duration;

/// Parses a non-negative duration such as `1h30m` or `1.5h`, as Go's `time.ParseDuration` does.
/// Unlike Go, it rejects `0` without a unit.
pub(crate) fn parse(text: &str) -> Option<Duration> {
    let is_numeric = |character: char| character.is_ascii_digit() || character == '.';
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut seconds = 0.0;
    loop {
        let (number, tail) = rest.split_at(rest.find(|character| !is_numeric(character))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit = match unit {
            "h" => 3600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 1e-3,
            "us" | "\u{b5}s" | "\u{3bc}s" => 1e-6,
            "ns" => 1e-9,
            _ => return None,
        };
        seconds += number.parse::<f64>().ok()? * unit;
        if tail.is_empty() {
            return Duration::try_from_secs_f64(seconds).ok();
        }
        rest = tail;
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, parse};

    #[test]
    fn parses_go_durations() {
        for (text, seconds) in [("15m", 900), ("1.5h", 5_400), ("+.5m", 30), ("2000ms", 2)] {
            assert_eq!(parse(text), Some(Duration::from_secs(seconds)), "{text}");
        }
        for text in [
            "",
            "5",
            "1d",
            "h1",
            "h",
            "-1s",
            "1..h",
            "1é",
            "99999999999999999999h",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
        for seconds in (0..100_000).step_by(97) {
            let text = format!("{}h{}m{}s", seconds / 3600, seconds / 60 % 60, seconds % 60);
            assert_eq!(parse(&text), Some(Duration::from_secs(seconds)), "{text}");
        }
    }
}
