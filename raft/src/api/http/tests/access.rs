//! Requests through proxies, from web pages, and with tokens.

use super::*;

const BASIC: &str = "Authorization: Basic YW5uOnNlY3JldA==";
const PAGE: &str = "Origin: https://app.example";

async fn get(served: &Served, path: &str, headers: &str) -> Reply {
    served.send(format!("GET {path} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n")).await
}

async fn serve_page(auth: ClientAuth) -> Served {
    let https = https::read(&test_file("certificate.pem"), &test_file("key.pem")).ok();
    let http_origins = vec!["https://app.example".to_owned()];
    let access = ClientAccess { auth, https, http_origins, ..ClientAccess::default() };
    serve_as(Script::default(), access, Connections::new).await
}

/// Found with `auth_basic` of nginx, which passes the header on.
#[tokio::test]
async fn password_for_a_proxy_neither_takes_nor_gives_rights() {
    let served = serve(Script::default()).await;
    assert_eq!(served.ask("POST /v1/submit", &[BASIC], "x").await.status, 200);
    assert_eq!(served.ask("POST /v1/submit", &[BASIC, PAGE], "x").await.status, 403);
    assert_eq!(
        get(&served, "/v1/status", &format!("Host: a.example\r\n{BASIC}")).await.status,
        403
    );
    let closed = serve_page(ClientAuth::All).await;
    let request = format!("GET /v1/status HTTP/1.0\r\n{BASIC}\r\n\r\n");
    assert!(send_encrypted(closed.address, &request).await.starts_with("HTTP/1.0 401"));
}

#[tokio::test]
async fn token_is_never_ignored_and_its_refusal_says_why() {
    let served = serve(Script::default()).await;
    let token = |keys, ttl| Token::new(keys, Role::Read, ttl, &[]);
    let (valid, foreign) = (token(&served.keys, TIMEOUT), ClusterKeys::random());
    for (value, status, reason) in [
        (format!("bearer {valid}"), 403, "not allowed: needs the role write"),
        (format!("BEARER  {valid}"), 403, "not allowed: needs the role write"),
        (valid.to_string(), 401, "no valid token"),
        (format!("Bearer {}", token(&served.keys, Duration::ZERO)), 401, "the token expired"),
        (format!("Bearer {}", token(&foreign, TIMEOUT)), 401, "the token is of another cluster"),
    ] {
        let reply = served.ask("POST /v1/submit", &[&format!("Authorization: {value}")], "").await;
        assert_eq!(reply.status, status, "{reason}");
        assert!(reply.json()["detail"].as_str().unwrap().starts_with(reason), "{}", reply.json());
    }
}

#[tokio::test]
async fn health_check_with_another_host_gets_only_the_verdict() {
    let served = serve(Script::default()).await;
    let headers = "Host: a.example\r\nAuthorization: Bearer old";
    for (path, status, text) in [("/livez", 200, "ok\n"), ("/readyz?verbose", 503, "failed\n")] {
        let reply = get(&served, path, headers).await;
        assert_eq!((reply.status, &reply.body[..]), (status, text.as_bytes()));
    }
    assert_eq!(get(&served, "/metrics", headers).await.status, 403);
}

#[tokio::test]
async fn request_needs_exactly_one_host() {
    let served = serve(Script::default()).await;
    for headers in ["Accept: */*", "Host: x\r\nHost: a.example"] {
        assert_eq!(get(&served, "/v1/status", headers).await.problem(), "400 bad-request refused");
    }
    assert_eq!(served.send("GET /v1/status HTTP/1.0\r\n\r\n").await.status, 200);
}

#[tokio::test]
async fn only_pages_of_allowed_origins_get_cors_headers() {
    const ALLOW: &str = "access-control-allow-origin";
    let (method, names) =
        ("Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: if-match");
    for (auth, status) in [(ClientAuth::Remote, 200), (ClientAuth::All, 401)] {
        let served = serve_page(auth).await;
        let reply = served.ask("OPTIONS /v1/kv/k", &[PAGE, method, names], "").await;
        assert_eq!((reply.status, reply.header(ALLOW)), (204, Some("https://app.example")));
        assert_eq!(reply.header("access-control-allow-headers"), Some("if-match"));
        let reply = served.ask("POST /v1/submit", &[PAGE], "x").await;
        assert_eq!((reply.status, reply.header(ALLOW)), (status, Some("https://app.example")));
    }
    let served = serve_page(ClientAuth::Remote).await;
    for (line, status) in
        [("OPTIONS /v1/kv/k", 403), ("POST /v1/submit", 403), ("GET /v1/status", 200)]
    {
        let reply = served.ask(line, &["Origin: https://app.example.test", method], "").await;
        assert_eq!((reply.status, reply.header(ALLOW)), (status, None), "{line}");
    }
}
