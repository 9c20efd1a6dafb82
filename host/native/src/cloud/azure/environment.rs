//! The endpoints and scopes of Azure's clouds.

use keyhost_http::{Client, Request};
use keyhost_secrets::shown_text;
use serde_json::Value;

use super::inputs::Inputs;
use crate::provider::{Error, Result};
use crate::remote::variable;

struct Cloud {
    names: &'static [&'static str],
    authority: &'static str,
    /// The parent of the `vault` and `managedhsm` domains.
    domain: &'static str,
    oidc_audience: &'static str,
}

static CLOUDS: [Cloud; 5] = [
    Cloud {
        names: &["public", "global", "canary"],
        authority: "https://login.microsoftonline.com",
        domain: "azure.net",
        oidc_audience: "api://AzureADTokenExchange",
    },
    Cloud {
        names: &["usgovernment", "usgovernmentl4", "usgovernmentl5", "dod"],
        authority: "https://login.microsoftonline.us",
        domain: "usgovcloudapi.net",
        oidc_audience: "api://AzureADTokenExchangeUSGov",
    },
    Cloud {
        names: &["china"],
        authority: "https://login.chinacloudapi.cn",
        domain: "azure.cn",
        oidc_audience: "api://AzureADTokenExchangeChina",
    },
    Cloud {
        names: &["bleu"],
        authority: "https://login.sovcloud-identity.fr",
        domain: "sovcloud-api.fr",
        oidc_audience: "api://AzureADTokenExchangeFrance",
    },
    Cloud {
        names: &["delos"],
        authority: "https://login.sovcloud-identity.de",
        domain: "sovcloud-api.de",
        oidc_audience: "api://AzureADTokenExchangeGermany",
    },
];

pub(super) struct Environment {
    pub(super) scope: String,
    pub(super) oidc_audience: &'static str,
    authority: String,
    metadata_host: Option<String>,
}

impl Environment {
    pub(super) fn new(inputs: Inputs<'_>, kms_host: &str) -> Result<Self> {
        let host = kms_host
            .split(':')
            .next()
            .unwrap_or_default()
            .to_ascii_lowercase();
        let metadata_host = inputs.text("metadata_host");
        let hosting = CLOUDS
            .iter()
            .find(|cloud| host.ends_with(&format!(".{}", cloud.domain)));
        let cloud = match inputs.text("environment") {
            Some(name) if metadata_host.is_none() => named(&name)?,
            _ => hosting.unwrap_or(&CLOUDS[0]),
        };
        let domain = hosting.unwrap_or(cloud).domain;
        let resource = match host.split_once('.') {
            Some((_, parent)) if hosting.is_none() && metadata_host.is_some() => parent.to_owned(),
            _ if host.contains(".managedhsm.") => format!("managedhsm.{domain}"),
            _ => format!("vault.{domain}"),
        };
        Ok(Self {
            scope: format!("https://{resource}/.default"),
            oidc_audience: cloud.oidc_audience,
            authority: variable("AZURE_AUTHORITY_HOST")
                .unwrap_or_else(|| cloud.authority.to_owned()),
            metadata_host,
        })
    }

    /// The URL of Microsoft Entra ID. For a custom cloud, it is fetched from `metadata_host`.
    pub(super) fn authority(&self, client: &Client) -> Result<String> {
        let Some(host) = &self.metadata_host else {
            return Ok(self.authority.clone());
        };
        let url = format!("https://{host}/metadata/endpoints?api-version=2023-11-01");
        let response = client.send(&Request::get(&url)?)?;
        let metadata: Value = response.json().unwrap_or_default();
        let endpoint = metadata["authentication"]["loginEndpoint"].as_str();
        endpoint.map(str::to_owned).ok_or_else(|| {
            Error::Failed(format!(
                "metadata_host returned no login endpoint: {}",
                response.summary()
            ))
        })
    }
}

fn named(name: &str) -> Result<&'static Cloud> {
    let lowercase = name.to_ascii_lowercase();
    CLOUDS
        .iter()
        .find(|cloud| cloud.names.contains(&lowercase.as_str()))
        .ok_or_else(|| {
            Error::Configuration(format!(
                "unknown Azure environment \"{}\": expected public, usgovernment, china, bleu or delos",
                shown_text::sanitize(name)
            ))
        })
}
