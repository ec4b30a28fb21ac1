//! The thread that orders certificates on the leader, and installs the shared certificate on every node.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use cluster::{SharedCertificate, State};

use instant_acme::{Account, AccountCredentials, NewAccount};
use machine::{Instant, WallTime};
use node::NodeHandle;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::error::OrderError;
use crate::external::ExternalAccount;
use crate::http_client::{RetryAfter, UreqClient};
use crate::http01::{self, Thumbprint};
use crate::options::{Options, ValidationMethod};
use crate::order::{self, Issued};
use crate::renewal::{self, RenewalInfoError};
use crate::secrets::{ACCOUNT, KEY, OWNER};

/// Renews and installs a node's certificate until this is dropped.
pub struct Certificates {
    stop: Option<oneshot::Sender<()>>,
    skips_backoff: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Certificates {
    /// Installs the cluster's current certificate, and starts the thread.
    ///
    /// # Errors
    /// The thread can't be created.
    pub fn start(node: NodeHandle, options: Options) -> io::Result<Certificates> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel::<()>();
        let skips_backoff: Arc<AtomicBool> = Arc::default();
        let mut renewer = Renewer {
            started: options.clock.now(),
            node,
            options,
            skips_backoff: skips_backoff.clone(),
            retry_after: RetryAfter::default(),
            thumbprint: Thumbprint::default(),
            installed_chain: String::new(),
            listener_state: ListenerState::Unbound,
            next_renewal_poll: Instant::ZERO,
        };
        let (_, shared) = renewer.shared();
        renewer.install(&shared);
        let work = move || {
            node::world::lower_thread_priority();
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = stopped => {}
                    () = renewer.run() => {}
                }
            });
            // The CA may be slow, and its response is no longer needed.
            runtime.shutdown_background();
        };
        let thread = thread::Builder::new()
            .name("banyan-acme".to_owned())
            .spawn(work)?;
        Ok(Certificates {
            stop: Some(stop),
            skips_backoff,
            thread: Some(thread),
        })
    }

    /// Skips the backoff before the next order, because the cause of the last failure is fixed.
    pub fn skip_backoff(&self) {
        self.skips_backoff.store(true, Ordering::Relaxed);
    }
}

impl Drop for Certificates {
    fn drop(&mut self) {
        if let Some(stop) = self.stop.take() {
            // The thread may have ended by itself.
            let _ = stop.send(());
        }
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The state of the thread.
struct Renewer {
    started: Instant,
    node: NodeHandle,
    options: Options,
    skips_backoff: Arc<AtomicBool>,
    retry_after: RetryAfter,
    thumbprint: Thumbprint,
    /// The chain that was installed last, whether or not that succeeded.
    installed_chain: String,
    listener_state: ListenerState,
    /// When this node asks for renewal information next, if it leads.
    next_renewal_poll: Instant,
}

/// Whether this node serves HTTP challenges.
#[derive(PartialEq)]
enum ListenerState {
    Unbound,
    BindFailed,
    Listening,
}

impl Renewer {
    async fn run(&mut self) {
        loop {
            self.listen().await;
            let (revision, shared) = self.shared();
            self.thumbprint
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clone_from(&shared.thumbprint);
            self.install(&shared);
            self.renew_if_due(revision, shared).await;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn shared(&self) -> (u64, SharedCertificate) {
        self.node.cluster().read(State::certificate)
    }

    /// Binds the challenge port, unless it is bound already.
    async fn listen(&mut self) {
        let ValidationMethod::Http(at) = self.options.validation else {
            return;
        };
        if self.listener_state == ListenerState::Listening {
            return;
        }
        match TcpListener::bind(at).await {
            Ok(listener) => {
                tracing::info!("serving ACME challenges at http://{at}");
                tokio::spawn(http01::serve(listener, self.thumbprint.clone()));
                self.listener_state = ListenerState::Listening;
            }
            Err(error) if self.listener_state == ListenerState::Unbound => {
                let advice =
                    "cannot serve ACME challenges; free the port, or set sip.tls.acme.hook";
                tracing::warn!(%error, "sip.tls.acme.listen {at}: {advice}");
                self.listener_state = ListenerState::BindFailed;
            }
            // The failure has been logged.
            Err(_) => {}
        }
    }

    /// Installs the shared certificate, if it is new.
    fn install(&mut self, shared: &SharedCertificate) {
        if shared.chain == self.installed_chain {
            return;
        }
        self.installed_chain.clone_from(&shared.chain);
        self.next_renewal_poll = Instant::ZERO;
        let installed = match self.node.unseal(OWNER, KEY, &shared.key) {
            Some(key) => (self.options.install)(&shared.chain, &key),
            None => Err(UNREADABLE_KEY.into()),
        };
        match installed {
            Ok(()) => tracing::info!(
                names = shared.of.names.join(", "),
                ends = shared.ends.to_rfc3339(),
                "installed a certificate from the CA; open connections keep the old one"
            ),
            Err(error) => {
                let error = error.to_string();
                tracing::error!(error, "cannot install the certificate from the CA");
            }
        }
    }

    /// Orders a certificate if one is due and this node is the leader.
    async fn renew_if_due(&mut self, revision: u64, mut shared: SharedCertificate) {
        let cluster = self.node.cluster();
        let now = self.options.clock.wall();
        if !cluster.read(|state| state.version().shares_certificates()) {
            return;
        }
        if self.skips_backoff.swap(false, Ordering::Relaxed) && shared.skip_backoff(now) {
            // The leader reads it from the shared state.
            self.replicate(revision, &shared).await;
            return;
        }
        if cluster.status().leads && shared.is_due(now, &self.options.wanted) {
            if self.awaits_members() {
                return;
            }
            shared.begin(now, &self.options.wanted);
            if let Some(revision) = self.replicate(revision, &shared).await {
                self.order(revision, shared).await;
            }
        } else if cluster.status().leads
            && self.options.clock.now() >= self.next_renewal_poll
            && now < shared.ends
        {
            self.poll_renewal_info(revision, shared).await;
        }
    }

    /// Whether another node may still be starting. The CA can send its HTTP challenge to any node, and after a failed
    /// order the next one is minutes away.
    fn awaits_members(&self) -> bool {
        if !matches!(self.options.validation, ValidationMethod::Http(_))
            || self.options.clock.now().since(self.started) >= MEMBERS_WAIT_MAX
        {
            return false;
        }
        let reports = self.node.reports();
        let cluster = self.node.cluster();
        cluster
            .status()
            .members
            .iter()
            .any(|member| member.node != cluster.node() && !reports.contains_key(&member.node))
    }

    /// Asks the CA when to renew, and shares a changed time.
    async fn poll_renewal_info(&mut self, revision: u64, mut shared: SharedCertificate) {
        let now = self.options.clock.now();
        self.next_renewal_poll = now + renewal::POLL_INTERVAL_DEFAULT;
        let Some(id) = renewal::identifier(&shared.chain) else {
            return;
        };
        let agent = self.options.agent.clone();
        let directory = shared.of.directory.clone();
        let id = id.to_string();
        let fetched =
            tokio::task::spawn_blocking(move || renewal::fetch(&agent, &directory, &id)).await;
        let suggestion = match fetched.map_err(RenewalInfoError::from).flatten() {
            Ok(suggestion) => suggestion,
            Err(error) => {
                self.next_renewal_poll = now + RENEWAL_POLL_BACKOFF;
                let why = error.to_string();
                tracing::info!(why, "no renewal information; the renewal time is unchanged");
                return;
            }
        };
        self.next_renewal_poll = now + suggestion.poll_after;
        if shared.suggested != suggestion.renew_at {
            shared.suggested = suggestion.renew_at;
            tracing::info!(
                at = shared.renews_at().to_rfc3339(),
                "the CA has suggested a time of renewal"
            );
            if self.replicate(revision, &shared).await.is_none() {
                self.next_renewal_poll = now + RENEWAL_POLL_BACKOFF;
            }
        }
    }

    /// Replicates the shared state. Returns the new revision, or `None` if another node changed it first.
    async fn replicate(&self, revision: u64, shared: &SharedCertificate) -> Option<u64> {
        let outcome = self
            .node
            .cluster()
            .share_certificate(revision, shared)
            .await?;
        outcome.ok().map(|()| revision + 1)
    }

    async fn order(&mut self, mut revision: u64, mut shared: SharedCertificate) {
        let names = shared.asked.names.join(", ");
        tracing::info!(
            names,
            directory = shared.asked.directory,
            "ordering a certificate"
        );
        let mut issued = self.try_order(&mut revision, &mut shared).await;
        for _ in 0..BAD_NONCE_RETRIES {
            if !issued.as_ref().is_err_and(OrderError::is_bad_nonce) {
                break;
            }
            tracing::info!(names, "the CA refuses its own nonces; repeating the order");
            issued = self.try_order(&mut revision, &mut shared).await;
        }
        if issued.as_ref().is_err_and(OrderError::is_account_unknown) {
            // The next order makes another one.
            shared.account.clear();
        }
        let now = self.options.clock.wall();
        let result = issued.and_then(|issued| self.store(now, &mut shared, issued));
        if let Err(error) = result {
            let why = error.to_string();
            shared.fail(now, why.clone(), self.retry_after.take());
            let next = shared.not_before.to_rfc3339();
            tracing::warn!(
                names,
                why,
                next,
                "the certificate order failed; SIGHUP tries again at once"
            );
        }
        self.replicate(revision, &shared).await;
    }

    async fn try_order(
        &self,
        revision: &mut u64,
        shared: &mut SharedCertificate,
    ) -> Result<Issued, OrderError> {
        let account = self.account(revision, shared).await?;
        let is_successor =
            shared.suggested.is_some() && shared.of.directory == shared.asked.directory;
        let replaces = if is_successor {
            renewal::identifier(&shared.chain)
        } else {
            None
        };
        order::order(&account, &shared.asked, replaces, &self.options.validation).await
    }

    /// Puts an issued certificate into the shared state, with its key encrypted.
    fn store(
        &self,
        now: WallTime,
        shared: &mut SharedCertificate,
        issued: Issued,
    ) -> Result<(), OrderError> {
        let Issued { chain, key } = issued;
        let leaf = CertificateDer::from_pem_slice(chain.as_bytes())
            .map_err(|error| OrderError::Unusable(error.into()))?;
        let ends = transport::certificate_expiry(&leaf).ok_or(OrderError::NoExpiry)?;
        shared
            .take(now, chain, self.node.seal(OWNER, KEY, &key), ends)
            .map_err(|error| OrderError::Unusable(error.into()))
    }

    /// The cluster's account with the CA, created if there is none.
    async fn account(
        &self,
        revision: &mut u64,
        shared: &mut SharedCertificate,
    ) -> Result<Account, OrderError> {
        let client = UreqClient {
            agent: self.options.agent.clone(),
            retry_after: self.retry_after.clone(),
        };
        let builder = Account::builder_with_http(Box::new(client));
        let external = self.options.external.as_ref();
        if shared.account_of == shared.asked.directory
            && shared.external_account.as_ref() == external.map(|account| &account.id)
            && let Some(known) = self.node.unseal(OWNER, ACCOUNT, &shared.account)
            && let Ok(known) = serde_json::from_str::<AccountCredentials>(&known)
        {
            return Ok(builder.from_credentials(known).await?);
        }
        let contact = self.options.contact.as_ref();
        let contact =
            contact.map(|address| format!("mailto:{}", address.trim_start_matches("mailto:")));
        let contact: Vec<&str> = contact.iter().map(String::as_str).collect();
        // Setting `directory` in a node file implies agreement to the terms, as docs/reference/settings.md states.
        let account = NewAccount {
            contact: &contact,
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let key = external.map(ExternalAccount::key).transpose()?;
        let (account, credentials) = builder
            .create(&account, shared.asked.directory.clone(), key.as_ref())
            .await?;
        shared.external_account = external.map(|account| account.id.clone());
        let credentials = serde_json::to_string(&credentials)?;
        shared.account = self.node.seal(OWNER, ACCOUNT, &credentials);
        shared.account_of.clone_from(&shared.asked.directory);
        account.key_thumbprint().clone_into(&mut shared.thumbprint);
        *revision = self
            .replicate(*revision, shared)
            .await
            .ok_or(OrderError::Superseded)?;
        // The local poll loop is blocked until the order ends, so set the thumbprint here.
        self.thumbprint
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone_from(&shared.thumbprint);
        // The CA may ask any node, so wait until all have polled the new thumbprint.
        tokio::time::sleep(POLL_INTERVAL * 3).await;
        Ok(account)
    }
}

const UNREADABLE_KEY: &str = "its key was encrypted under another cluster's secret";
/// `instant_acme` gives a request up after three bad nonces. The order is then repeated at once, but only this often, since
/// CAs limit orders.
const BAD_NONCE_RETRIES: usize = 2;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long after its own start a leader delays an order for nodes that have not reported yet.
const MEMBERS_WAIT_MAX: Duration = Duration::from_secs(60);

/// The time after a failed request for renewal information.
const RENEWAL_POLL_BACKOFF: Duration = Duration::from_secs(3_600);
