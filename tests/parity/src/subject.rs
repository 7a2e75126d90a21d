//! [`Subject`]: the API that the title of a conversation names.

use std::sync::LazyLock;

use anyhow::Result;

use crate::pattern::Pattern;
use crate::protocol::{Api, Protocol};
use crate::script::{Conversation, Step};
use crate::versions::Versions;

static TITLE: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"^([A-Z]\w+)(?: ([\d+-]+))?: "));

/// An API, and the versions in which the conversation is played. Without an API, it is played once.
#[derive(Debug)]
pub(crate) struct Subject<'p> {
    pub(crate) api: Option<&'p Api>,
    pub(crate) versions: Vec<i16>,
}

impl<'p> Subject<'p> {
    pub(crate) fn of(conversation: &Conversation, protocol: &'p Protocol) -> Result<Subject<'p>> {
        let Some([name, range]) = TITLE.groups(&conversation.title) else {
            return Ok(Subject { api: None, versions: vec![0] });
        };
        let api = protocol.api(name)?;
        let range = if range.is_empty() { Versions::ALL } else { range.parse()? };
        Ok(Subject { api: Some(api), versions: api.versions.iter().filter(|it| range.contains(*it)).collect() })
    }

    /// Returns the API if the step is a request or a late response in the version that is played.
    pub(crate) fn api_of(&self, step: &Step) -> Option<&'p Api> {
        self.api.filter(|api| step.text.starts_with(&format!("{} {{", api.name)) || step.text == "await")
    }
}
