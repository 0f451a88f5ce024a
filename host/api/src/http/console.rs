//! Serves the web console's static files. They are public: the console gets its data from the API, with the user's token.

use super::{
    error::HttpError,
    response::{HttpResponse, build_response, text_response},
};
use quorate_catalog::AccessState;
use std::{
    hash::{DefaultHasher, Hasher},
    sync::OnceLock,
};
use tonic::{
    body::Body,
    codegen::http::{
        HeaderMap, HeaderName, HeaderValue, StatusCode,
        header::{
            ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, IF_NONE_MATCH,
            LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
        },
    },
};

/// The names and contents of the files in `console/dist`.
static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console_files.rs"));
/// The hash of each file, computed on first use so that unused files are never paged in.
static HASHES: [OnceLock<u64>; FILES.len()] = [const { OnceLock::new() }; FILES.len()];

/// Returns the Content Security Policy. Besides this node, the console may call only the providers' token endpoints.
fn policy(access: &AccessState) -> HeaderValue {
    let origins = access.issuers_of("").filter_map(|issuer| issuer.settings.sign_in.as_ref()?.token_origin());
    let origins: String = origins.flat_map(|origin| [" ", origin]).collect();
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'{origins}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    );
    policy.try_into().unwrap_or(HeaderValue::from_static("default-src 'none'"))
}

/// Redirects `/console` to `/console/`. The location is relative, so it keeps a proxy's path prefix.
pub(super) fn redirect() -> HttpResponse {
    let mut response = text_response(StatusCode::PERMANENT_REDIRECT, "");
    response.headers_mut().insert(LOCATION, HeaderValue::from_static("console/"));
    response
}

/// Responds with the named file, or with the page itself if the name is empty.
pub(super) fn file(name: &str, request: &HeaderMap, access: &AccessState) -> Result<HttpResponse, HttpError> {
    let name = if name.is_empty() { "index.html" } else { name };
    let find = |name: &str| FILES.iter().position(|(known, _)| *known == name);
    let Some((plain, content_type)) = find(name).zip(content_type(name)) else {
        return Err(HttpError::invalid(StatusCode::NOT_FOUND, "the path", "the console has no such file"));
    };
    let compressed = find(&format!("{name}.gz")).filter(|_| accepts_gzip(request));
    let index = compressed.unwrap_or(plain);
    let tag = entity_tag(index);
    let mut response = build_response(StatusCode::OK, content_type, FILES[index].1);
    if list(request, IF_NONE_MATCH).any(|known| known == "*" || known.trim_start_matches("W/") == tag) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        *response.body_mut() = Body::empty();
    } else if compressed.is_some() {
        response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, policy(access));
    let fixed = [
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        // Browsers must revalidate, because an upgrade changes the files.
        (CACHE_CONTROL, "no-cache"),
        (VARY, "accept-encoding"),
    ];
    response.headers_mut().extend(fixed.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response.headers_mut().extend(HeaderValue::try_from(tag).map(|tag| (ETAG, tag)));
    Ok(response)
}

fn entity_tag(index: usize) -> String {
    let hash = HASHES[index].get_or_init(|| {
        let mut hasher = DefaultHasher::new();
        hasher.write(FILES[index].1);
        hasher.finish()
    });
    format!("\"{hash:016x}\"")
}

fn content_type(name: &str) -> Option<&'static str> {
    Some(match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "txt" => "text/plain; charset=utf-8",
        _ => return None,
    })
}

/// The elements of a comma-separated header.
fn list(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    list(headers, ACCEPT_ENCODING).any(|element| {
        let (coding, weight) = element.split_once(';').unwrap_or((element, "q=1"));
        let weight = weight.split_once('=').and_then(|(_, number)| number.trim().parse::<f32>().ok());
        coding.trim().eq_ignore_ascii_case("gzip") && weight > Some(0.0)
    })
}
