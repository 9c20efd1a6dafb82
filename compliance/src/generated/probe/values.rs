//! Records the decisions of credentials helpers and ephemeral resources.

use keyhost_policy::host_name::HostName;
use keyhost_sandbox::plugins::credentials_helper::Change;

use super::{Call, Refusal, Response};
use crate::case::Cases;
use crate::hosted::{self, START};

/// The maximum number of the case file's hosts that a helper is asked about for each block.
const MAXIMUM_HOSTS: usize = 3;

/// The hosts to ask a credentials helper about.
pub(super) fn hosts(cases: Option<&Cases>) -> Vec<String> {
    let Some(case) = cases.and_then(|cases| cases.helper.as_ref()) else {
        return Vec::new();
    };
    // Prefer hosts with different answers.
    let mut hosts: Vec<_> = case.answers.iter().collect();
    hosts.dedup_by_key(|(_, answer)| **answer);
    let hosts = hosts.into_iter().take(MAXIMUM_HOSTS);
    let mut hosts: Vec<_> = hosts.map(|(host, _)| host.clone()).collect();
    let first = hosts
        .first()
        .map_or("example.com", String::as_str)
        .to_owned();
    hosts.push(format!("sub.{first}"));
    if !hosts.contains(&first) {
        hosts.insert(0, first);
    }
    hosts
}

pub(super) fn tokens(call: &Call<'_>) -> Result<Response, Refusal> {
    let (lone, mut results) = (call.lone(), String::new());
    let hosts = call.probe.hosts.iter();
    for (index, host) in hosts
        .filter_map(|host| host.parse::<HostName>().ok())
        .enumerate()
    {
        let answer = match call.run(|| lone.get(&call.settings, &host)) {
            // A helper that cannot even build its request does not work with this block.
            Err(refusal) if index == 0 && call.probe.uses_network() && call.request().is_none() => {
                return Err(refusal);
            }
            result => call.tolerate(result)?,
        };
        results += &format!("{answer:?}");
        for change in [Change::Store, Change::Forget]
            .into_iter()
            .filter(|_| index == 0)
        {
            let allowed = call.tolerate(call.run(|| lone.allows(&call.settings, &host, change)))?;
            results += &format!("{allowed:?}");
        }
    }
    Ok(call.response(&results, None))
}

pub(super) fn lease(call: &Call<'_>) -> Result<Response, Refusal> {
    let bucket = hosted::temporary_bucket().map_err(|failure| Refusal::Limit(failure.message))?;
    let component = call.component.clone().with_bucket(bucket.clone());
    let lone = keyhost::lone_component::LoneComponent::new(&component, call.probe.descriptor);
    let (mut results, lease) = match call.run(|| lone.describe_opening(&call.settings, START)) {
        Ok(opened) => opened,
        Err(Refusal::Failed(message)) if call.request().is_some() => {
            call.recorder.remark([message]);
            return Ok(call.response("", None));
        }
        Err(refusal) => return Err(refusal),
    };
    results += &format!("{:?}", hosted::records(&bucket));
    if let Some(time) = lease.renew_at {
        let renewed = call.tolerate(call.run(|| component.renew(&lease.private, time)))?;
        results += &format!("{renewed:?}");
    }
    let closed = call.tolerate(call.run(|| component.close(&lease.private)))?;
    Ok(call.response(&format!("{results}{closed:?}"), None))
}
