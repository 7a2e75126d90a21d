//! The lists of users, ACLs and quotas.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::text::size;

use super::dialogs::quotas::query_of;
use crate::api::views::{Acl, Quota, User, list_acls, list_quotas, list_users};
use crate::call::Call;
use crate::error::Result;
use crate::html::layout::tabs;
use crate::html::links::{encode, with_query};
use crate::html::list::{Column, Listed};
use crate::html::{Tone, badge, count, empty, text};

type UserColumn = Column<User>;

fn user_columns() -> Vec<UserColumn> {
    vec![
        UserColumn::name("user", "User", |it| &it.user),
        UserColumn::new("mechanisms", "Mechanisms", |it, _| {
            html! {
                @for (mechanism, iterations) in &it.mechanisms {
                    div { (mechanism) " " span.faint { (count(iterations)) " iterations" } }
                }
            }
        })
        .ascending(|it| &it.mechanisms)
        .class("name"),
        UserColumn::actions(|it, call| {
            let url = |path| format!("{}?name={}", call.links().to(path), encode(&it.user));
            html! {
                (call.action("small", "Password", url("/users/password"))) " "
                (call.action("small danger", "Delete", url("/users/delete")))
            }
        }),
    ]
}

type AclColumn = Column<Acl>;

fn acl_columns() -> Vec<AclColumn> {
    vec![
        AclColumn::name("principal", "Principal", |it| &it.principal),
        AclColumn::new("permission", "Permission", |it, _| {
            badge(if it.permission.eq_ignore_ascii_case("allow") { Tone::Good } else { Tone::Bad }, &it.permission)
        })
        .ascending(|it| &it.permission),
        AclColumn::new("operation", "Operation", |it, _| html! { (it.operation) }).ascending(|it| &it.operation),
        AclColumn::new("resource", "Resource", |it, _| {
            html! {
                span.faint { (it.resource_type) } " " (text::name(&it.resource_name))
                " " (badge(Tone::Plain, &it.pattern_type))
            }
        })
        .order(|one, other| (&one.resource_type, &one.resource_name).cmp(&(&other.resource_type, &other.resource_name)))
        .class("name"),
        AclColumn::name("host", "Host", |it| &it.host).class("mono"),
        AclColumn::actions(|it, call| {
            let fields = [
                ("principal", &it.principal),
                ("permission", &it.permission),
                ("operation", &it.operation),
                ("resource_type", &it.resource_type),
                ("resource_name", &it.resource_name),
                ("pattern_type", &it.pattern_type),
                ("host", &it.host),
            ];
            let query = with_query("", &fields.map(|(name, value)| (name, Some(value.as_str()))));
            call.action("small danger", "Delete", call.links().to("/acls/delete") + &query)
        }),
    ]
}

type QuotaColumn = Column<Quota>;

fn quota_columns() -> Vec<QuotaColumn> {
    vec![
        QuotaColumn::new("entity", "Entity", |it, _| {
            html! {
                @for (part, name) in it.entity.iter().rev() {
                    @let name = name.as_deref().map_or_else(|| badge(Tone::Plain, "default"), text::name);
                    div { span.faint { (part) } " " (name) }
                }
            }
        })
        .ascending(|it| &it.entity)
        .class("name"),
        QuotaColumn::new("quotas", "Quotas on each broker", |it, _| {
            html! {
                @for (name, value) in &it.quotas {
                    div {
                        span.faint { (name) } " "
                        @if name.ends_with("byte_rate") { (size(*value as u64)) "/s" } @else { (value) }
                    }
                }
            }
        })
        .order(|one, other| one.quotas.keys().cmp(other.quotas.keys()))
        .class("name"),
        QuotaColumn::actions(|it, call| {
            let url = |path| call.links().to(path) + &query_of(it.entity.iter());
            html! {
                (call.action("small", "Change", url("/quotas/set"))) " "
                (call.action("small danger", "Delete", url("/quotas/delete")))
            }
        }),
    ]
}

/// One of the three lists.
struct Tab<'a> {
    label: &'a str,
    /// The plural of its items.
    noun: &'a str,
    /// The buttons beside the filter, each with its class, label and path.
    actions: &'a [(&'a str, &'a str, &'a str)],
}

pub(crate) async fn users(call: Call) -> Result<Response> {
    let advice = advice("Users with a SCRAM password are listed here. Add one:", "ottla user add alice");
    let actions = &[("", "End sessions", "/users/logout"), ("primary", "Add user", "/users/add")];
    render(
        &call,
        Tab { label: "Users", noun: "users", actions },
        user_columns(),
        list_users(&call).await?,
        |it| vec![&it.user],
        empty("No users yet", advice),
    )
}

pub(crate) async fn acls(call: Call) -> Result<Response> {
    let acls = list_acls(&call).await?;
    let without = match acls.enforced {
        true => empty(
            "No ACLs yet",
            advice("Let a user read a topic:", "ottla acl add --user alice --consumer --topic orders --group billing"),
        ),
        false => empty(
            "ACLs are off",
            advice("Every client may do everything. To set up TLS, passwords and ACLs:", "ottla secure init"),
        ),
    };
    let actions: &[_] = if acls.enforced { &[("primary", "Add ACLs", "/acls/add")] } else { &[] };
    render(
        &call,
        Tab { label: "ACLs", noun: "ACLs", actions },
        acl_columns(),
        acls.items,
        |it| vec![&it.principal, &it.resource_name, &it.operation],
        without,
    )
}

pub(crate) async fn quotas(call: Call) -> Result<Response> {
    let advice =
        advice("No client is throttled. Limit a user:", "ottla quota set --user alice producer_byte_rate=1000000");
    let texts: fn(&Quota) -> Vec<&str> = |it| it.entity.values().flatten().map(String::as_str).collect();
    let tab = Tab { label: "Quotas", noun: "quotas", actions: &[("primary", "Set quotas", "/quotas/set")] };
    render(&call, tab, quota_columns(), list_quotas(&call).await?, texts, empty("No quotas yet", advice))
}

fn advice(text: &str, command: &str) -> Html {
    html! { p { (text) } pre { code { (command) } } }
}

fn render<T: 'static>(
    call: &Call,
    Tab { label, noun, actions }: Tab<'_>,
    columns: Vec<Column<T>>,
    items: Vec<T>,
    texts: fn(&T) -> Vec<&str>,
    without: Html,
) -> Result<Response> {
    let (is_empty, links) = (items.is_empty(), call.links());
    let listed = Listed::new(call, columns, items, texts)?;
    let tools = html! { (listed.filter(noun)) @for (class, label, path) in actions { (call.action(class, label, links.to(path))) } };
    Ok(call.layout("Security", "Security").with_tools(tools).render(html! {
        (tabs(label, &[("Users", links.to("/users")), ("ACLs", links.to("/acls")), ("Quotas", links.to("/quotas"))]))
        @if is_empty { (without) } @else { (listed.table(noun)) }
    }))
}
