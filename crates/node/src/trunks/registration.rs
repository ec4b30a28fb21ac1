//! The outbound registration of one gateway account (RFC 3261 §10.2), from its claim to its last REGISTER.
//!
//! The claim is committed before the first REGISTER. A registration that loses its placement stops sending before it releases
//! the claim. `trunk::registration_client` decides when to send; at most one operation runs at a time.

use std::future::Future;

use call::Flow;
use cluster::RegistrationStep;
use futures::FutureExt as _;
use sip::OwnedMessage;

use super::operation::{Operation, Operations};
use super::origin::Address;
use super::placement::{AccountHome, Stop};
use super::registration_session::{Session, Step};
use super::{RETRY, actor};

/// One account that this node registers.
pub(super) struct Registration {
    account: AccountHome,
    /// Exists from the committed claim until the registration ends.
    session: Option<Box<Session>>,
    operation: Option<Operation>,
    stage: Stage,
    /// A request to stop that has not been carried out yet.
    stop: Option<Stop>,
    /// Whether a stop was requested. Only the first request counts.
    is_stopping: bool,
}

/// The kind of operation that is running.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// A claim or another commit. It is never cancelled.
    Committing,
    /// A REGISTER, including its DNS look-up.
    Requesting,
    /// The timer of the next REGISTER or connection check.
    Waiting,
}

/// The result of an operation.
#[derive(Debug)]
pub(super) enum Event {
    /// The first claim is committed. `has_own`: the node's own address can reach the carrier too.
    Started {
        contact: String,
        address: Address,
        has_own: bool,
    },
    /// The claim of another Contact is committed.
    Claimed(String, Address),
    /// The flows to the hosts of the registrar are known.
    Resolved(Vec<Flow>),
    /// A REGISTER got its final response, or none.
    Responded(Option<Box<OwnedMessage>>),
    /// A change of status is committed.
    Committed,
    /// The timer has fired.
    Due,
    /// The claim was rejected, or has been released.
    Unclaimed,
}

impl Registration {
    /// Claims the account, then registers it.
    pub(super) fn start(ops: &mut Operations, account: AccountHome) -> Registration {
        let services = ops.services().clone();
        let claimed = account.clone();
        let start = services.next_start();
        let mut this = Registration::new(account);
        this.run(ops, Stage::Committing, async move {
            services.site().world.spawn.sleep_until(start).await;
            // A floating home may lack the carrier's transport.
            let address = if services.contact(&claimed, Address::Home).await.is_some() {
                Address::Home
            } else {
                Address::Own
            };
            let has_own = services.contact(&claimed, Address::Own).await.is_some();
            if let Some(contact) = services.claim(&claimed, address).await {
                return Event::Started {
                    contact,
                    address,
                    has_own,
                };
            }
            services.site().sleep(RETRY).await;
            Event::Unclaimed
        });
        this
    }

    /// Only releases a claim that a failed actor has left behind.
    pub(super) fn releasing(ops: &mut Operations, account: AccountHome) -> Registration {
        let mut this = Registration::new(account);
        this.is_stopping = true;
        this.release(ops);
        this
    }

    fn new(account: AccountHome) -> Registration {
        let stage = Stage::Committing;
        Registration {
            account,
            session: None,
            operation: None,
            stage,
            stop: None,
            is_stopping: false,
        }
    }

    pub(super) fn account(&self) -> &AccountHome {
        &self.account
    }

    /// Whether the registration has ended.
    pub(super) fn is_over(&self) -> bool {
        self.operation.is_none()
    }

    /// Ends the registration as soon as the running operation allows.
    pub(super) fn stop(&mut self, ops: &mut Operations, stop: Stop) {
        if std::mem::replace(&mut self.is_stopping, true) {
            return;
        }
        self.stop = Some(stop);
        match (self.stage, stop) {
            (Stage::Waiting, _) | (Stage::Requesting, Stop::Release) => self.pump(ops),
            // RFC 3261 §10.2: no new REGISTER before the previous one has its final response.
            (Stage::Requesting, Stop::Unregister) | (Stage::Committing, _) => {}
        }
    }

    /// Handles the result of the operation `id`.
    pub(super) fn handle(&mut self, ops: &mut Operations, id: u64, event: Event) {
        let is_current = self
            .operation
            .as_ref()
            .is_some_and(|operation| operation.is(id));
        if !is_current {
            // The operation was cancelled after it had posted its result.
            return;
        }
        self.operation = None;
        let services = ops.services().clone();
        match (event, &mut self.session) {
            (
                Event::Started {
                    contact,
                    address,
                    has_own,
                },
                _,
            ) => {
                self.session = Some(Box::new(Session::new(
                    &services,
                    self.account.clone(),
                    contact,
                    address,
                    has_own,
                )));
            }
            (Event::Claimed(contact, address), Some(session)) => session.claimed(contact, address),
            (Event::Resolved(flows), Some(session)) => {
                let id = services.site().random.unique_id();
                let flow = session.choose(&flows);
                let timeout = session.timeout();
                let request = flow.and_then(|flow| session.write(&services, id, flow));
                return self.run(ops, Stage::Requesting, async move {
                    let Some((flow, request)) = flow.zip(request) else {
                        return Event::Responded(None);
                    };
                    Event::Responded(
                        services
                            .register(id, flow, request, timeout)
                            .await
                            .map(Box::new),
                    )
                });
            }
            (Event::Responded(response), Some(session)) => {
                session.responded(&services, response.as_deref());
                if !session.is_repeating() && self.stop == Some(Stop::Unregister) {
                    self.stop = None;
                    session.leave();
                }
            }
            (Event::Due, Some(session)) => session.handle_timeout(&services),
            (Event::Committed, Some(_)) => {}
            // The claim is gone. No other operation runs without a session.
            (Event::Unclaimed, _) | (_, None) => return,
        }
        self.pump(ops);
    }

    /// Starts the next operation, or none if the registration is over.
    fn pump(&mut self, ops: &mut Operations) {
        self.operation = None;
        if self.stop == Some(Stop::Release) {
            return self.release(ops);
        }
        let services = ops.services().clone();
        let account = self.account.clone();
        while let Some(session) = &mut self.session {
            match session.next_step() {
                Step::Claim(address) => {
                    return self.run(ops, Stage::Committing, async move {
                        if let Some(contact) = services.claim(&account, address).await {
                            return Event::Claimed(contact, address);
                        }
                        services.commit(&account, RegistrationStep::Release).await;
                        services.site().sleep(RETRY).await;
                        Event::Unclaimed
                    });
                }
                Step::Resolve(target, source) => {
                    return self.run(ops, Stage::Requesting, async move {
                        let Some(target) = target else {
                            return Event::Responded(None);
                        };
                        Event::Resolved(services.resolve(&account, source, &target).await)
                    });
                }
                Step::Commit(step) => {
                    return self.run(ops, Stage::Committing, async move {
                        services.commit(&account, step).await;
                        Event::Committed
                    });
                }
                Step::Wait if self.stop.take().is_some() => {
                    if !session.leave() {
                        return;
                    }
                }
                Step::Wait => {
                    let Some(due) = session.deadline() else {
                        return;
                    };
                    let timer = services.site().world.spawn.sleep_until(due);
                    return self.run(ops, Stage::Waiting, timer.map(|()| Event::Due));
                }
                Step::End => return,
            }
        }
    }

    fn release(&mut self, ops: &mut Operations) {
        self.session = None;
        let services = ops.services().clone();
        let account = self.account.clone();
        self.run(ops, Stage::Committing, async move {
            services.commit(&account, RegistrationStep::Release).await;
            Event::Unclaimed
        });
    }

    fn run(
        &mut self,
        ops: &mut Operations,
        stage: Stage,
        work: impl Future<Output = Event> + Send + 'static,
    ) {
        let account = self.account.account;
        self.operation =
            Some(ops.start(work.map(move |event| actor::Event::Registration(account, event))));
        self.stage = stage;
    }
}
