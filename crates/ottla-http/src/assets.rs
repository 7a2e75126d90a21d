//! The files in `assets/`, which are part of the binary. Their URLs have a checksum, so browsers keep them until the next version.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE};

use crate::call::Call;
use crate::error::{Error, Result};

/// The name, the media type and the content of each file.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// The path of the file `name`, without the console's prefix.
pub(crate) fn path(name: &str) -> String {
    let (.., content) = ASSETS.iter().find(|asset| asset.0 == name).expect("pages name only files that exist");
    format!("/assets/{name}?v={:08x}", crc32c::crc32c(content.as_bytes()))
}

pub(crate) async fn serve(call: Call) -> Result<Response> {
    let found = ASSETS.into_iter().find(|asset| asset.0 == call.param("file"));
    let (_, media_type, content) = found.ok_or_else(|| Error::new(StatusCode::NOT_FOUND, "there is no such file"))?;
    Ok(([(CONTENT_TYPE, media_type), (CACHE_CONTROL, "max-age=31536000, immutable")], content).into_response())
}
