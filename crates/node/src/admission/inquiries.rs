//! Look-ups before a call is admitted: CNAM, the certificates of STIR signers, routing numbers and ports. A call waits for them. Where
//! only those about the caller are slow, it is admitted meanwhile (`call::setup::lookup`).

use std::sync::Arc;
use std::time::Duration;

use call::{Arrival, Context, Findings, Inquiry};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Either, join};

use trunk::Cnam;

use crate::Page;
use crate::admission::port_checks::{Doubt, PortChecks, Reached};
use crate::admission::verifier::Verifier;
use crate::calls::actor::call::Begin;
use crate::sip::lookups::lookup_cache::{LookupCache, fetch, until};
use crate::sip::lookups::number_lookups::{Asker, NumberLookups};
use crate::site::Site;
use crate::site::home::Home;

/// Performs look-ups about callers.
pub(crate) struct Inquiries {
    site: Arc<Site>,
    verifier: Verifier,
    numbers: Arc<NumberLookups>,
    port_checks: Arc<PortChecks>,
    /// By the URL of the query.
    names: LookupCache<Option<Arc<str>>>,
}

impl Inquiries {
    /// Creates it with empty caches.
    pub(crate) fn new(
        site: Arc<Site>,
        numbers: Arc<NumberLookups>,
        port_checks: Arc<PortChecks>,
    ) -> Inquiries {
        Inquiries {
            verifier: Verifier::new(site.clone()),
            site,
            numbers,
            port_checks,
            names: LookupCache::ttl(NAME_TTL),
        }
    }

    /// Decides how a call begins: at once, or after look-ups.
    pub(crate) fn begin(
        self: &Arc<Inquiries>,
        home: &Arc<Home>,
        context: &Arc<Context>,
        arrival: Arrival,
    ) -> Begin {
        let queries = call::number_queries(context, self.site.wall(), &arrival);
        let message = arrival.invite.view();
        let doubt = Doubt::about(context, &arrival.party, &message, arrival.flow);
        let mut begin = self.about_caller(context, arrival);
        if !queries.is_empty() {
            let asker = Asker {
                home: home.clone(),
                context: context.clone(),
            };
            let numbers = self.numbers.start(&asker, queries);
            begin = before_admission(begin, numbers, |findings, numbers| {
                findings.numbers = numbers;
            });
        }
        if let Some(doubt) = doubt {
            let reached = self.port_checks.start(doubt, PORT_CHECK_WAIT);
            begin = before_admission(begin, reached, |findings, reached| {
                findings.has_changed_ports = reached == Reached::AtSource;
            });
        }
        begin
    }

    fn about_caller(self: &Arc<Inquiries>, context: &Arc<Context>, arrival: Arrival) -> Begin {
        let verifies = self.site.config.authorities.is_some();
        let documents = self.site.world.documents.as_ref();
        let inquiry = documents.and_then(|_| Inquiry::about(context, &arrival, verifies));
        match inquiry.map(|inquiry| inquiry.answer().ok_or(inquiry)) {
            None => Begin::Arrival(Box::new(arrival)),
            Some(Ok(findings)) => Begin::Arrival(Box::new(Arrival {
                findings,
                ..arrival
            })),
            Some(Err(inquiry)) => {
                // An older node can't read the results that follow an admission.
                let pending = if context.features().has_numbered_fields {
                    inquiry.pending()
                } else {
                    Findings::default()
                };
                let findings = self
                    .clone()
                    .look_up(context.resources.cnam.clone(), inquiry);
                Begin::Inquiry(
                    Box::new(Arrival {
                        findings: pending,
                        ..arrival
                    }),
                    Box::pin(findings),
                )
            }
        }
    }

    async fn look_up(self: Arc<Inquiries>, cnam: Option<Arc<Cnam>>, inquiry: Inquiry) -> Findings {
        let Inquiry { name_of, claim } = inquiry;
        let caller_name = async { Some(self.name(&*cnam?, &name_of?).await) };
        let verified = async {
            Some(
                self.verifier
                    .verify(&claim?, self.site.now() + LOOKUP_TIMEOUT)
                    .await,
            )
        };
        let (caller_name, verified) = join(caller_name, verified).await;
        let mut findings = verified.unwrap_or_default();
        match caller_name {
            Some(Ok(name)) => findings.name = name.map(|name| name.to_string()),
            Some(Err(why)) => findings.remarks.push(format!("cnam: {why}")),
            None => {}
        }
        findings
    }

    /// Looks up the name of a number. Returns the reason if no result arrives in time.
    async fn name(&self, cnam: &Cnam, number: &str) -> Result<Option<Arc<str>>, Arc<str>> {
        let timeout = cnam.timeout.min(LOOKUP_TIMEOUT);
        // In a query a plus would be a space.
        let address = cnam.url.replace("{number}", &number.replace('+', "%2B"));
        let answer = self.names.of(&self.site, &address, || {
            let page = fetch(
                &self.site,
                Page {
                    url: address.clone(),
                    timeout,
                    bytes_max: NAME_BYTES,
                    is_trusted: true,
                },
            );
            page.map(|body| Ok(body?.as_deref().and_then(name_in).map(Arc::from)))
                .boxed()
        });
        until(&self.site, self.site.now() + timeout, answer).await
    }
}

/// Adds a result that the admission needs: at once if it is known, or else by letting the call wait for it.
fn before_admission<T: Clone + Send + 'static>(
    begin: Begin,
    result: Either<T, BoxFuture<'static, T>>,
    note: fn(&mut Findings, T),
) -> Begin {
    let (mut arrival, findings) = match begin {
        Begin::Arrival(arrival) => (arrival, None),
        Begin::Inquiry(arrival, findings) => (arrival, Some(findings)),
        record @ (Begin::Record(_) | Begin::Closing(_)) => return record,
    };
    let result = match result {
        Either::Left(known) => {
            note(&mut arrival.findings, known.clone());
            if findings.is_none() {
                return Begin::Arrival(arrival);
            }
            std::future::ready(known).boxed()
        }
        Either::Right(result) => {
            arrival.findings.is_pending = false;
            result
        }
    };
    let findings = findings.unwrap_or_else(|| std::future::ready(arrival.findings.clone()).boxed());
    let all = join(findings, result).map(move |(mut findings, result)| {
        note(&mut findings, result);
        findings
    });
    Begin::Inquiry(arrival, all.boxed())
}

/// Extracts the name from a CNAM response: plain text, or the field `name` or `cnam` of a JSON object.
fn name_in(body: &[u8]) -> Option<String> {
    let text = match serde_json::from_slice(body) {
        Ok(serde_json::Value::String(name)) => name,
        Ok(serde_json::Value::Object(answer)) => ["name", "cnam"]
            .iter()
            .find_map(|key| answer.get(*key)?.as_str())
            .map(str::to_owned)?,
        Ok(serde_json::Value::Null) => return None,
        _ => String::from_utf8_lossy(body).into_owned(),
    };
    let words: Vec<&str> = text
        .split(|c: char| c.is_whitespace() || c.is_control())
        .filter(|word| !word.is_empty())
        .collect();
    let name: String = words.join(" ").chars().take(NAME_MAX).collect();
    // An HTML page is not a name.
    (!name.is_empty() && !name.starts_with('<')).then_some(name)
}

/// The longest time a call waits for look-ups, regardless of `[cnam]`.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest time a call waits for a response at its caller's ports: T1, after which the caller repeats its INVITE.
const PORT_CHECK_WAIT: Duration = Duration::from_millis(500);
const NAME_TTL: Duration = Duration::from_secs(3_600);
const NAME_BYTES: u64 = 4 << 10;
/// The maximum number of characters in a name.
const NAME_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cnam_is_read_from_text_or_json() {
        let check = |body: &str, expected: Option<&str>| {
            assert_eq!(name_in(body.as_bytes()).as_deref(), expected, "{body}");
        };
        check("JANE DOE\n", Some("JANE DOE"));
        check("\"JANE DOE\"", Some("JANE DOE"));
        check(
            "{\"name\": \"JANE DOE\", \"number\": \"+1\"}",
            Some("JANE DOE"),
        );
        check("{\"cnam\": \"JANE DOE\"}", Some("JANE DOE"));
        check("4 SEASONS", Some("4 SEASONS"));
        check("1234", Some("1234"));
        check("{\"name\": null}", None);
        check("null", None);
        check("<html>", None);
        check(" \r\n", None);
        check("", None);
    }

    /// A name must not be able to inject a header field.
    #[test]
    fn fr13_a_name_has_one_line() {
        assert_eq!(
            name_in(b"JANE\r\nX-Evil: 1\0\x07").as_deref(),
            Some("JANE X-Evil: 1")
        );
        assert_eq!(
            name_in("x".repeat(90).as_bytes()).map(|name| name.len()),
            Some(64)
        );
    }
}
