//! The [`Operation`] for each method and path.

use hyper::{Method, StatusCode};
use ottla_protocol::registry::{Call, Deleted, Page, SchemaKey};

use super::bodies;
use super::error::{Error, Result};
use super::target::{self, Target, schema_id, subject, version};
use super::views::{Fixed, View};

/// The methods that some path has. A path with GET has HEAD too.
const METHODS: [&str; 4] = ["GET", "POST", "PUT", "DELETE"];

/// The meaning of a request.
#[derive(Debug, PartialEq)]
pub(super) enum Operation {
    /// A response that needs no broker.
    Fixed(Fixed),
    /// A call, and the form of its reply.
    Call(Box<Call>, View),
}

/// Errors: 404 or 405, or a parameter or the body is invalid.
pub(super) fn route(method: &Method, target: &Target<'_>, body: &[u8]) -> Result<Operation> {
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    find(method, &target.segments(), target, body)?.ok_or_else(|| {
        let (status, message) = match methods(target).as_str() {
            // New serializers ask for /associations, and take this response to mean that there are none.
            "" => (StatusCode::NOT_FOUND, "the schema registry has no such path".to_owned()),
            methods => (StatusCode::METHOD_NOT_ALLOWED, format!("this path takes only {methods}")),
        };
        Error::new(status, message)
    })
}

/// The methods that the path of `target` has, as in an `Allow` header.
pub(super) fn methods(target: &Target<'_>) -> String {
    let has = |method: &&str| !matches!(find(method, &target.segments(), target, b""), Ok(None));
    Vec::from_iter(METHODS.into_iter().filter(has)).join(", ")
}

/// Returns `None` if there is no such route.
fn find(method: &str, path: &[&str], target: &Target<'_>, body: &[u8]) -> Result<Option<Operation>> {
    let path = match path {
        ["contexts", context, rest @ ..] => target::check_context(context).map(|()| rest)?,
        path => path,
    };
    let found = match path {
        ["schemas", rest @ ..] if method == "GET" && rest != ["types"] => of_schemas(rest, target)?,
        ["subjects"] if method == "GET" => {
            let call = Call::ListSubjects { prefix: target.prefix()?, deleted: target.deleted(), page: target.page()? };
            Some((call, View::Subjects(Page::default())))
        }
        ["subjects", name, "versions", selector, rest @ ..] => of_version(method, name, selector, rest, target)?,
        ["subjects", name, rest @ ..] => of_subject(method, name, rest, target, body)?,
        ["compatibility", "subjects", name, "versions", rest @ ..] if method == "POST" && rest.len() <= 1 => {
            let against = rest.first().copied().map(version).transpose()?;
            let (candidate, _) = bodies::schema(name, target, body)?;
            Some((Call::Check { candidate, against }, View::Verdict { is_verbose: target.flag("verbose") }))
        }
        ["config", rest @ ..] if rest.len() <= 1 => of_config(method, scope(rest)?, target, body)?,
        ["mode", rest @ ..] if rest.len() <= 1 => of_mode(method, scope(rest)?, target, body)?,
        _ => return Ok(fixed(path).filter(|_| method == "GET").map(Operation::Fixed)),
    };
    Ok(found.map(|(call, view)| Operation::Call(Box::new(call), view)))
}

fn fixed(path: &[&str]) -> Option<Fixed> {
    match path {
        [] | [""] => Some(Fixed::Root),
        ["schemas", "types"] => Some(Fixed::Formats),
        ["contexts"] => Some(Fixed::Contexts),
        ["v1", "metadata", "id"] => Some(Fixed::ClusterId),
        ["v1", "metadata", "version"] => Some(Fixed::ServerVersion),
        _ => None,
    }
}

/// GET below `/schemas`.
fn of_schemas(path: &[&str], target: &Target<'_>) -> Result<Option<(Call, View)>> {
    // The parameter only selects the context of an id.
    target.text("subject").map(subject).transpose()?;
    let deleted = target.deleted();
    Ok(Some(match path {
        [] => {
            let latest_only = target.flag("latestOnly");
            (Call::ListSchemas { prefix: target.prefix()?, deleted, latest_only, page: target.page()? }, View::Versions)
        }
        ["ids", id] => (Call::GetSchema(SchemaKey::Id(schema_id(id)?)), View::Schema),
        ["ids", id, "schema"] => (Call::GetSchema(SchemaKey::Id(schema_id(id)?)), View::Text),
        ["ids", id, "subjects"] => (Call::Uses { id: schema_id(id)?, deleted }, View::Subjects(target.page()?)),
        ["ids", id, "versions"] => (Call::Uses { id: schema_id(id)?, deleted }, View::Uses(target.page()?)),
        ["guids", guid] => (Call::GetSchema(SchemaKey::Guid(guid.parse()?)), View::Schema),
        ["guids", guid, "ids"] => (Call::GetSchema(SchemaKey::Guid(guid.parse()?)), View::IdsByContext),
        _ => return Ok(None),
    }))
}

/// `/subjects/{name}`, and the paths below it that name no version.
fn of_subject(
    method: &str,
    name: &str,
    path: &[&str],
    target: &Target<'_>,
    body: &[u8],
) -> Result<Option<(Call, View)>> {
    let deleted = target.deleted();
    Ok(Some(match (method, path) {
        ("POST", []) => (Call::LookUp { candidate: bodies::schema(name, target, body)?.0, deleted }, View::Version),
        ("DELETE", []) => (
            Call::DeleteSubject { subject: subject(name)?, permanent: target.flag("permanent") },
            View::DeletedVersions,
        ),
        ("GET", ["versions"]) => {
            (Call::ListVersions { subject: subject(name)?, deleted }, View::Numbers(target.page()?))
        }
        ("POST", ["versions"]) => {
            let (candidate, imported) = bodies::schema(name, target, body)?;
            (Call::Register { candidate, imported }, View::Registered)
        }
        ("GET", ["metadata"]) => {
            let subject = subject(name)?;
            let pairs = target.texts("key").zip(target.texts("value"));
            let properties = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            let call =
                Call::ListSchemas { prefix: subject.clone(), deleted, latest_only: false, page: Page::default() };
            (call, View::LatestWith { subject, properties })
        }
        _ => return Ok(None),
    }))
}

/// `/subjects/{name}/versions/{selector}`, and the paths below it.
fn of_version(
    method: &str,
    name: &str,
    selector: &str,
    path: &[&str],
    target: &Target<'_>,
) -> Result<Option<(Call, View)>> {
    let get = |deleted: Deleted| -> Result<Call> {
        Ok(Call::GetVersion { subject: subject(name)?, version: version(selector)?, deleted })
    };
    Ok(Some(match (method, path) {
        ("GET", []) => (get(target.deleted())?, View::Version),
        ("GET", ["schema"]) => (get(target.deleted())?, View::Text),
        ("GET", ["referencedby"]) => {
            (Call::ReferencedBy { subject: subject(name)?, version: version(selector)? }, View::Ids(target.page()?))
        }
        ("DELETE", []) => {
            let permanent = target.flag("permanent");
            (
                Call::DeleteVersion { subject: subject(name)?, version: version(selector)?, permanent },
                View::DeletedVersion,
            )
        }
        _ => return Ok(None),
    }))
}

fn of_config(method: &str, subject: Option<String>, target: &Target<'_>, body: &[u8]) -> Result<Option<(Call, View)>> {
    Ok(Some(match method {
        "GET" => (Call::GetConfig { subject, inherit: target.flag("defaultToGlobal") }, View::Config),
        "PUT" => (Call::SetConfig { subject, config: bodies::config(body)? }, View::ConfigChange),
        "DELETE" => (Call::DeleteConfig { subject }, View::Config),
        _ => return Ok(None),
    }))
}

fn of_mode(method: &str, subject: Option<String>, target: &Target<'_>, body: &[u8]) -> Result<Option<(Call, View)>> {
    let call = match method {
        "GET" => Call::GetMode { subject, inherit: target.flag("defaultToGlobal") },
        "PUT" => Call::SetMode { subject, mode: bodies::mode(body)?, force: target.flag("force") },
        "DELETE" => Call::DeleteMode { subject },
        _ => return Ok(None),
    };
    Ok(Some((call, View::Mode)))
}

/// The subject after `/config` or `/mode`. Without one, or with the default context alone, it is the whole registry.
fn scope(path: &[&str]) -> Result<Option<String>> {
    Ok(path.first().copied().map(subject).transpose()?.filter(|name| !name.is_empty()))
}
