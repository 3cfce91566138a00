//! Access control of the HTTP port.
//!
//! By default, each client needs a token or a certificate, and on another machine HTTPS. Where clients need no token, a web
//! page of another site can make a browser on this machine send requests. Requests that may come from such a page are refused.

use std::net::IpAddr;
use std::sync::{Arc, Once};

use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, HOST, ORIGIN};
use axum::http::{HeaderMap, Method, Version};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use protocol::token::{Role, Token};

use super::api::Api;
use super::client_certificate::{Presented, Unusable};
use super::problem::{Kind, Problem};
use super::{cors, page};
use crate::api::client_access::{ClientAccess, ClientAuth};
use crate::api::identity::{Barred, Identity};

/// Routes that never need a token, for load balancers and supervisors. Their responses contain no
/// data.
const OPEN_ROUTES: [&str; 2] = ["/livez", "/readyz"];
/// The routes of the role `monitor`, besides those and the files of the page.
const MONITOR_ROUTES: [&str; 5] =
    ["/metrics", "/v1/status", "/v1/members", "/v1/overview", "/v1/functions"];
/// Schemes of `Authorization` that a proxy checks, and then passes on. Any other value may be a
/// token that is meant to limit the client, so it is never ignored.
const PROXY_SCHEMES: [&str; 4] = ["Basic", "Digest", "Negotiate", "NTLM"];

/// For clients that need no token. Refuses requests that a web page of another site may have sent.
pub(super) async fn refuse_other_sites(
    State(api): State<Api>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (access, headers) = (&api.shared().access, request.headers());
    let host = header(headers, HOST).unwrap_or_default();
    let is_own_host = is_host_of_node(host, &access.http_hosts);
    if OPEN_ROUTES.contains(&request.uri().path()) {
        let response = next.run(request).await;
        return Ok(if is_own_host { response } else { only_status(&response) });
    }
    require_one_host(&request)?;
    if !is_own_host {
        let detail = format!(
            "the header Host is {host:?}. The name may belong to a web page of another site. If it \
             belongs to this node, or to a proxy that checks its clients, start raft with \
             --http-host NAME"
        );
        return Err(Problem::new(Kind::CrossOrigin, detail));
    }
    let is_foreign = is_of_another_site(headers) && cors::allowed_origin(&api, headers).is_none();
    if is_foreign && !request.method().is_safe() {
        return Err(cors::refusal(headers));
    }
    // A token is optional here, but limits what the client may do.
    if !admit(&api, &mut request, false).await? && access.auth == ClientAuth::Remote {
        warn_of_a_proxy(request.headers());
    }
    Ok(next.run(request).await)
}

/// The same rule for the etcd port, which no web page may use.
pub(in crate::api) fn may_be_of_another_site(access: &ClientAccess, headers: &HeaderMap) -> bool {
    let mut hosts = headers.get_all(HOST).iter().map(|host| host.to_str().unwrap_or_default());
    is_of_another_site(headers) || !hosts.all(|host| is_host_of_node(host, &access.http_hosts))
}

/// A load balancer checks health with any `Host`. A page of another site must not read the report.
fn only_status(response: &Response) -> Response {
    let text = if response.status().is_success() { "ok\n" } else { "failed\n" };
    (response.status(), [(CACHE_CONTROL, "no-store")], text).into_response()
}

/// RFC 9112 §3.2. Of two headers, a proxy and this node could each check another one.
fn require_one_host(request: &Request) -> Result<(), Problem> {
    match request.headers().get_all(HOST).iter().count() {
        1 => Ok(()),
        0 if request.version() == Version::HTTP_10 => Ok(()),
        _ => Err(Problem::bad_request("header host: must be given exactly once")),
    }
}

fn is_for_a_proxy(authorization: &[u8]) -> bool {
    let scheme = authorization.split(|byte| *byte == b' ').next().unwrap_or_default();
    PROXY_SCHEMES.iter().any(|known| scheme.eq_ignore_ascii_case(known.as_bytes()))
}

/// The operator may believe that the clients of a proxy need a token, as other remote clients do.
fn warn_of_a_proxy(headers: &HeaderMap) {
    static WARNED: Once = Once::new();
    let signs = ["authorization", "forwarded", "x-forwarded-for", "x-real-ip"];
    if signs.into_iter().any(|name| headers.contains_key(name)) {
        WARNED.call_once(|| {
            tracing::warn!(
                "requests seem to come through a proxy on this machine. They need no token, and \
                 this node checks no password: the proxy must check its clients"
            );
        });
    }
}

fn header(headers: &HeaderMap, name: axum::http::HeaderName) -> Option<&str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

fn is_of_another_site(headers: &HeaderMap) -> bool {
    header(headers, ORIGIN).is_some_and(|origin| {
        origin.split_once("://").map(|(_, host)| host) != header(headers, HOST)
    })
}

/// Returns whether a host name belongs to this node. The owner of a domain can make its name
/// resolve to this node ("DNS rebinding"). This is impossible with an IP address or a name without
/// a dot, so these are always accepted.
fn is_host_of_node(host: &str, own: &[String]) -> bool {
    let name = host_name(host);
    let address = name.trim_start_matches('[').trim_end_matches(']');
    address.parse::<IpAddr>().is_ok()
        || !host.contains('.')
        || own.iter().any(|own| host_name(own.trim()).eq_ignore_ascii_case(name))
}

/// Removes the port, and the dot at the end of a fully qualified name.
fn host_name(host: &str) -> &str {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        Some(_) | None => host,
    };
    name.strip_suffix('.').unwrap_or(name)
}

/// For clients that need a token.
pub(super) async fn require_token(
    State(api): State<Api>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    if !has_no_data(request.uri().path()) {
        require_one_host(&request)?;
        admit(&api, &mut request, true).await?;
    }
    Ok(next.run(request).await)
}

/// For clients whose token crosses a network.
pub(super) async fn require_encryption(
    State(api): State<Api>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    if api.is_encrypted || has_no_data(request.uri().path()) {
        return Ok(next.run(request).await);
    }
    let detail = if api.shared().access.https.is_some() {
        "clients on other machines need HTTPS and a token. Use https:// in the URL"
    } else {
        "clients on other machines need HTTPS and a token. Start raft with --http-certificate, or \
         with --client-auth none if all clients can be trusted"
    };
    Err(Problem::new(Kind::Denied, detail))
}

fn has_no_data(path: &str) -> bool {
    OPEN_ROUTES.contains(&path) || is_file_of_page(path)
}

fn is_file_of_page(path: &str) -> bool {
    page::FILES.iter().any(|(file, ..)| *file == path)
}

/// Checks that the token or the certificate allows the request, and notes its holder there. Returns
/// whether the client has shown one.
async fn admit(api: &Api, request: &mut Request, needs_one: bool) -> Result<bool, Problem> {
    let needed = match *request.method() {
        Method::GET | Method::HEAD => Role::Read,
        _ if request.uri().path() == "/v1/query" => Role::Read,
        _ if request.uri().path().starts_with("/v1/query/") => Role::Read,
        _ => Role::Write,
    };
    let (node, headers, path) = (&api.shared().node, request.headers(), request.uri().path());
    let is_for_monitors = MONITOR_ROUTES.contains(&path) || is_file_of_page(path);
    let has_token = headers.get_all(AUTHORIZATION).iter().any(|it| !is_for_a_proxy(it.as_bytes()));
    let presented = request.extensions().get::<Arc<Presented>>().filter(|_| !has_token);
    let identity = match presented.and_then(|it| it.identity(node, needs_one)) {
        Some(Ok(identity)) => {
            // A browser shows its certificate whichever page sends the request.
            let is_foreign =
                is_of_another_site(headers) && cors::allowed_origin(api, headers).is_none();
            if is_foreign && !request.method().is_safe() {
                return Err(cors::refusal(headers));
            }
            identity
        }
        Some(Err(error @ Unusable::NotAsked)) => {
            return Err(Problem::new(Kind::NotResponding, error.to_string()));
        }
        Some(Err(error)) => return Err(Problem::new(Kind::Denied, error.to_string())),
        None if has_token || needs_one => {
            let advised =
                if path == "/metrics" { "monitor".to_owned() } else { needed.to_string() };
            check_token(api, headers, &advised)?
        }
        None => return Ok(false),
    };
    node.gate.settled().await;
    identity.check(node)?;
    if identity.is_monitor() && !is_for_monitors {
        return Err(Barred::Monitor.into());
    }
    identity
        .role
        .require(needed)
        .map_err(|denied| Problem::new(Kind::RoleTooLow, denied.to_string()))?;
    request.extensions_mut().insert(identity);
    Ok(true)
}

fn check_token(api: &Api, headers: &HeaderMap, needed: &str) -> Result<Arc<Identity>, Problem> {
    let node = &api.shared().node;
    bearer_token(headers).and_then(|token| Identity::of_token(node, token)).ok_or_else(|| {
        let (token, keys) = (bearer_token(headers), node.keys());
        let reason = match token {
            Some(token) if token.is_of(&keys) => format!(
                "the token expired {} s ago, by the clock of this node. If the token is new, \
                 compare this clock with that of the machine that made it",
                token.time_since_expiry().as_secs()
            ),
            Some(_) => "the token is of another cluster, or of a replaced cluster key".to_owned(),
            None => "no valid token".to_owned(),
        };
        let detail = format!(
            "{reason}. Send `Authorization: Bearer TOKEN`, with a token from \
             `outrigger token {needed}`"
        );
        Problem::new(Kind::Denied, detail)
    })
}

/// Returns the token in the header `Authorization`.
fn bearer_token(headers: &HeaderMap) -> Option<Token> {
    let (scheme, token) = header(headers, AUTHORIZATION)?.split_once(' ')?;
    token.parse().ok().filter(|_| scheme.eq_ignore_ascii_case("Bearer"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_from_other_sites_are_recognized() {
        for (origin, other) in [
            (None, false),
            (Some("http://localhost:6003"), false),
            (Some("http://evil.example"), true),
            (Some("http://localhost:80"), true),
            (Some("null"), true),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, "localhost:6003".parse().unwrap());
            if let Some(origin) = origin {
                headers.insert(ORIGIN, origin.parse().unwrap());
            }
            assert_eq!(is_of_another_site(&headers), other, "{origin:?}");
        }
    }

    #[test]
    fn names_of_public_domains_are_refused() {
        let own = ["db.example.org".to_owned()];
        for host in
            ["", "localhost:6003", "127.0.0.1:6003", "[::1]:6003", "worker", "DB.example.org:1"]
        {
            assert!(is_host_of_node(host, &own), "{host}");
        }
        assert!(is_host_of_node("db.example.org.", &["db.example.org:8080".to_owned()]));
        for host in ["example.", "evil.example", "evil.example:6003", "127.0.0.1.evil.example"] {
            assert!(!is_host_of_node(host, &own), "{host}");
        }
    }
}
