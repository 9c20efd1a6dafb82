//! Authentication schemes.

/// How the host authenticates a request. The component never sees the credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Authentication {
    /// No credentials, or only a client certificate.
    None,
    /// A token in `Authorization: Bearer`.
    Bearer,
    /// A user name and a password in `Authorization: Basic`.
    Basic,
    /// A token in the header `X-Auth-Token`.
    XAuthToken,
    /// A token in the header `X-API-Key`.
    XApiKey,
    /// A token in the header `x-ncp-ocapi-token`.
    XNcpOcapiToken,
    /// A token in the body field `token`.
    BodyToken,
    /// Exoscale's request signature.
    Exoscale,
    /// Oracle Cloud's request signature.
    Oci,
    /// A token in the header `X-Token-Auth`.
    XTokenAuth,
}

impl Authentication {
    /// The scheme's name in the plugin API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Bearer => "bearer",
            Self::Basic => "basic",
            Self::XAuthToken => "x-auth-token",
            Self::XApiKey => "x-api-key",
            Self::XNcpOcapiToken => "x-ncp-ocapi-token",
            Self::BodyToken => "body-token",
            Self::Exoscale => "exoscale",
            Self::Oci => "oci",
            Self::XTokenAuth => "x-token-auth",
        }
    }
}
