//! Second factors and invitations.

use hmac::{Hmac, Mac};
use serde_json::{Value, json};

use super::{PASSWORD, Response, TestApi, cookie};

const ANNA: &str = "anna@example.net";
/// The secret of RFC 6238 appendix B, and the same in base 32.
const SECRET: &[u8] = b"12345678901234567890";
const BASE32: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";
const UPGRADE_NEEDED: &str = "409 upgrade_needed";

/// RFC 4226 §5.3, independent of the product's library.
fn code_at(step: i64) -> String {
    let mut mac = Hmac::<sha1::Sha1>::new_from_slice(SECRET).expect("any length");
    mac.update(&step.to_be_bytes());
    let hash = mac.finalize().into_bytes();
    let offset = usize::from(hash[19] & 15);
    let word = u32::from_be_bytes(hash[offset..offset + 4].try_into().expect("four bytes"));
    format!("{:06}", (word & 0x7fff_ffff) % 1_000_000)
}

/// A user's second factor, just after its enrolment.
struct Enrolled {
    /// The time step of the code that confirmed it.
    step: i64,
    recovery_codes: Vec<String>,
    /// The fields of its session.
    headers: String,
}

impl TestApi {
    async fn json(&self, method: &str, path: &str, body: Value) -> Response {
        self.request(method, path, "application/json", &body.to_string())
            .await
    }

    async fn sign_in_with(&self, code: &str) -> Response {
        let body = json!({"name": ANNA, "password": PASSWORD, "code": code});
        self.browser("POST /v1/session", "", body).await
    }

    fn step(&self) -> i64 {
        self.node.wall().0 / 30_000
    }

    async fn try_enrol(&self, code: &str, old_code: Option<&str>) -> Response {
        let enrolment = json!({"secret": BASE32, "code": code});
        let body =
            json!({"name": ANNA, "password": PASSWORD, "code": old_code, "enrolment": enrolment});
        self.browser("POST /v1/session", "", body).await
    }

    async fn enrol(&self) -> Enrolled {
        let step = self.step();
        let response = self.try_enrol(&code_at(step), None).await;
        assert_eq!(response.status, 200, "{}", response.body);
        let identity = response.json();
        let pair = cookie(&response).split(';').next().expect("a value");
        let csrf = identity["csrf_token"].as_str().expect("a token");
        Enrolled {
            step,
            recovery_codes: serde_json::from_value(identity["recovery_codes"].clone())
                .expect("texts"),
            headers: format!("Cookie: {pair}\r\nX-CSRF-Token: {csrf}\r\n"),
        }
    }

    async fn invite(&self) -> Value {
        let path = "/v1/users/anna@example.net/invitation";
        self.json("POST", path, json!({})).await.json()["secret"].clone()
    }

    async fn accept(&self, secret: &Value, password: Option<&str>) -> u16 {
        let body = json!({"secret": secret, "password": password});
        let response = self.browser("POST /v1/session/invitation", "", body).await;
        response.status
    }

    /// An empty cluster with the format of release 0.6.
    async fn at_version_17() -> TestApi {
        let directory = tempfile::tempdir().expect("a temporary directory");
        TestApi::at_version(17, Some("secret"), 1_000, directory).await
    }

    async fn add_staff(&self) {
        let user = json!({"name": ANNA, "role": "admin", "password": PASSWORD});
        assert_eq!(self.json("POST", "/v1/users", user).await.status, 200);
    }

    async fn restore_from(&self, old: &TestApi) -> Response {
        let chunks = old.node.cluster().read(cluster::State::backup);
        let backup: Vec<u8> = chunks.flatten().collect();
        let head = format!(
            "POST /v1/restore HTTP/1.1\r\nHost: {}\r\nAuthorization: Bearer secret\r\n\
             Content-Type: application/octet-stream\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            self.at,
            backup.len()
        );
        self.raw_bytes(&[head.as_bytes(), &backup].concat()).await
    }

    /// Who has done what, the latest last.
    async fn last_changes(&self, count: usize) -> Vec<String> {
        let log = self.get(&format!("/v1/audit?limit={count}")).await.json();
        let line = |entry: &Value| format!("{} {}", entry["who"], entry["what"]).replace('"', "");
        let items = log["items"].as_array().expect("a list");
        items.iter().map(line).collect()
    }
}

/// The status, and the code of an error. An error never has a session.
fn outcome(response: &Response) -> String {
    assert_eq!(response.head.contains("set-cookie"), response.status == 200);
    let code = response.json()["error_code"].clone();
    format!("{} {}", response.status, code.as_str().unwrap_or("ok"))
}

#[test]
fn the_codes_of_these_tests_are_those_of_rfc_6238() {
    let codes = [59, 1_111_111_109, 2_000_000_000].map(|time| code_at(time / 30));
    assert_eq!(codes, ["287082", "081804", "279037"]);
}

#[tokio::test]
async fn a_code_and_a_recovery_code_each_work_once() {
    let api = TestApi::with_user("read").await;
    let earlier = api.session().await;
    let wrong = api.try_enrol(&code_at(api.step() + 5), None).await;
    assert_eq!(outcome(&wrong), "400 invalid_field");
    let anna = api.enrol().await;
    assert_eq!(api.status_with(&earlier, "GET /v1/trunks").await, 401);

    let next = code_at(anna.step + 1);
    let recovery = anna.recovery_codes[0].to_uppercase().replace('-', " ");
    for (code, expected) in [
        (" ", "401 code_required"),
        (&code_at(anna.step), "403 code_refused"),
        (&code_at(anna.step + 5), "403 code_refused"),
        ("é٣", "403 code_refused"),
        (&format!("{} {}", &next[..3], &next[3..]), "200 ok"),
        (&next, "403 code_refused"),
        (&recovery, "200 ok"),
        (&recovery, "403 code_refused"),
    ] {
        assert_eq!(outcome(&api.sign_in_with(code).await), expected, "{code}");
    }
    let own = api
        .browser("GET /v1/session/second-factor", &anna.headers, Value::Null)
        .await;
    assert_eq!(own.json()["recovery_codes_left"], 9);
    assert_eq!(
        api.last_changes(2).await,
        [
            "anna@example.net set up a second factor",
            "anna@example.net used a recovery code"
        ]
    );
    let backup = api.get("/v1/backup").await.body;
    assert!(backup.contains(ANNA));
    for secret in [BASE32, "12345678901234567890", &anna.recovery_codes[1]] {
        assert!(!backup.contains(secret), "{secret}");
    }
}

#[tokio::test]
async fn five_wrong_codes_stop_a_right_one_until_an_administrator_resets_the_second_factor() {
    let api = TestApi::with_user("read").await;
    let anna = api.enrol().await;
    let row = async || api.get("/v1/users/anna@example.net").await.json();
    for _ in 0..5 {
        assert_eq!(row().await.get("locked_until"), None);
        assert_eq!(api.sign_in_with("12345").await.status, 403);
    }
    assert!(row().await["locked_until"].is_string());
    let locked = api.sign_in_with(&code_at(anna.step + 1)).await;
    assert_eq!(outcome(&locked), "429 sign_in_throttled");
    assert!(locked.head.contains("retry-after: "), "{}", locked.head);

    let reset = json!({"reset_second_factor": true});
    let user = api.json("PATCH", "/v1/users/anna@example.net", reset).await;
    assert_eq!(user.json().get("second_factor_at"), None);
    assert_eq!(
        api.last_changes(1).await,
        ["http.token_file reset the second factor"]
    );
    let old = api.browser("GET /v1/session", &anna.headers, Value::Null);
    assert_eq!(old.await.status, 401);
    assert_eq!(api.sign_in(PASSWORD, "").await.status, 200);
}

#[tokio::test]
async fn a_password_alone_neither_replaces_nor_removes_a_second_factor() {
    let api = TestApi::with_user("read").await;
    let anna = api.enrol().await;
    let code = code_at(api.step());
    let replaced = api.try_enrol(&code, None).await;
    assert_eq!(outcome(&replaced), "401 code_required");
    let remove = async |password: &str, code: &str| {
        let body = json!({"password": password, "code": code});
        api.browser("POST /v1/session/second-factor/remove", &anna.headers, body)
            .await
            .status
    };
    assert_eq!(remove(PASSWORD, "12345").await, 403);
    assert_eq!(remove("wrong", &anna.recovery_codes[0]).await, 400);

    // Nor does a new password, by an administrator or by an invitation.
    let password = json!({"password": PASSWORD});
    api.json("PATCH", "/v1/users/anna@example.net", password)
        .await;
    assert_eq!(api.accept(&api.invite().await, Some(PASSWORD)).await, 200);
    let alone = api.sign_in(PASSWORD, "").await;
    assert_eq!(outcome(&alone), "401 code_required");

    let code = code_at(api.step());
    let replaced = api.try_enrol(&code, Some(&anna.recovery_codes[0])).await;
    assert_eq!(outcome(&replaced), "200 ok");
    let old = api.sign_in_with(&anna.recovery_codes[1]).await;
    assert_eq!(outcome(&old), "403 code_refused");
}

#[tokio::test]
async fn a_required_second_factor_is_set_up_before_any_session_and_concerns_no_token() {
    let api = TestApi::with_user("admin").await;
    let token = api.token("crm", "read", Some("shop")).await;
    let session = api.session().await;
    let require = async |who: &str| {
        let body = json!({"required_of": who});
        api.json("PATCH", "/v1/second-factor", body).await.status
    };
    assert_eq!([require("some").await, require("staff").await], [400, 200]);
    assert_eq!(api.status_with(&session, "GET /v1/trunks").await, 200);
    assert_eq!(require("everybody").await, 200);
    assert_eq!(api.status_with(&session, "GET /v1/trunks").await, 401);
    let alone = api.sign_in_with("123456").await;
    assert_eq!(outcome(&alone), "401 enrolment_required");
    let by_token = api.as_bearer(&token, "GET", "/v1/trunks", "", "").await;
    assert_eq!(by_token.status, 200);

    let begin = async |password: &str| {
        let body = json!({"name": ANNA, "password": password});
        api.browser("POST /v1/session/second-factor", "", body)
            .await
    };
    assert_eq!(begin("wrong").await.status, 401);
    let drawn = begin(PASSWORD).await.json();
    let secret = drawn["secret"].as_str().unwrap();
    assert_eq!(
        drawn["uri"],
        format!("otpauth://totp/Banyan:anna%40example.net?secret={secret}&issuer=Banyan")
    );

    let anna = api.enrol().await;
    let remove = async || {
        let body = json!({"password": PASSWORD, "code": anna.recovery_codes[0]});
        api.browser("POST /v1/session/second-factor/remove", &anna.headers, body)
            .await
            .status
    };
    assert_eq!(remove().await, 409);
    let nobody = json!({"required_of": "nobody"});
    let by_tenant = api.browser("PATCH /v1/second-factor", &anna.headers, nobody);
    assert_eq!(by_tenant.await.status, 403);
    require("nobody").await;
    assert_eq!(remove().await, 200);
    assert_eq!(api.sign_in(PASSWORD, "").await.status, 200);
}

#[tokio::test]
async fn only_the_latest_invitation_sets_a_password_and_only_once() {
    let api = TestApi::with_user("read").await;
    let [first, second] = [api.invite().await, api.invite().await];
    for (secret, password, status) in [
        (&first, None, 404),
        (&second, None, 200),
        (&second, Some("short"), 400),
        (&second, Some("a chosen password"), 200),
        (&second, Some("another password"), 404),
    ] {
        assert_eq!(api.accept(secret, password).await, status, "{password:?}");
    }
    assert_eq!(api.sign_in(PASSWORD, "").await.status, 401);
    assert_eq!(api.sign_in("a chosen password", "").await.status, 200);
    assert_eq!(
        api.last_changes(2).await,
        [
            "http.token_file invited",
            "anna@example.net accepted the invitation"
        ]
    );
}

#[tokio::test]
async fn an_administrator_invites_and_resets_only_users_whose_password_it_may_set() {
    let api = TestApi::with_user("read").await;
    let tenants = "tenant = [{ name = 'shop', self_service = { users = 5 } }, \
                   { name = 'barn', self_service = { users = 5 } }]";
    api.request("POST", "/v1/apply", "application/toml", tenants)
        .await;
    let kind = "Content-Type: application/json\r\n";
    let path = "/v1/users/anna@example.net";
    let invite = async |token: &str| {
        let path = format!("{path}/invitation");
        api.as_bearer(token, "POST", &path, kind, "{}").await.status
    };
    let reset = async |token: &str| {
        let body = r#"{"reset_second_factor": true}"#;
        api.as_bearer(token, "PATCH", path, kind, body).await
    };
    let both = async |token: &str| [invite(token).await, reset(token).await.status];
    let own = api.token("own", "admin", Some("shop")).await;
    let other = api.token("other", "admin", Some("barn")).await;
    assert_eq!(both(&own).await, [200, 200]);
    assert_eq!(both(&other).await, [404, 404]);
    let brief = json!({"name": "brief", "role": "admin", "tenant": "shop", "expires": "1d"});
    let brief = api.json("POST", "/v1/tokens", brief).await.json();
    assert_eq!(both(brief["secret"].as_str().unwrap()).await, [403, 403]);

    api.json("PATCH", path, json!({"play_recordings": true}))
        .await;
    let staff = api.token("staff", "admin", None).await;
    for (token, remedy) in [(&own, "ask the provider"), (&staff, "http.token_file")] {
        assert_eq!(both(token).await, [403, 403]);
        let refusal = reset(token).await.body;
        assert!(refusal.contains(remedy), "{refusal}");
    }

    // Both ways that the refusal names work.
    assert_eq!(reset("secret").await.status, 200);
    let withdraw = r#"{"play_recordings": false}"#;
    api.as_bearer(&staff, "PATCH", path, kind, withdraw).await;
    assert_eq!(reset(&staff).await.status, 200);
}

#[tokio::test]
async fn a_session_does_not_reset_its_own_second_factor() {
    let api = TestApi::start(Some("secret"), 1_000).await;
    api.add_staff().await;
    let anna = api.enrol().await;
    let body = json!({"reset_second_factor": true, "reset_password": true});
    let reset = api.browser("PATCH /v1/users/ANNA@example.net", &anna.headers, body);
    let refusal = reset.await;
    assert_eq!(refusal.status, 403);
    assert!(refusal.body.contains("your own"), "{}", refusal.body);
    let alone = api.sign_in(PASSWORD, "").await;
    assert_eq!(outcome(&alone), "401 code_required");
}

#[tokio::test]
async fn a_restore_under_another_key_counts_the_second_factors_that_stop_working() {
    let old = TestApi::start(Some("secret"), 1_000).await;
    old.add_staff().await;
    let anna = old.enrol().await;
    let new = TestApi::start(Some("secret"), 1_000).await;
    for (api, expected) in [(&new, json!(1)), (&old, Value::Null)] {
        let done = api.restore_from(&old).await;
        assert_eq!(done.status, 200, "{}", done.body);
        assert_eq!(done.json()["unreadable_second_factors"], expected);
    }
    assert_eq!(new.sign_in_with(&code_at(anna.step + 1)).await.status, 409);
    assert_eq!(new.sign_in_with(&anna.recovery_codes[0]).await.status, 200);
}

#[tokio::test]
async fn version_17_refuses_a_backup_only_if_it_has_or_requires_second_factors() {
    let old = TestApi::start(Some("secret"), 1_000).await;
    let new = TestApi::at_version_17().await;
    let require = async |who: &str| {
        let body = json!({"required_of": who});
        old.json("PATCH", "/v1/second-factor", body).await
    };
    old.add_staff().await;
    require("staff").await;
    assert_eq!(outcome(&new.restore_from(&old).await), UPGRADE_NEEDED);
    require("nobody").await;
    old.enrol().await;
    assert_eq!(outcome(&new.restore_from(&old).await), UPGRADE_NEEDED);

    let reset = json!({"reset_second_factor": true});
    old.json("PATCH", "/v1/users/anna@example.net", reset).await;
    assert_eq!(new.restore_from(&old).await.status, 200);
    assert_eq!(new.sign_in(PASSWORD, "").await.status, 200);
}

#[tokio::test]
async fn at_version_17_second_factors_invitations_and_the_brand_need_an_upgrade() {
    let api = TestApi::at_version_17().await;
    api.add_staff().await;
    let user = "/v1/users/anna@example.net";
    let first_factor = json!({"name": ANNA, "password": PASSWORD});
    let policy = json!({"required_of": "staff"});
    for (method, path, body) in [
        ("POST", "/v1/session/second-factor", first_factor),
        ("PATCH", "/v1/second-factor", policy),
        ("PATCH", user, json!({"reset_second_factor": true})),
        ("POST", &format!("{user}/invitation"), json!({})),
        ("PUT", "/v1/brand", json!({"name": "Acme"})),
    ] {
        let response = api.json(method, path, body).await;
        assert_eq!(outcome(&response), UPGRADE_NEEDED, "{path}");
    }
    let enrolment = api.try_enrol(&code_at(api.step()), None).await;
    assert_eq!(outcome(&enrolment), UPGRADE_NEEDED);
    assert_eq!(api.sign_in(PASSWORD, "").await.status, 200);
}
