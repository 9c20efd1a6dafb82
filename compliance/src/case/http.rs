//! The HTTP requests that an example or the mock lists, and how a component's requests are matched
//! with them.

use std::collections::BTreeMap;
use std::iter;
use std::sync::Arc;

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri};
use keyhost_sandbox::observer::PROXY_PAGE;
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

use super::pattern::{Matcher, Values};
use crate::compare::{self, Difference};

const MAXIMUM_HEADERS: usize = 100;

/// The media type of a form.
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";

/// A request, and the service's response.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    /// The position of a `[[service]]` entry in the case file, in bytes.
    #[serde(skip)]
    pub(super) offset: usize,
    /// The method, and a path on `{{mock}}` or a URL, with any query: `GET /v1/keys/*?version=2`.
    #[schemars(with = "String")]
    pub(crate) request: Target,
    /// Every field of a JSON object or form in the request's body. Any other body is the field `body`.
    /// Without this setting, the body is not checked.
    pub(crate) fields: Option<Map<String, Value>>,
    /// Any of the request's headers.
    #[serde(default, deserialize_with = "headers")]
    #[schemars(with = "BTreeMap<String, String>")]
    headers: HeaderMap,
    /// The response's status, 200 by default.
    #[serde(default, deserialize_with = "status")]
    #[schemars(with = "u16")]
    pub(crate) status: StatusCode,
    /// The response's body.
    #[serde(default)]
    pub(crate) response: String,
    /// The response's headers. The default `content-type` is `application/json`.
    #[serde(default, deserialize_with = "headers")]
    #[schemars(with = "BTreeMap<String, String>")]
    response_headers: HeaderMap,
    /// Only in `[[service]]`: another entry, which exists once this one has responded. Each
    /// `{name}` in it keeps its value.
    #[serde(default, deserialize_with = "follower")]
    #[schemars(with = "Option<Entry>")]
    pub(crate) then: Option<Arc<Entry>>,
}

impl Entry {
    /// This entry, its `then`, and so on.
    pub(crate) fn with_followers(&self) -> impl Iterator<Item = &Self> {
        iter::successors(Some(self), |entry| entry.then.as_deref())
    }

    /// Replaces the response by a page of HTML with status 200, which lacks the service's headers.
    pub(crate) fn respond_with_proxy_page(&mut self) {
        let media_type = (CONTENT_TYPE, HeaderValue::from_static("text/html"));
        self.status = StatusCode::OK;
        self.response_headers = HeaderMap::from_iter([media_type]);
        PROXY_PAGE.clone_into(&mut self.response);
    }

    /// The length of the entry's text in bytes, without its `then`.
    pub(super) fn size(&self) -> usize {
        let fields = Value::from(self.fields.clone()).to_string();
        let headers: usize = iter::chain(&self.headers, &self.response_headers)
            .map(|(name, value)| name.as_str().len() + value.len())
            .sum();
        self.request.text.len() + fields.len() + headers + self.response.len()
    }

    /// The strings of the request in which a name captures or matches a value.
    pub(crate) fn request_patterns(&self) -> [String; 3] {
        [
            self.request.text.clone(),
            Value::from(self.fields.clone()).to_string(),
            Value::from(header_values(&self.headers)).to_string(),
        ]
    }

    /// The strings of the response in which a name stands for a value.
    pub(crate) fn response_patterns(&self) -> [String; 2] {
        let headers = Value::from(header_values(&self.response_headers));
        [self.response.clone(), headers.to_string()]
    }

    /// Matches a request with a `[[service]]` entry, some of whose names have `known` values.
    /// Returns those together with the values that it captures.
    pub(crate) fn capture(&self, sent: &Sent, known: &Values) -> Option<Values> {
        let own = &self.request;
        let mut matcher = Matcher::new(known);
        let is_match = self.has_method_and_server(sent)
            && matcher.matches(&own.segments, &sent.target.segments)
            && matcher.matches_all(&own.query, &sent.target.query)
            && self
                .fields
                .as_ref()
                .is_none_or(|fields| matcher.matches_all(fields, &sent.fields))
            && matcher.matches_listed(&header_values(&self.headers), &sent.headers);
        is_match.then(|| matcher.into_values())
    }

    /// Whether the request has the same method, server and path.
    pub(crate) fn has_route(&self, sent: &Sent) -> bool {
        self.has_method_and_server(sent)
            && compare::matches(&self.request.segments, &sent.target.segments)
    }

    fn has_method_and_server(&self, sent: &Sent) -> bool {
        let own = &self.request;
        let target = &sent.target;
        own.method == target.method
            && (own.origin == target.origin || own.origin.is_none() && sent.is_for_mock)
    }

    /// How much of a request with the same route this entry states.
    pub(crate) fn similarity(&self, sent: &Sent) -> usize {
        usize::from(self.request.segments == sent.target.segments)
            + compare::count_equal(&self.request.query, &sent.target.query)
            + self
                .fields
                .as_ref()
                .map_or(0, |fields| compare::count_equal(fields, &sent.fields))
    }

    /// Whether the request matches, and has no body that this entry leaves unchecked.
    pub(crate) fn matches_fully(&self, sent: &Sent) -> bool {
        (self.fields.is_some() || sent.fields.is_empty()) && self.compare(sent).is_ok()
    }

    pub(crate) fn compare(&self, sent: &Sent) -> Result<(), Difference> {
        let request = format!("the request {}", self.request.text);
        if !self.has_route(sent) {
            return Err(Difference::new(request, &sent.target.text));
        }

        compare::exactly("query parameter", &self.request.query, &sent.target.query)
            .and_then(|()| match &self.fields {
                Some(fields) => compare::exactly("field", fields, &sent.fields),
                None => Ok(()),
            })
            .and_then(|()| compare::listed("header", &header_values(&self.headers), &sent.headers))
            .map_err(|difference| difference.within(&format!("in {request}")))
    }

    pub(crate) fn respond(&self) -> Response<Vec<u8>> {
        let mut response = Response::new(self.response.clone().into_bytes());
        *response.status_mut() = self.status;
        response
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response.headers_mut().extend(self.response_headers.clone());
        response
    }
}

fn follower<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Arc<Entry>>, D::Error> {
    Ok(Some(Arc::new(Entry::deserialize(deserializer)?)))
}

fn status<'de, D: Deserializer<'de>>(deserializer: D) -> Result<StatusCode, D::Error> {
    StatusCode::from_u16(u16::deserialize(deserializer)?).map_err(de::Error::custom)
}

fn headers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<HeaderMap, D::Error> {
    let written = BTreeMap::<String, String>::deserialize(deserializer)?;
    if written.len() > MAXIMUM_HEADERS {
        return Err(de::Error::custom(format!(
            "expected at most {MAXIMUM_HEADERS} headers"
        )));
    }

    let mut headers = HeaderMap::new();
    for (name, value) in written {
        let name: http::HeaderName = name.parse().map_err(de::Error::custom)?;
        headers.append(name, value.parse().map_err(de::Error::custom)?);
    }
    Ok(headers)
}

/// A method and a URL, decoded so that equivalent escapes are equal.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Target {
    pub(crate) text: String,
    pub(crate) method: String,
    pub(crate) origin: Option<String>,
    pub(crate) segments: Value,
    pub(crate) query: Map<String, Value>,
}

impl Target {
    fn new(method: &str, url: &Uri) -> Self {
        Self {
            text: format!("{method} {url}"),
            method: method.to_owned(),
            origin: origin(url),
            segments: url
                .path()
                .split('/')
                .map(|segment| percent_decode_str(segment).decode_utf8_lossy())
                .collect(),
            query: form(url.query().unwrap_or_default().as_bytes()),
        }
    }
}

impl TryFrom<String> for Target {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let words: Vec<_> = text.split_whitespace().collect();
        if let [method, url] = words[..]
            && method.bytes().all(|byte| byte.is_ascii_uppercase())
            && let Ok(url) = url.parse::<Uri>()
            && url.path().starts_with('/')
        {
            return Ok(Self::new(method, &url));
        }

        Err("expected a method and a percent-encoded path or URL, such as \"GET /v1/token\"")
    }
}

pub(crate) fn origin(url: &Uri) -> Option<String> {
    let origin = format!("{}://{}", url.scheme()?, url.authority()?);
    Some(origin.trim_end_matches(":443").to_lowercase())
}

/// A request of the component.
pub(crate) struct Sent {
    pub(crate) target: Target,
    pub(crate) body: String,
    pub(crate) is_for_mock: bool,
    pub(crate) fields: Map<String, Value>,
    pub(crate) headers: Map<String, Value>,
}

impl Sent {
    /// `mock` is the URL for which `{{mock}}` stands.
    pub(crate) fn new(request: &Request<Vec<u8>>, mock: &str) -> Self {
        let body = request.body();
        let fields = if declares_form(request.headers()) || body.is_empty() {
            form(body)
        } else {
            serde_json::from_slice(body)
                .unwrap_or_else(|_| by_name([("body", String::from_utf8_lossy(body))]))
        };

        let mut target = Target::new(request.method().as_str(), request.uri());
        target.text = target.text.replacen(&format!(" {mock}/"), " /", 1);

        Self {
            is_for_mock: mock
                .parse()
                .is_ok_and(|mock| origin(&mock) == target.origin),
            target,
            body: String::from_utf8_lossy(body).into_owned(),
            fields,
            headers: header_values(request.headers()),
        }
    }
}

pub(crate) fn declares_form(headers: &HeaderMap) -> bool {
    let media_type = headers.get(CONTENT_TYPE);
    media_type.is_some_and(|name| name.as_bytes().starts_with(FORM.as_bytes()))
}

pub(crate) fn form(text: &[u8]) -> Map<String, Value> {
    by_name(url::form_urlencoded::parse(text))
}

fn header_values(headers: &HeaderMap) -> Map<String, Value> {
    by_name(
        headers
            .iter()
            .map(|(name, value)| (name, String::from_utf8_lossy(value.as_bytes()))),
    )
}

/// A name that is repeated gets the list of its values.
fn by_name(
    pairs: impl IntoIterator<Item = (impl ToString, impl Into<Value>)>,
) -> Map<String, Value> {
    let mut map = Map::new();
    for (name, value) in pairs {
        match map.entry(name.to_string()).or_insert(Value::Null) {
            absent @ Value::Null => *absent = value.into(),
            Value::Array(values) => values.push(value.into()),
            first => *first = Value::from([first.take(), value.into()]),
        }
    }
    map
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Entry, Request, Sent};
    use crate::mutate::Mutator;

    #[test]
    fn a_value_matches_only_itself_in_every_encoding() {
        let mut random = Mutator::new(1, "{}");
        let escape =
            |text: &str| String::from_iter(text.bytes().map(|byte| format!("%{byte:02x}")));
        for _ in 0..200 {
            let value = String::from_iter((0..8).map(|_| char::from(random.byte()))) + "z";
            let line = format!("POST /{0}?q={0}", escape(&value).to_uppercase());
            let entry = json!({ "request": line, "fields": { "f": value } });
            let entry: Entry = serde_json::from_value(entry).expect("valid");
            for changed in 0..4 {
                let [path, query, field] =
                    [1, 2, 3].map(|part| value.repeat(1 + usize::from(part == changed)));
                let url = format!("https://a.invalid/{}?q={}", escape(&path), escape(&query));
                for (media_type, body) in [
                    ("application/json", json!({ "f": field }).to_string()),
                    (
                        "application/x-www-form-urlencoded",
                        format!("f={}", escape(&field)),
                    ),
                ] {
                    let request = Request::post(&url).header("content-type", media_type);
                    let sent = Sent::new(
                        &request.body(body.into()).expect("valid"),
                        "https://a.invalid",
                    );
                    assert_eq!(entry.compare(&sent).is_ok(), changed == 0, "{url}");
                }
            }
        }
    }
}
