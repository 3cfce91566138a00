//! The routes of the HTTP port.

use std::io;
use std::sync::Arc;

use axum::Router;
use axum::middleware;
use axum::routing::{get, post, put};
use protocol::wire::Io;

use super::api::Api;
use super::client_certificate::Presented;
use super::problem::{Kind, Problem};
use super::{
    access, body, cors, health, httpraft, https, kv, kv_json, log, page, prometheus, raw, status,
    tables, watch,
};
use crate::api::handles::{Handles, is_from_this_machine};
use crate::api::live::LiveQueries;

fn router(api: Api) -> Router {
    let hold_document = || middleware::map_response_with_state(api.clone(), body::hold_document);
    let with_file = |router: Router<Api>, (path, kind, text): (_, &'static str, &'static str)| {
        router.route(path, get(move || std::future::ready(page::answer(kind, text))))
    };
    page::FILES
        .into_iter()
        .fold(Router::new(), with_file)
        .route("/v1/overview", get(page::overview))
        .route("/v1/timers", get(page::timers))
        .route("/v1/functions", get(page::functions))
        .route("/v1/submit", post(raw::submit))
        .route("/v1/query", post(raw::query))
        .route("/v1/call/{name}", post(tables::call))
        .route("/v1/query/{name}", get(tables::get).post(tables::query))
        .route("/v1/openapi.json", get(tables::openapi))
        .route("/v1/sessions", post(raw::open_session))
        .route("/v1/sessions/{session}", put(raw::change_session).delete(raw::change_session))
        .route("/v1/kv", get(kv_json::list).post(kv_json::apply).route_layer(hold_document()))
        .route("/v1/kv/", get(kv::no_key).put(kv::no_key).delete(kv::no_key))
        .route("/v1/kv/{*key}", put(kv::put).get(kv::get).delete(kv::delete))
        .route("/v1/log", get(log::list).route_layer(hold_document()))
        .route("/v1/watch", get(watch::watch))
        .route("/v1/status", get(status::status))
        .route("/v1/members", get(status::members))
        .route("/request", post(httpraft::submit))
        .route("/log", get(httpraft::entry).route_layer(hold_document()))
        .route("/livez", get(health::livez))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(prometheus::metrics))
        .fallback(no_such_route)
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(api)
}

/// The routes for each kind of client.
#[derive(Debug)]
pub(super) struct Routers {
    shared: Arc<Handles>,
    https: Routes,
    http: Routes,
}

#[derive(Debug)]
struct Routes {
    /// For clients that need no token.
    open: Router,
    /// For the other clients on this machine.
    local: Router,
    /// For the other clients on other machines.
    remote: Router,
}

impl Routes {
    fn new(shared: Arc<Handles>, live: Arc<LiveQueries>, is_encrypted: bool) -> Self {
        let api = Api::new(shared, live, is_encrypted);
        let refuse = middleware::from_fn_with_state(api.clone(), access::refuse_other_sites);
        let require = middleware::from_fn_with_state(api.clone(), access::require_token);
        let encrypt = middleware::from_fn_with_state(api.clone(), access::require_encryption);
        let cors = middleware::from_fn_with_state(api.clone(), cors::answer);
        Self {
            open: router(api.clone()).layer(refuse).layer(cors.clone()),
            local: router(api.clone()).layer(require.clone()).layer(cors.clone()),
            remote: router(api).layer(require).layer(encrypt).layer(cors),
        }
    }
}

impl Routers {
    pub(super) fn new(shared: Arc<Handles>) -> Self {
        let live = LiveQueries::new(Arc::clone(&shared));
        let https = Routes::new(Arc::clone(&shared), Arc::clone(&live), true);
        Self { https, http: Routes::new(Arc::clone(&shared), live, false), shared }
    }

    /// Encrypts the connection if the client asks for it, and returns the routes for the client.
    pub(super) async fn accept(&self, io: Io) -> io::Result<(Io, Router, Option<Arc<Presented>>)> {
        let needs_no_token = self.shared.role_without_credentials(&io).is_some();
        let is_local = is_from_this_machine(&io);
        let (io, presented) =
            https::accept(self.shared.access.https.clone(), io, &self.shared.node).await?;
        let routes = if matches!(io, Io::Tls(_)) { &self.https } else { &self.http };
        let with_token = if is_local { &routes.local } else { &routes.remote };
        let router = if needs_no_token { &routes.open } else { with_token };
        Ok((io, router.clone(), presented))
    }
}

async fn no_such_route() -> Problem {
    let detail = "the routes are /v1/submit, /v1/query, /v1/call/NAME, /v1/query/NAME, \
                  /v1/openapi.json, /v1/sessions, /v1/sessions/ID, /v1/kv, \
                  /v1/kv/KEY, /v1/log, /v1/watch, /v1/status, /v1/members, /v1/overview, /v1/timers, \
                  /v1/functions, /request, /log, /livez, /readyz, /metrics, and / for people";
    Problem::new(Kind::NoSuchRoute, detail)
}

async fn method_not_allowed() -> Problem {
    Problem::new(
        Kind::MethodNotAllowed,
        "this route needs another method, see the header Allow. `curl -d TEXT` sends a POST",
    )
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use axum::extract::Request;
    use hyper::service::Service;
    use hyper_util::service::TowerToHyperService;

    use super::*;

    /// No test can connect from another machine.
    #[tokio::test]
    async fn clients_on_other_machines_need_https() {
        let (_directory, handles, _events) = Handles::for_tests();
        let Routers { http, https, .. } = Routers::new(Arc::new(handles));

        for (routes, reason) in [(http, "need HTTPS"), (https, "no valid token")] {
            let request = Request::get("/v1/status").header("host", "x").body(Body::empty());
            let response =
                TowerToHyperService::new(routes.remote).call(request.unwrap()).await.unwrap();
            assert_eq!(response.status(), 401);
            let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
            assert!(String::from_utf8_lossy(&body).contains(reason), "{body:?}");
        }
    }
}
