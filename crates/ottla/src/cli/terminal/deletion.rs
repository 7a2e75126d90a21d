//! [`Deletion`]: the outcome of deleting a topic, a group or a user, and its output.

use anyhow::bail;
use ottla_admin::Rejection;
use ottla_protocol::ErrorCode;
use serde::{Serialize, Serializer};

use super::output::Output;

/// The kind of a deleted resource.
#[derive(Debug, Clone, Copy)]
pub(in crate::cli) enum Kind {
    Topic,
    Group,
    User,
}

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Kind::Topic => "topic",
            Kind::Group => "group",
            Kind::User => "user",
        }
    }

    /// The error code for a name that does not exist.
    fn missing(self) -> ErrorCode {
        match self {
            Kind::Topic => ErrorCode::UnknownTopicOrPartition,
            Kind::Group => ErrorCode::GroupIdNotFound,
            Kind::User => ErrorCode::ResourceNotFound,
        }
    }
}

/// The outcome for one name. If it is neither deleted nor an error, there was nothing to delete.
#[derive(Debug)]
pub(in crate::cli) struct Deletion {
    kind: Kind,
    name: String,
    deleted: bool,
    error: Option<String>,
}

impl Deletion {
    /// The outcome for `name`, where `rejection` is the broker's error if there was one. With `if_exists` it is no error that the name does
    /// not exist.
    pub(in crate::cli) fn new(kind: Kind, name: String, rejection: Option<Rejection>, if_exists: bool) -> Deletion {
        let deleted = rejection.is_none();
        let is_tolerated = |rejection: &Rejection| if_exists && rejection.code() == Some(kind.missing());
        let error = rejection.filter(|rejection| !is_tolerated(rejection)).map(|rejection| rejection.to_string());
        Deletion { kind, name, deleted, error }
    }

    fn text(&self) -> Option<String> {
        let (kind, name) = (self.kind.word(), &self.name);
        match (&self.error, self.deleted) {
            (Some(_), _) => None,
            (None, true) => Some(format!("deleted {kind} {name}\n")),
            (None, false) => Some(format!("{kind} {name} does not exist\n")),
        }
    }

    fn failure(&self) -> Option<String> {
        self.error.as_ref().map(|error| format!("{} {}: {error}", self.kind.word(), self.name))
    }
}

/// Written as `{"topic": …, "deleted": …}`, with the `error` if there is one.
impl Serialize for Deletion {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap as _;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry(self.kind.word(), &self.name)?;
        map.serialize_entry("deleted", &self.deleted)?;
        if let Some(error) = &self.error {
            map.serialize_entry("error", error)?;
        }
        map.end()
    }
}

/// Shows the names that were deleted or did not have to be. Errors: the failures, in one message.
pub(in crate::cli) fn show(deletions: &[Deletion], output: Output) -> anyhow::Result<()> {
    let human: String = deletions.iter().filter_map(Deletion::text).collect();
    output.show(&deletions, &human)?;
    let failures: Vec<String> = deletions.iter().filter_map(Deletion::failure).collect();
    match failures.is_empty() {
        true => Ok(()),
        false => bail!(failures.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deletion(code: i16, if_exists: bool) -> Deletion {
        Deletion::new(Kind::Group, "g".to_owned(), Rejection::of(code, None), if_exists)
    }

    #[test]
    fn a_missing_name_fails_unless_it_may_be_missing() {
        let missing = ErrorCode::GroupIdNotFound.code();
        assert!(deletion(missing, false).failure().unwrap().starts_with("group g: "));
        let fine = deletion(missing, true);
        assert_eq!((fine.failure(), fine.text().as_deref()), (None, Some("group g does not exist\n")));
        assert!(deletion(ErrorCode::NonEmptyGroup.code(), true).failure().is_some());
    }

    #[test]
    fn json_names_the_kind_and_has_an_error_only_where_there_is_one() {
        let json = |deletion| serde_json::to_string(&deletion).unwrap();
        assert_eq!(json(deletion(0, false)), r#"{"group":"g","deleted":true}"#);
        assert!(json(deletion(ErrorCode::NonEmptyGroup.code(), false)).contains(r#""deleted":false,"error":""#));
    }
}
