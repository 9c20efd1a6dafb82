//! Stands between a component and the mock, to record the requests and vary the responses.

use std::sync::{Mutex, MutexGuard, PoisonError};

use keyhost_sandbox::observer::{Observer, Outage};
use serde_json::Value;

use crate::hosted::record_secret;

/// Failures that say nothing about a token or lease. A service may use the other statuses below 500
/// for one that does not exist.
pub(crate) const OUTAGES: [(Outage, &str); 4] = [
    (Outage::Unreachable, "is unreachable"),
    (Outage::Status(429), "returns status 429"),
    (Outage::Status(500), "returns status 500"),
    (Outage::Status(503), "returns status 503"),
];

/// How many of a call's requests are each tried as the first one to fail.
pub(crate) const MAXIMUM_CUTS: u64 = 8;

/// The service of one component. Its checks run one at a time, so they can share it.
#[derive(Default)]
pub(crate) struct Service(Mutex<State>);

#[derive(Default)]
struct State {
    variation: Variation,
    requests: u64,
    successes: u64,
    /// `None` outside [`Service::watch`].
    traffic: Option<Traffic>,
}

/// How the responses differ from the mock's.
#[derive(Default)]
pub(crate) enum Variation {
    #[default]
    None,
    /// This many requests reach the mock, and all later ones fail.
    FailsAfter(u64, Outage),
    /// Like `FailsAfter`, but the later requests reach the mock too, so that a logout takes effect.
    LosesAfter(u64, Outage),
    /// The JSON fields of this name are divided by this number.
    Divided(String, u64),
}

impl Variation {
    /// Fails a call after `count` requests. The first may be a login, whose response must not be lost.
    pub(crate) fn cut(count: u64, outage: Outage) -> Self {
        match count {
            0 => Self::FailsAfter(0, outage),
            _ => Self::LosesAfter(count, outage),
        }
    }
}

/// What passed through the service.
#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) requests: u64,
    /// The URL, headers and body of each request that reached the mock.
    pub(crate) sent: Vec<String>,
    /// The largest value that [`Variation::Divided`] left.
    pub(crate) quotient: Option<u64>,
}

impl Service {
    /// Makes a call with varied responses.
    pub(crate) fn watch<T>(&self, variation: Variation, call: impl FnOnce() -> T) -> (T, Traffic) {
        self.vary(variation);
        self.state().traffic = Some(Traffic::default());
        let result = call();
        self.vary(Variation::None);
        (result, self.state().traffic.take().unwrap_or_default())
    }

    pub(crate) fn vary(&self, variation: Variation) {
        self.state().variation = variation;
    }

    /// How many requests the component has started.
    pub(crate) fn requests(&self) -> u64 {
        self.state().requests
    }

    /// How many of them had a 2xx response.
    pub(crate) fn successes(&self) -> u64 {
        self.state().successes
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Service {
    fn secret(&self, secret: &[u8]) {
        record_secret(secret);
    }

    fn outage(&self) -> Option<Outage> {
        let mut state = self.state();
        state.requests += 1;
        state.traffic.iter_mut().for_each(|it| it.requests += 1);
        match &mut state.variation {
            Variation::FailsAfter(0, outage) => return Some(*outage),
            Variation::FailsAfter(count, _) => *count -= 1,
            _ => {}
        }
        None
    }

    fn lost_response(&self) -> Option<Outage> {
        match &mut self.state().variation {
            Variation::LosesAfter(0, outage) => return Some(*outage),
            Variation::LosesAfter(count, _) => *count -= 1,
            _ => {}
        }
        None
    }

    fn is_down(&self) -> bool {
        matches!(
            self.state().variation,
            Variation::FailsAfter(..) | Variation::LosesAfter(..)
        )
    }

    fn exchange(&self, request: &str, body: &[u8]) -> Option<Vec<u8>> {
        let state = &mut *self.state();
        let traffic = state.traffic.as_mut()?;
        traffic.sent.push(request.to_owned());
        let Variation::Divided(field, divisor) = &state.variation else {
            return None;
        };
        let mut body = serde_json::from_slice(body).ok()?;
        let quotient = divide(&mut body, field, *divisor)?;
        traffic.quotient = traffic.quotient.max(Some(quotient));
        Some(body.to_string().into_bytes())
    }

    fn response(&self, status: u16) {
        self.state().successes += u64::from((200..300).contains(&status));
    }
}

/// Divides the positive numbers in the fields of this name, at any depth, and returns the largest
/// result. It rounds up, because zero often means "never expires".
fn divide(value: &mut Value, field: &str, divisor: u64) -> Option<u64> {
    let own = value.get_mut(field).and_then(|value| {
        let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
        let quotient = (number.filter(|it| *it >= 1.0)? as u64).div_ceil(divisor);
        *value = match value {
            Value::String(_) => quotient.to_string().into(),
            _ => quotient.into(),
        };
        Some(quotient)
    });
    let children = match value {
        Value::Array(items) => Vec::from_iter(items),
        Value::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    };
    (children.into_iter().map(|it| divide(it, field, divisor))).fold(own, Option::max)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::divide;

    #[test]
    fn a_divided_duration_keeps_its_type_and_never_becomes_zero() {
        let mut response =
            json!({"ttl": 0, "a": [{"ttl": "600"}, {"ttl": 1}, {"ttl": "1h"}], "b": 8});
        assert_eq!(divide(&mut response, "ttl", 4), Some(150));
        assert_eq!(
            response,
            json!({"ttl": 0, "a": [{"ttl": "150"}, {"ttl": 1}, {"ttl": "1h"}], "b": 8})
        );
    }
}
