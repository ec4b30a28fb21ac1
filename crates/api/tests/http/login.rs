//! Users, sessions, and the protection of their cookies.

mod second_factor;

use serde_json::{Value, json};

use super::{Response, TestApi};

const PASSWORD: &str = "grüne Äpfel im Mai";

/// A browser's session.
pub(super) struct Session {
    pub(super) cookie: String,
    pub(super) csrf: String,
}

impl TestApi {
    async fn with_user(role: &str) -> TestApi {
        let api = TestApi::start(Some("secret"), 1_000).await;
        assert_eq!(
            api.request(
                "POST",
                "/v1/apply",
                "application/toml",
                "[[tenant]]\nname = 'shop'"
            )
            .await
            .status,
            200
        );
        let user = json!({"name": "Anna@Example.net", "role": role, "tenant": "shop", "password": PASSWORD});
        let made = api
            .request("POST", "/v1/users", "application/json", &user.to_string())
            .await;
        assert_eq!(
            (made.status, made.body.contains("pass")),
            (200, false),
            "{}",
            made.body
        );
        api
    }

    /// A request without a token.
    pub(super) async fn browser(&self, request: &str, headers: &str, body: Value) -> Response {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let head = format!(
            "Host: {}\r\nContent-Type: application/json\r\nContent-Length: {}",
            self.at,
            body.len()
        );
        self.raw(&format!(
            "{request} HTTP/1.1\r\n{head}\r\n{headers}Connection: close\r\n\r\n{body}"
        ))
        .await
    }

    async fn sign_in(&self, password: &str, headers: &str) -> Response {
        self.browser(
            "POST /v1/session",
            headers,
            json!({"name": " ANNA@example.net", "password": password}),
        )
        .await
    }

    async fn session(&self) -> Session {
        self.session_of(" ANNA@example.net", PASSWORD).await
    }

    pub(super) async fn session_of(&self, name: &str, password: &str) -> Session {
        let user = json!({"name": name, "password": password});
        let response = self.browser("POST /v1/session", "", user).await;
        let pair = cookie(&response)
            .split(';')
            .next()
            .expect("a name and a value");
        let csrf = format!(
            "X-CSRF-Token: {}\r\n",
            response.json()["csrf_token"].as_str().expect("a token")
        );
        Session {
            cookie: format!("Cookie: other=1; {pair}\r\n"),
            csrf,
        }
    }

    async fn status_with(&self, session: &Session, request: &str) -> u16 {
        self.browser(request, &session.cookie, Value::Null)
            .await
            .status
    }
}

fn cookie(response: &Response) -> &str {
    response
        .head
        .lines()
        .find_map(|line| line.strip_prefix("set-cookie: "))
        .expect("a cookie")
}

/// The attributes are those of OWASP's Session Management Cheat Sheet.
#[tokio::test]
async fn a_cookie_is_hidden_from_scripts_and_other_sites_and_secure_under_https() {
    let api = TestApi::with_user("read").await;
    let plain = api.sign_in(PASSWORD, "").await;
    assert!(
        cookie(&plain).ends_with("; path=/; httponly; samesite=strict"),
        "{}",
        plain.head
    );
    let secure = api
        .sign_in(PASSWORD, "Origin: https://sip.example.net\r\n")
        .await;
    assert!(
        cookie(&secure).starts_with("__host-banyan_session=")
            && cookie(&secure).ends_with("; secure")
    );
    assert_eq!(
        api.sign_in(PASSWORD, "Sec-Fetch-Site: cross-site\r\n")
            .await
            .status,
        403
    );
}

#[tokio::test]
async fn a_change_needs_the_csrf_token_and_the_role() {
    let api = TestApi::with_user("admin").await;
    let session = api.session().await;
    let other = api.session().await;
    let block = async |more: &str| {
        api.browser(
            "PUT /v1/blocklists/callers/+31612345678",
            &format!("{}{more}", session.cookie),
            Value::Null,
        )
        .await
        .status
    };
    assert_eq!(block("").await, 403);
    assert_eq!(block(&other.csrf).await, 403);
    assert_eq!(
        block(&format!("{}Sec-Fetch-Site: same-site\r\n", session.csrf)).await,
        403
    );
    assert_eq!(block(&session.csrf).await, 200);
    assert_eq!(
        api.get("/v1/audit?limit=1").await.json()["items"][0]["who"],
        "anna@example.net"
    );
    assert_eq!(
        api.status_with(&session, "GET /v1/users").await,
        403,
        "a tenant's user"
    );

    api.request(
        "PATCH",
        "/v1/users/anna@example.net",
        "application/json",
        r#"{"role": "read"}"#,
    )
    .await;
    assert_eq!(
        block(&session.csrf).await,
        403,
        "the new role counts at once"
    );
}

#[tokio::test]
async fn a_session_ends_by_sign_out_by_a_new_password_and_with_its_tenant() {
    let api = TestApi::with_user("read").await;
    let sessions = [
        api.session().await,
        api.session().await,
        api.session().await,
    ];
    let live = async || {
        let mut all = Vec::new();
        for session in &sessions {
            all.push(api.status_with(session, "GET /v1/trunks").await);
        }
        all
    };
    assert_eq!(
        api.status_with(&sessions[0], "DELETE /v1/session").await,
        200
    );
    assert_eq!(live().await, [401, 200, 200]);

    let headers = format!("{}{}", sessions[1].cookie, sessions[1].csrf);
    for (current, password, status) in [
        ("wrong", "a new password", 400),
        (PASSWORD, "short", 400),
        (PASSWORD, "a new password", 200),
    ] {
        let body = json!({"current": current, "password": password});
        assert_eq!(
            api.browser("PUT /v1/session/password", &headers, body)
                .await
                .status,
            status
        );
    }
    assert_eq!(live().await, [401, 200, 401]);
    assert_eq!(api.sign_in(PASSWORD, "").await.status, 401);

    assert_eq!(
        api.request("DELETE", "/v1/tenants/shop", "text/plain", "")
            .await
            .status,
        200
    );
    assert_eq!(live().await, [401, 401, 401]);
    assert_eq!(api.get("/v1/users").await.json()["items"], json!([]));
}

#[tokio::test]
async fn wrong_passwords_and_unknown_names_get_the_same_response_and_are_limited() {
    let api = TestApi::with_user("read").await;
    let unknown = api
        .browser(
            "POST /v1/session",
            "",
            json!({"name": "nobody", "password": "x"}),
        )
        .await;
    for _ in 0..5 {
        let wrong = api.sign_in("x", "").await;
        assert_eq!((wrong.status, &wrong.body), (401, &unknown.body));
    }
    assert_eq!(api.sign_in(PASSWORD, "").await.status, 429);
}

#[tokio::test]
async fn behind_a_trusted_proxy_one_clients_failures_stop_no_other_and_the_audit_log_has_its_address()
 {
    let api = TestApi::with_user("admin").await;
    let guesser = "X-Forwarded-For: 192.0.2.1, 203.0.113.9\r\n";
    let anna = "Forwarded: for=192.0.2.1\r\n";
    for number in 0..50 {
        let guess = json!({"name": format!("user{number}"), "password": "x"});
        assert_eq!(
            api.browser("POST /v1/session", guesser, guess).await.status,
            401
        );
    }
    assert_eq!(api.sign_in(PASSWORD, guesser).await.status, 429);
    assert_eq!(api.sign_in(PASSWORD, anna).await.status, 200);

    let session = api.session().await;
    let headers = format!("{}{}{anna}", session.cookie, session.csrf);
    api.browser(
        "PUT /v1/blocklists/callers/+31612345678",
        &headers,
        Value::Null,
    )
    .await;
    assert_eq!(
        api.get("/v1/audit?limit=1").await.json()["items"][0]["from"],
        "192.0.2.1"
    );
}
