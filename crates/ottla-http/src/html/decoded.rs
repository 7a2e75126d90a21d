//! A key or a value that has a schema: its JSON with a link to the schema, or its bytes with the reason for that.

use maud::{Html, html};
use ottla_admin::records::{Decoded, Part};

use super::links::Links;
use super::value::View;
use super::{Tone, badge, sentence};

/// The JSON that stands for a field in `view`. The views Text and Hex show the stored bytes.
pub(crate) fn json(decoded: Option<&Decoded>, view: Option<View>) -> Option<&Part> {
    decoded?.json.as_ref().ok().filter(|_| matches!(view, None | Some(View::Json)))
}

/// The mark before a field in a list.
pub(crate) fn mark(links: Links<'_>, decoded: Option<&Decoded>) -> Html {
    let Some(decoded) = decoded else { return html! {} };
    html! {
        @match &decoded.json {
            Ok(_) => { (link(links, decoded)) }
            // The live tail sends a row as one line, and a reason may quote the schema.
            Err(reason) => { span title=(reason.replace(char::is_control, " ")) { (badge(Tone::Warning, "not decoded")) } }
        }
        " "
    }
}

/// The link to the schema, if the registry has returned it.
pub(crate) fn link(links: Links<'_>, decoded: &Decoded) -> Html {
    html! { @if let Some(id) = decoded.id { a.badge.plain href=(links.schema(id)) { "schema " (id) } } }
}

/// The reason why a field is shown as bytes.
pub(crate) fn failure(decoded: Option<&Decoded>) -> Option<Html> {
    decoded?.json.as_ref().err().map(|reason| sentence(&format!("not decoded: {reason}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_text_on_one_line() {
        let decoded = Decoded { id: None, json: Err("\"><b>\n".to_owned()) };
        let shown = mark(Links(""), Some(&decoded)).into_string();
        assert!(shown.starts_with(r#"<span title="&quot;&gt;&lt;b&gt; ">"#), "{shown}");
        assert_eq!(json(Some(&decoded), None), None);
    }
}
