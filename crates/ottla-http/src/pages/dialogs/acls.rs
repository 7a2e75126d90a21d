//! The dialogs that add ACLs, and delete one.

use std::collections::BTreeSet;

use axum::response::Response;
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::acls::{
    Acl, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, Mistake, PatternType,
};
use ottla_admin::text::counted;
use ottla_base::Principal;
use ottla_security::acl::Hosts;
use serde::Deserialize;

use super::{Dialog, Outcome, input, of_security, select, tense, user_name};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{Tone, notice, table, text};

const TAB: (&str, &str) = ("ACLs", "/acls");

/// The longest name of a user or a resource, in bytes.
const NAME_BYTES_MAX: usize = 4096;

/// The form for new ACLs, without their operations: that field is repeated.
#[derive(Deserialize)]
struct Fields {
    #[serde(default)]
    user: String,
    permission: AclPermission,
    resource_type: AclResourceType,
    #[serde(default)]
    resource_name: String,
    pattern_type: PatternType,
    host: Option<String>,
}

/// One ACL, as a link names it.
#[derive(Deserialize)]
struct Chosen {
    principal: String,
    permission: AclPermission,
    operation: AclOperation,
    resource_type: AclResourceType,
    #[serde(default)]
    resource_name: String,
    pattern_type: PatternType,
    #[serde(default)]
    host: String,
}

pub(crate) async fn add(call: Call) -> Result<Response> {
    let call = &call;
    let run = |dry_run: bool| async move {
        let acls = call.form::<Fields>()?.acls(&operations(call))?;
        if !dry_run {
            call.changes().create_acls(&acls).await?;
        }

        let verb = tense(dry_run, " will be", if acls.len() == 1 { " was" } else { " were" });
        Ok(outcome(call, html! { (counted(acls.len(), "ACL", "ACLs")) (verb) " added." }, &acls))
    };
    Dialog { fields: Some(form(call)), ..of_security(call, TAB, "Add ACLs") }.respond(run).await
}

pub(crate) async fn delete(call: Call) -> Result<Response> {
    let call = &call;
    let run = |dry_run: bool| async move {
        let acls = call.changes().describe_acls(&[call.query::<Chosen>()?.into()]).await?;
        if acls.is_empty() {
            return Err(Error::new(StatusCode::NOT_FOUND, "there is no such ACL"));
        }
        if !dry_run {
            call.changes().delete_acls(&acls).await?;
        }
        Ok(outcome(call, html! { "This ACL " (tense(dry_run, "will be", "was")) " deleted." }, &acls))
    };
    Dialog { is_destructive: true, ..of_security(call, TAB, "Delete ACL") }.respond(run).await
}

fn form(call: &Call) -> Html {
    let checked = operations(call);
    let resource_types = AclResourceType::ALL.iter().map(|it| (it.name(), it.name()));
    html! {
        div.row {
            (input(call, "User", "user", "text", "", "A name, or * for all users."))
            (select(call, "Permission", "permission", [("ALLOW", "Allow"), ("DENY", "Deny")]))
            (input(call, "Host", "host", "text", "any", "An IP address, or a range such as 10.0.0.0/8."))
        }
        div.row {
            (select(call, "Resource type", "resource_type", resource_types))
            (input(call, "Resource name", "resource_name", "text", "none for the cluster", "A name, or * for all."))
            (select(call, "Pattern", "pattern_type", [("LITERAL", "The whole name"), ("PREFIXED", "A prefix")]))
        }
        fieldset {
            legend { "Operations" }
            @for operation in AclOperation::ALL {
                label.check { input type="checkbox" name="operation" value=(operation) checked[checked.contains(operation)]; (operation) }
            }
        }
        small { "A producer needs WRITE on its topics. A consumer needs READ on its topics, and on its group." }
    }
}

/// The operations that are checked in the form.
fn operations(call: &Call) -> Vec<AclOperation> {
    let is_checked = |operation: &AclOperation| {
        form_urlencoded::parse(&call.body).any(|(name, value)| name == "operation" && value == operation.name())
    };
    AclOperation::ALL.iter().copied().filter(is_checked).collect()
}

impl Fields {
    fn acls(self, operations: &[AclOperation]) -> Result<BTreeSet<Acl>> {
        let Fields { user, permission, resource_type, resource_name, pattern_type, host } = self;
        check_operations(resource_type, operations)?;

        let user = user_name(&user);
        let (resource_name, pattern_type) = match resource_type {
            AclResourceType::Cluster => (CLUSTER_NAME, PatternType::Literal),
            _ => (resource_name.trim(), pattern_type),
        };
        if [user, resource_name].iter().any(|name| !(1..=NAME_BYTES_MAX).contains(&name.len())) {
            return Err(Error::invalid(format_args!(
                "the user and the resource need a name of 1 to {NAME_BYTES_MAX} bytes"
            )));
        }

        let host = host.as_deref().map_or(Ok(Hosts::All), |host| host.trim().parse());
        let host = host.map_err(|why| Error::invalid(format_args!("the host is invalid: {why}")))?;
        let acl = Acl {
            resource_type,
            resource_name: resource_name.to_owned(),
            pattern_type,
            principal: Principal::user(user),
            host: host.to_string(),
            operation: AclOperation::All,
            permission,
        };

        match Mistake::find(&acl) {
            Some(mistake) => Err(Error::invalid(explain(mistake))),
            None => Ok(operations.iter().map(|operation| Acl { operation: *operation, ..acl.clone() }).collect()),
        }
    }
}

impl From<Chosen> for AclFilter {
    fn from(chosen: Chosen) -> AclFilter {
        AclFilter {
            resource_type: Some(chosen.resource_type),
            resource_name: Some(chosen.resource_name),
            covering: false,
            pattern_type: Some(chosen.pattern_type),
            principal: Some(chosen.principal),
            host: Some(chosen.host),
            operation: Some(chosen.operation),
            permission: Some(chosen.permission),
        }
    }
}

fn check_operations(resource_type: AclResourceType, operations: &[AclOperation]) -> Result<()> {
    let known = resource_type.operations();
    if !operations.is_empty() && operations.iter().all(|it| *it == AclOperation::All || known.contains(it)) {
        return Ok(());
    }

    let known = Vec::from_iter(known.iter().map(|operation| operation.name())).join(", ");
    Err(Error::invalid(format_args!("choose among the operations on a {resource_type}: {known} and ALL")))
}

fn explain(mistake: Mistake) -> &'static str {
    match mistake {
        Mistake::PrincipalGlob => "the user's * would be matched literally: write it alone, or add ACLs for each user",
        Mistake::ResourceGlob => {
            "the resource's * would be matched literally: write it alone, or choose a prefix without it"
        }
        Mistake::InvalidTopicName => "the name can match no topic, because those have only letters, digits and . _ -",
        Mistake::NotAPrincipal => "the name of a USER resource begins with User:",
    }
}

fn outcome(call: &Call, summary: Html, acls: &BTreeSet<Acl>) -> Outcome {
    let head = html! { th { "Principal" } th { "Resource" } th { "Permission" } th { "Operation" } th { "Host" } };
    let rows = html! {
        @for acl in acls {
            tr {
                td.name { (text::name(&acl.principal.to_string())) }
                td.name { span.faint { (acl.resource_type) } " " (text::name(&acl.resource_name)) " " span.faint { (acl.pattern_type) } }
                td { (acl.permission) }
                td { (acl.operation) }
                td.mono { (text::name(&acl.host)) }
            }
        }
    };

    let is_own = acls.iter().any(|acl| [call.principal(), Principal::everybody()].contains(&&acl.principal));
    let details =
        html! { @if is_own { (notice(Tone::Warning, "This applies to you too.")) } (table("ACLs", head, rows)) };
    Outcome { summary, details, pinned: Vec::new(), next: ("Show the ACLs", call.links().to(TAB.1)) }
}
