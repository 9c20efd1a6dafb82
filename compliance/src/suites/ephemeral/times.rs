//! Checks when a lease ends, and when it is renewed.

use std::time::Instant;

use chrono::{DateTime, FixedOffset, SecondsFormat};
use serde_json::Value;

use super::{
    NEVER_RENEWED, each_cycle, first_cycle, is_renewed, leases, main_resource, not_refused, opened,
};
use crate::case::{GrantedDuration, TimeUnit};
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::recorded::Term;
use crate::service::{Field, Variation};
use crate::skip::Skip;

/// The time zone of a shortened time, in seconds east of UTC. Ignoring it gives a later time.
const ZONE: i32 = 19_800;

/// The maximum number of renewals that the lifetime check performs. A lease that never expires is
/// still caught, because the check ends by renewing after the maximum lifetime.
const MAXIMUM_RENEWALS: u32 = 1_000;

/// The smallest ratio between two units of time.
const UNIT_RATIO: u64 = 60;

pub(super) fn renew_at(context: &Context<'_>) -> CheckResult {
    each_cycle(context, Some((is_renewed, NEVER_RENEWED)), |_, cycle| {
        ["open", "renew", "the second renewal"]
            .into_iter()
            .zip(&cycle.terms)
            .find_map(|(call, term)| untimely(call, *term))
    })
}

fn untimely(call: &str, term: Term) -> Option<Finding> {
    let at = term.renew_at?;
    if at <= term.now {
        let actual = format!("{} seconds ago", term.now - at);
        return Some(Finding::new(call, "a time in the future", actual));
    }

    let end = term.ends_at.filter(|end| at > *end)?;
    let actual = format!("{} seconds after the lease has ended", at - end);
    Some(Finding::new(call, "a time before the end", actual))
}

pub(super) fn maximum_lifetime(context: &Context<'_>) -> CheckResult {
    let (case, _) = context.ephemeral_case()?;
    let Some(maximum) = case.maximum_lifetime else {
        return not_applicable("the case has no maximum lifetime");
    };

    let start = Instant::now();
    let resource = &*main_resource(context)?;
    let mut lease = opened(resource)?.lease;
    let end = resource.now().saturating_add(maximum);
    let is_remote = resource.requests() > 0;

    let mut findings = Vec::new();
    // A service does not follow the simulated clock, so further renewals would show nothing.
    let mut renewals = context.until_timeout(0..if is_remote { 2 } else { MAXIMUM_RENEWALS });
    loop {
        let end = end.saturating_add(if is_remote { drift(start) } else { 0 });
        let term = Term::of(resource, &lease);
        findings.extend(outlives("the maximum lifetime", term, end));

        let Some(at) = lease.renew_at else { break };
        if renewals.next().is_none() || !findings.is_empty() {
            break;
        }

        if !is_remote {
            resource.set_now(at);
        }
        let Ok(renewed) = resource.renew(&lease.private) else {
            break;
        };
        lease = renewed;
    }

    if !is_remote {
        resource.set_now(end.saturating_add(1));
        let renewed = resource.renew(&lease.private);
        findings.extend(not_refused("renewing an expired lease", &renewed));
    }

    completed(findings, "1 lease")
}

pub(super) fn granted_duration(context: &Context<'_>) -> CheckResult {
    let Some(duration) = context
        .declared()
        .and_then(|declared| declared.granted_duration.as_ref())
    else {
        if first_cycle(context)
            .is_ok_and(|cycle| cycle.is_remote && cycle.terms[0].ends_at.is_some())
        {
            context.note("not covered: a shorter lease; if the service returns its duration, declare `granted_duration`");
        }
        return not_applicable("the case file declares no granted_duration");
    };

    match shorter_leases(context, duration, ZONE) {
        // A component may accept only UTC, if its service sends nothing else.
        Err(_) if matches!(duration.unit, TimeUnit::Rfc3339) => {
            shorter_leases(context, duration, 0)
        }
        result => result,
    }
}

/// Opens and renews a lease while the service grants only a part of its usual duration.
fn shorter_leases(context: &Context<'_>, duration: &GrantedDuration, zone: i32) -> CheckResult {
    let cycles = &leases(context)?[0].cycles;
    let start = Instant::now();
    let resource = &*main_resource(context)?;
    let mut findings = Vec::new();
    let mut private: Option<String> = None;
    let mut values = Vec::new();
    let mut is_tested = false;

    for (step, (call, divisor)) in [("open", 2), ("renew", 4)].into_iter().enumerate() {
        let variation = shortening(duration, resource.now(), divisor, zone);
        let (lease, traffic) = context.service.watch(variation, || match &private {
            None => resource.open().map(|opened| opened.lease),
            Some(private) => resource.renew(private),
        });
        let lease = match lease {
            Err(failure) if findings.is_empty() => {
                return Err(Skip::Blocked(format!("{call} failed: {}", failure.message)));
            }
            Err(_) => break,
            Ok(lease) => lease,
        };

        let granted = granted(duration, &traffic.fields, resource.now());
        for field in traffic.fields {
            if field.name == duration.field {
                values.push(field.value);
            }
        }

        if let Some(&seconds) = granted.last() {
            let case = format!("{call}, if the service grants {seconds} seconds");
            let term = Term::of(resource, &lease);
            let end = (term.now + drift(start)).saturating_add(seconds);
            findings.extend(match term.ends_at.or(term.renew_at) {
                None => Some(Finding::new(case, "a lease that ends", "an endless one")),
                Some(_) => outlives(&case, term, end).or_else(|| untimely(&case, term)),
            });

            // A later call's term may still depend on what an earlier call was granted.
            if !is_tested && let Some(usual) = cycles.iter().find_map(|cycle| cycle.terms.get(step))
            {
                let shortened = Shortened {
                    call,
                    divisor,
                    granted: granted[0],
                    term,
                };
                findings.extend(oversized_unit(context, duration, *usual, &shortened));
            }
            is_tested = true;
        }

        if lease.renew_at.is_none() {
            break;
        }
        private = Some(lease.private);
    }

    let field = &duration.field;
    if values.is_empty() {
        let expected = format!("a response with `{field}`, which `granted_duration` names");
        findings.push(Finding::new("open and renew", expected, "none"));
    } else if !is_tested && has_other_unit(&values[0], duration.unit) {
        let expected = format!("a `unit` in `granted_duration` that fits `{field}`");
        findings.push(Finding::new(
            "open and renew",
            expected,
            format!("the value {}", values[0]),
        ));
    } else if !is_tested {
        return Err(Skip::Blocked(format!(
            "a shorter lease, because `{field}` is not a plain duration in the declared unit"
        )));
    }

    completed(findings, "1 lease")
}

/// A call for which the service's usual duration was divided.
struct Shortened {
    call: &'static str,
    divisor: u64,
    /// The divided duration in seconds, if the declared unit is right.
    granted: u64,
    term: Term,
}

/// Detects a declared unit that is too large, with which any lease would seem to end in time.
fn oversized_unit(
    context: &Context<'_>,
    duration: &GrantedDuration,
    usual: Term,
    shortened: &Shortened,
) -> Option<Finding> {
    let usual_length = length(usual)?;
    let usual_grant = shortened.granted.saturating_mul(shortened.divisor);
    if duration.unit == TimeUnit::Rfc3339 || usual_length > usual_grant / UNIT_RATIO {
        return None;
    }

    // A lease that does not shrink in proportion may have a limit or a safety margin of its own.
    let scaled_length = length(shortened.term)?.saturating_mul(shortened.divisor);
    let is_proportional = scaled_length.abs_diff(usual_length) < usual_length / 3;

    let field = &duration.field;
    if !is_proportional || usual.ends_at.is_none() {
        context.note(&format!(
            "not covered: a shorter grant, because the lease uses very little of `{field}`; lower that value, or check the `unit` in `granted_duration`"
        ));
        return None;
    }

    Some(Finding::new(
        shortened.call,
        format!("the same unit for `{field}` in the component and in `granted_duration`"),
        format!("a lease of {usual_length} seconds, where the declared unit gives {usual_grant}"),
    ))
}

/// The seconds until a lease ends or, if it has no end, until its renewal.
fn length(term: Term) -> Option<u64> {
    Some(term.ends_at.or(term.renew_at)?.saturating_sub(term.now))
}

/// Whether a number is declared as a time, or a time as a number.
fn has_other_unit(value: &Value, unit: TimeUnit) -> bool {
    match unit {
        TimeUnit::Rfc3339 => value.is_number(),
        _ => value
            .as_str()
            .is_some_and(|text| DateTime::parse_from_rfc3339(text).is_ok()),
    }
}

/// How far a real clock may be ahead of the simulated one, which stopped after `start`. Both are
/// rounded to seconds.
fn drift(start: Instant) -> u64 {
    start.elapsed().as_secs() + 2
}

fn outlives(case: &str, term: Term, end: u64) -> Option<Finding> {
    let last = term.ends_at.max(term.renew_at).filter(|last| *last > end)?;
    let actual = format!("one that lasts at least {} seconds longer", last - end);
    Some(Finding::new(case, "a lease that ends by then", actual))
}

/// Divides the granted duration in every response.
fn shortening(duration: &GrantedDuration, now: u64, divisor: u64, zone: i32) -> Variation {
    let duration = duration.clone();
    Variation::Edited(Box::new(move |field| {
        // Round up, because zero often means "never expires".
        let amount = amount(&duration, field, now)?.div_ceil(divisor);
        Some(match (duration.unit, &field.value) {
            (TimeUnit::Rfc3339, _) => {
                let end = DateTime::from_timestamp((now + amount).try_into().ok()?, 0)?;
                end.with_timezone(&FixedOffset::east_opt(zone)?)
                    .to_rfc3339_opts(SecondsFormat::Secs, true)
                    .into()
            }
            (_, Value::String(_)) => amount.to_string().into(),
            _ => amount.into(),
        })
    }))
}

/// The positive duration in a field, in the declared unit. A time counts in seconds from `now`.
fn amount(duration: &GrantedDuration, field: &Field, now: u64) -> Option<u64> {
    if field.name != duration.field {
        return None;
    }

    let value = &field.value;
    let amount = match duration.unit {
        TimeUnit::Rfc3339 => {
            let end = DateTime::parse_from_rfc3339(value.as_str()?).ok()?;
            u64::try_from(end.timestamp()).ok()?.checked_sub(now)?
        }
        _ => value.as_f64().or_else(|| value.as_str()?.parse().ok())? as u64,
    };

    (amount > 0).then_some(amount)
}

/// The durations in the fields, in seconds, from the shortest to the longest. A login may have one too.
fn granted(duration: &GrantedDuration, fields: &[Field], now: u64) -> Vec<u64> {
    let seconds = |amount: u64| match duration.unit {
        TimeUnit::Nanoseconds => amount.div_ceil(1_000_000_000),
        TimeUnit::Milliseconds => amount.div_ceil(1_000),
        TimeUnit::Seconds | TimeUnit::Rfc3339 => amount,
        TimeUnit::Minutes => amount.saturating_mul(60),
        TimeUnit::Hours => amount.saturating_mul(3_600),
    };

    let mut durations: Vec<_> = fields
        .iter()
        .filter_map(|field| amount(duration, field, now))
        .map(seconds)
        .collect();
    durations.sort_unstable();
    durations
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Field, Variation, shortening};

    #[test]
    fn a_shortened_duration_keeps_its_type_and_never_becomes_zero() {
        for (unit, value, expected) in [
            ("seconds", json!("600"), json!("150")),
            ("seconds", json!(1), json!(1)),
            ("seconds", json!(0), Value::Null),
            ("seconds", json!("1h"), Value::Null),
            (
                "rfc3339",
                json!("1970-01-01T01:00:00Z"),
                json!("1970-01-01T05:45:00+05:30"),
            ),
        ] {
            let duration =
                serde_json::from_value(json!({"field": "ttl", "unit": unit})).expect("valid");
            let Variation::Edited(edit) = shortening(&duration, 0, 4, super::ZONE) else {
                unreachable!()
            };
            let field = Field {
                response: 0,
                name: "ttl".to_owned(),
                value,
            };
            assert_eq!(edit(&field).unwrap_or_default(), expected);
        }
    }
}
