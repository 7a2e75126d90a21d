//! The subjects that a call may name.

use ottla_protocol::registry::{Call, Candidate, Error, ErrorKind};
use ottla_schema::limits::TEXT_BYTES_MAX;

/// The longest subject, in bytes: enough for a topic's name and a record's.
const SUBJECT_BYTES_MAX: usize = 512;

/// The qualifiers of the default context, and of all contexts. There is only the default one.
const DEFAULT_CONTEXT: &str = ":.:";
const ALL_CONTEXTS: &str = ":*:";

/// Checks the subjects and sizes in `call`, and brings equivalent spellings into one form. Errors: `InvalidSubject`,
/// `TooLarge`.
pub(super) fn admit(call: &mut Call) -> Result<(), Error> {
    match call {
        Call::IsInUse | Call::ForeignEnds { .. } | Call::GetSchema(_) | Call::Uses { .. } | Call::MaxId => Ok(()),
        Call::Register { candidate, imported } => {
            // Clients send 0 or -1 for none.
            imported.id = imported.id.filter(|id| id.0 > 0);
            imported.version = imported.version.filter(|version| *version > 0);
            admit_candidate(candidate)
        }
        Call::LookUp { candidate, .. } | Call::Check { candidate, .. } => admit_candidate(candidate),
        Call::ListSubjects { prefix, .. } | Call::ListSchemas { prefix, .. } => {
            strip(prefix, ALL_CONTEXTS);
            admit_prefix(prefix)
        }
        Call::ListVersions { subject, .. }
        | Call::Confirm { subject, .. }
        | Call::GetVersion { subject, .. }
        | Call::ReferencedBy { subject, .. }
        | Call::DeleteSubject { subject, .. }
        | Call::DeleteVersion { subject, .. } => admit_subject(subject),
        Call::GetConfig { subject, .. }
        | Call::SetConfig { subject, .. }
        | Call::DeleteConfig { subject }
        | Call::GetMode { subject, .. }
        | Call::SetMode { subject, .. }
        | Call::DeleteMode { subject } => subject.as_mut().map_or(Ok(()), admit_subject),
    }
}

fn admit_candidate(Candidate { subject, definition, .. }: &mut Candidate) -> Result<(), Error> {
    admit_subject(subject)?;
    if definition.text.len() > TEXT_BYTES_MAX {
        let message = format!("The schema has {} bytes, and the limit is {TEXT_BYTES_MAX}", definition.text.len());
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    definition.references.iter_mut().try_for_each(|reference| admit_subject(&mut reference.subject))
}

fn admit_subject(subject: &mut String) -> Result<(), Error> {
    admit_prefix(subject)?;
    if subject.is_empty() { Err(invalid("it is empty")) } else { Ok(()) }
}

fn admit_prefix(subject: &mut String) -> Result<(), Error> {
    strip(subject, DEFAULT_CONTEXT);
    if subject.len() > SUBJECT_BYTES_MAX {
        Err(invalid(&format!("it has {} bytes, and the limit is {SUBJECT_BYTES_MAX}", subject.len())))
    } else if subject.contains(char::is_control) {
        Err(invalid("it has a control character"))
    } else if subject.starts_with(":.") || subject.starts_with(ALL_CONTEXTS) {
        Err(invalid(&format!("'{subject}' names a context, and contexts are not supported")))
    } else {
        Ok(())
    }
}

fn strip(subject: &mut String, qualifier: &str) {
    if subject.starts_with(qualifier) {
        subject.drain(..qualifier.len());
    }
}

fn invalid(reason: &str) -> Error {
    Error::new(ErrorKind::InvalidSubject, format!("Invalid subject: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_context_and_printable_names_are_admitted() {
        let admitted = |subject: &str| {
            let mut subject = subject.to_owned();
            admit_subject(&mut subject).map(|()| subject).ok()
        };
        assert_eq!(admitted("a/b.proto é:x").as_deref(), Some("a/b.proto é:x"));
        assert_eq!(admitted(":.:orders-value").as_deref(), Some("orders-value"));
        for subject in ["", ":.:", ":.test:orders", ":*:orders", "a\nb", &"a".repeat(SUBJECT_BYTES_MAX + 1)] {
            assert_eq!(admitted(subject), None, "{subject}");
        }
    }
}
