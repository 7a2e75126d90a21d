//! [`Changes`]: the options of `kafka-configs.sh --alter`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context as _;
use ottla_settings::Operation;

use crate::cli::connect::client_settings::read_properties;

const FORMAT: &str = "Invalid entity config: all configs to be added must be in the format \"key=val\" or \"key=[val1,val2]\" to group \
                      values which contain commas.";

/// The configs to add and to delete.
#[derive(Debug, clap::Args)]
#[group(id = "changes")]
pub(super) struct Changes {
    /// Configs to set, as in k1=v1,k2=[v2,v3]
    #[arg(long, value_name = "SETTINGS", conflicts_with = "add_config_file")]
    add_config: Option<String>,

    /// A properties file of configs to set
    #[arg(long, value_name = "FILE")]
    add_config_file: Option<PathBuf>,

    /// Configs to delete, as in k1,k2
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    delete_config: Vec<String>,
}

impl Changes {
    /// The operation for each setting. Errors: the file cannot be read, or the settings are malformed.
    pub(super) fn operations(&self) -> anyhow::Result<Vec<(String, Operation)>> {
        let added = match (&self.add_config, &self.add_config_file) {
            (Some(text), _) => parse(text).context(FORMAT)?,
            (None, Some(file)) => read_properties(file)?,
            (None, None) => BTreeMap::new(),
        };
        let deleted = self.delete_config.iter().map(|name| (name.trim().to_owned(), Operation::Delete));
        Ok(added.into_iter().map(|(name, value)| (name, Operation::Set(value))).chain(deleted).collect())
    }
}

/// Reads the value of `--add-config`, in which commas between square brackets separate no settings.
fn parse(text: &str) -> Option<BTreeMap<String, String>> {
    let mut depth = 0;
    let settings = text.split_terminator(|character| {
        depth += i32::from(character == '[') - i32::from(character == ']');
        character == ',' && depth == 0
    });
    let pair = |setting: &str| {
        let (name, value) = setting.split_once('=')?;
        let value = value.trim();
        let value = value.strip_prefix('[').map_or(Some(value), |grouped| grouped.strip_suffix(']'))?;
        Some((name.trim().to_owned(), value.trim().to_owned()))
    };
    settings.map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_group_values_with_commas() {
        let parsed = parse("a=1, b = [x,y],c=,match=[client_id=[a-z]+,d=e]").unwrap();
        assert_eq!(format!("{parsed:?}"), r#"{"a": "1", "b": "x,y", "c": "", "match": "client_id=[a-z]+,d=e"}"#);
        assert_eq!((parse("b=x,y"), parse("b=[x,y")), (None, None));
    }
}
