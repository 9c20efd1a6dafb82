//! Turns the nested errors of reqwest, hyper and rustls into one message.

use std::error::Error as StdError;
use std::io;
use std::iter::successors;

use keyhost_secrets::message::Message;
use keyhost_secrets::shown_text::Redactions;
use rustls::{AlertDescription, CertificateError};

use crate::error::{Error, ErrorKind};

type Cause = dyn StdError + 'static;

pub(super) fn explain(error: &io::Error, peer: &str, secrets: &Redactions) -> Error {
    let causes = || successors(Some(error as &Cause), |cause| source(*cause));
    let tls = causes().find_map(|cause| cause.downcast_ref::<rustls::Error>());
    let timed_out = causes()
        .filter_map(|cause| cause.downcast_ref())
        .any(reqwest::Error::is_timeout);
    let kind = match tls {
        Some(rustls::Error::InvalidCertificate(_)) => ErrorKind::Certificate,
        Some(_) => ErrorKind::Tls,
        None if timed_out => ErrorKind::Timeout,
        None if error.kind() == io::ErrorKind::FileTooLarge => ErrorKind::TooLarge,
        None => ErrorKind::Connection,
    };
    let root = causes().last().unwrap_or(error);
    let message = secrets.sanitize(&match kind {
        ErrorKind::Timeout => format!("request to {peer} timed out"),
        _ => format!("request to {peer} failed: {root}"),
    });
    Error::new(kind, Message::new(message).or_help(tls.and_then(help)))
}

/// The next error in the chain. Unlike `io::Error::source`, it does not skip the error that an
/// `io::Error` wraps.
fn source(error: &Cause) -> Option<&Cause> {
    match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as &Cause),
        None => error.source(),
    }
}

fn help(error: &rustls::Error) -> Option<&'static str> {
    match error {
        rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            Some("if the server uses a private CA, configure that CA's certificate")
        }
        rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => {
            Some("the server requires a client certificate")
        }
        rustls::Error::InvalidMessage(_) => Some("check that this port serves https, not http"),
        _ => None,
    }
}
