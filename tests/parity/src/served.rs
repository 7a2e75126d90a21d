//! [`Served`]: the versions of each API that Ottla serves, and those of them that have no conversation.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use crate::files;
use crate::pattern::Pattern;
use crate::protocol::Protocol;
use crate::script::Conversation;
use crate::subject::Subject;
use crate::value::Value;
use crate::versions::Versions;

#[derive(Debug)]
pub(crate) struct Served {
    by_key: BTreeMap<i16, Versions>,
}

impl Served {
    /// Reads a node's response to ApiVersions. The page that is generated from the handlers corrects it: a node advertises telemetry only
    /// while there is a subscription, and Produce from version 0.
    pub(crate) fn new(api_versions: &Value) -> Result<Served> {
        let mut by_key = BTreeMap::new();
        for api in api_versions.get("apiKeys").elements() {
            let versions = Versions { first: api.get("minVersion").to()?, last: api.get("maxVersion").to()? };
            by_key.insert(api.get("apiKey").to()?, versions);
        }
        let row = Pattern::fixed(r"^\| \w+ \| (\d+) \| (\d+(?: to \d+)?)");
        for [key, versions] in files::read("../../docs/reference/apis.md")?.lines().filter_map(|line| row.groups(line))
        {
            by_key.insert(key.parse()?, versions.replace(" to ", "-").parse()?);
        }
        Ok(Served { by_key })
    }

    /// The subject's versions that are served.
    pub(crate) fn versions(&self, subject: &Subject<'_>) -> Vec<i16> {
        let served = subject.api.map_or(Some(&Versions::ALL), |api| self.by_key.get(&api.key));
        subject.versions.iter().copied().filter(|version| served.is_some_and(|it| it.contains(*version))).collect()
    }

    /// Returns a line for each served version in which no conversation has a recorded answer.
    pub(crate) fn gaps<'c>(
        &self,
        protocol: &Protocol,
        conversations: impl Iterator<Item = &'c Conversation>,
    ) -> Result<Vec<String>> {
        let mut covered = BTreeSet::new();
        for conversation in conversations {
            let subject = Subject::of(conversation, protocol)?;
            let mut answered = conversation.steps.iter().filter(|step| !step.answer.is_empty());
            if let Some(api) = answered.find_map(|step| subject.api_of(step)) {
                covered.extend(subject.versions.iter().map(|version| (api.name.as_str(), *version)));
            }
        }
        let mut gaps = Vec::new();
        for (key, versions) in &self.by_key {
            let api = protocol.apis.iter().find(|api| api.key == *key);
            let name = api.map_or(format!("API {key} in version"), |api| api.name.clone());
            let missing = versions.iter().filter(|version| !covered.contains(&(name.as_str(), *version)));
            gaps.extend(missing.map(|version| format!("{name} {version} has no conversation")));
        }
        Ok(gaps)
    }
}
