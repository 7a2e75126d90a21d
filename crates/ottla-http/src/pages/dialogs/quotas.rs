//! The dialogs that set and delete the quotas of an entity.
//!
//! A link names an entity in its query, because a form would change the line breaks in a name. Without one, the form asks for it.

use std::net::IpAddr;

use axum::response::Response;
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::quotas::{self, EntityName, QuotaEntity, QuotaKind, Quotas};

use super::{Dialog, Outcome, field, of_security, tense, user_name};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::links::encode;
use crate::html::{or_dash, table, text};

const TAB: (&str, &str) = ("Quotas", "/quotas");

/// The parts of an entity, each with Kafka's name and its label. The field `default` lists those that are the default.
const PARTS: [(&str, &str); 3] = [("user", "User"), ("client-id", "Client id"), ("ip", "IP address")];

/// The longest name in an entity, in bytes.
const NAME_BYTES_MAX: usize = 4096;

/// The query that names an entity by its `parts`, each of which has a name or is the default.
pub(in crate::pages) fn query_of<'a>(parts: impl Iterator<Item = (&'a String, &'a Option<String>)>) -> String {
    let pair = |(part, name): (&String, &Option<String>)| match name {
        Some(name) => format!("{part}={}", encode(name)),
        None => format!("default={part}"),
    };
    format!("?{}", Vec::from_iter(parts.map(pair)).join("&"))
}

pub(crate) async fn set(call: Call) -> Result<Response> {
    let call = &call;
    let linked = entity(call.query_string().as_bytes())?;
    let current = match &linked {
        Some(entity) => quotas_of(call, entity).await?,
        None => Quotas::new(),
    };
    let fields = Some(form(call, linked.as_ref(), &current));

    let run = |dry_run: bool| async move {
        let is_linked = linked.is_some();
        let entity = linked.map_or_else(|| typed_entity(call), Ok)?;
        let before = quotas_of(call, &entity).await?;

        // Only a form that has shown a quota can remove it.
        let mut after = if is_linked { Quotas::new() } else { before.clone() };
        after.extend(typed_quotas(call, &entity)?);
        if after == before {
            return Err(Error::invalid("nothing would change"));
        }
        change(call, &entity, &before, &after, dry_run).await
    };
    Dialog { fields, ..of_security(call, TAB, "Set quotas") }.respond(run).await
}

pub(crate) async fn delete(call: Call) -> Result<Response> {
    let call = &call;
    let run = |dry_run| async move {
        let entity = entity(call.query_string().as_bytes())?.unwrap_or_default();
        let before = quotas_of(call, &entity).await?;
        if before.is_empty() {
            return Err(Error::new(StatusCode::NOT_FOUND, "this entity has no quotas"));
        }
        change(call, &entity, &before, &Quotas::new(), dry_run).await
    };
    Dialog { is_destructive: true, ..of_security(call, TAB, "Delete quotas") }.respond(run).await
}

async fn quotas_of(call: &Call, entity: &QuotaEntity) -> Result<Quotas> {
    Ok(call.changes().describe_quotas().await?.remove(entity).unwrap_or_default())
}

async fn change(call: &Call, entity: &QuotaEntity, before: &Quotas, after: &Quotas, dry_run: bool) -> Result<Outcome> {
    if !dry_run {
        let removed = Vec::from_iter(before.keys().filter(|name| !after.contains_key(*name)).cloned());
        call.changes().alter_quotas(entity, after, &removed).await?;
    }

    let names = QuotaKind::ALL.map(QuotaKind::name).into_iter().filter(|name| before.get(*name) != after.get(*name));
    let rows = html! {
        @for name in names {
            tr { td.mono.name { (name) } td.number { (or_dash(before.get(name))) } td.number { (or_dash(after.get(name))) } }
        }
    };
    Ok(Outcome {
        summary: html! { "The quotas of " (show(entity)) (tense(dry_run, " will be", " were")) " changed, on each broker." },
        details: table("Changes", html! { th { "Quota" } th.number { "Before" } th.number { "After" } }, rows),
        pinned: Vec::new(),
        next: ("Show the quotas", call.links().to(TAB.1)),
    })
}

fn form(call: &Call, linked: Option<&QuotaEntity>, current: &Quotas) -> Html {
    let kinds = QuotaKind::ALL.into_iter().filter(|kind| linked.is_none_or(|entity| entity.can_have(*kind)));
    html! {
        @if let Some(entity) = linked { p { (show(entity)) } } @else {
            div.row {
                @for (part, label) in PARTS {
                    div.fields {
                        label { (label) input name=(part) value=[field(call, part)] placeholder="any" autocomplete="off" autocapitalize="none"; }
                        label.check {
                            input type="checkbox" name="default" value=(part) checked[is_default(&call.body, part)];
                            "Default for each " (part)
                        }
                    }
                }
            }
        }
        div.row {
            @for kind in kinds {
                @let value = field(call, kind.name()).or_else(|| current.get(kind.name()).map(f64::to_string));
                label { (kind.name()) input name=(kind.name()) value=[value] placeholder="none" autocomplete="off"; small { (unit(kind)) } }
            }
        }
    }
}

fn unit(kind: QuotaKind) -> &'static str {
    match kind {
        QuotaKind::ProducerByteRate => "Bytes written per second, such as 50M.",
        QuotaKind::ConsumerByteRate => "Bytes read per second.",
        QuotaKind::RequestPercentage => "Percent of one thread's time.",
        QuotaKind::ControllerMutationRate => "Partitions created or deleted per second.",
        QuotaKind::ConnectionCreationRate => "New connections of an IP address per second.",
    }
}

fn show(entity: &QuotaEntity) -> Html {
    html! {
        @for (index, (part, name)) in entity.parts().enumerate() {
            @if index > 0 { " with " }
            @match name.get() {
                Some(name) => { (part) " " code { (text::name(name)) } }
                None => { "the default " (part) }
            }
        }
    }
}

/// The entity in a query or a form; `None` if that names no part.
fn entity(pairs: &[u8]) -> Result<Option<QuotaEntity>> {
    let mut entity = QuotaEntity::default();
    for (field, value) in form_urlencoded::parse(pairs).filter(|(_, value)| !value.is_empty()) {
        let (part, name) = if field == "default" { (&*value, None) } else { (&*field, Some(&*value)) };
        let Some(slot) = entity.part_mut(part) else { continue };
        if slot.replace(EntityName::new(name)).is_some() || value.len() > NAME_BYTES_MAX {
            return Err(Error::invalid(format_args!(
                "the {part} is either the default, or a name of at most {NAME_BYTES_MAX} bytes"
            )));
        }
    }
    Ok(Some(entity).filter(|entity| entity.parts().next().is_some()))
}

fn typed_entity(call: &Call) -> Result<QuotaEntity> {
    let mut entity = entity(&call.body)?.ok_or_else(|| Error::invalid("name a user, a client id or an IP address"))?;
    if entity.ip.is_some() && entity.parts().count() > 1 {
        return Err(Error::invalid("the quota of an IP address has no user and no client id"));
    }

    if let Some(EntityName::Named(user)) = &mut entity.user {
        *user = user_name(user).to_owned();
    }
    if let Some(EntityName::Named(ip)) = &mut entity.ip {
        let address: IpAddr = ip.trim().parse().map_err(|_| Error::invalid("the IP address is invalid"))?;
        *ip = address.to_canonical().to_string();
    }
    Ok(entity)
}

fn typed_quotas(call: &Call, entity: &QuotaEntity) -> Result<Quotas> {
    let mut typed = Quotas::new();
    for kind in QuotaKind::ALL {
        let name = kind.name();
        let Some(text) = field(call, name).filter(|text| !text.trim().is_empty()) else { continue };
        if !entity.can_have(kind) {
            let owner = if entity.ip.is_some() { "users and client ids" } else { "IP addresses" };
            return Err(Error::invalid(format_args!("{name} is a quota of {owner}")));
        }

        let value =
            quotas::parse_value(kind, text.trim()).map_err(|why| Error::invalid(format_args!("{name}: {why}")))?;
        typed.insert(name.to_owned(), value);
    }
    Ok(typed)
}

fn is_default(form: &[u8], part: &str) -> bool {
    form_urlencoded::parse(form).any(|(name, value)| name == "default" && value == part)
}
