//! `banyan explain`: shows how a node would handle one message, by calling the same functions as the node.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use config::{NodeFile, Severity};
use serde_json::{Value, json};
use sip::verdict::{self, Extensions, Rules, Verdict};
use sip::{Framing, Message, Method, Name, ParseError, reason_of};
use thiserror::Error;
use trunk::{Features, Identified, Party, Reject, RequestOrigin, Resources, Trunk};

use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::resources::files::{read, read_config};

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// A file with one SIP message, read as one datagram
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The message's source address
    #[arg(long, value_name = "ADDR:PORT")]
    pub from: Option<SocketAddr>,
    /// The transport on which it was received
    #[arg(long, value_enum, default_value_t = Transport::Udp)]
    pub transport: Transport,
    /// A node file, for what this node would do
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// A resource file, for who is calling and where the call would go
    #[arg(long, value_name = "FILE")]
    pub resources: Vec<PathBuf>,
    #[command(flatten)]
    pub report: Report,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Transport {
    /// Datagrams
    Udp,
    /// A plain stream
    Tcp,
    /// A stream under TLS
    Tls,
}

/// The default source of a message: a documentation address (RFC 5737).
const DEFAULT_SOURCE: SocketAddr = SocketAddr::V4(std::net::SocketAddrV4::new(
    std::net::Ipv4Addr::new(192, 0, 2, 1),
    5060,
));

/// Names and values, in the order in which they are printed. A name may repeat.
type Lines = Vec<(String, String)>;

/// Runs `banyan explain`.
pub fn explain(args: &ExplainArgs) -> Result {
    let bytes = std::fs::read(&args.file)
        .map_err(|error| Failure::Usage(format!("{}: {error}", args.file.display())))?;
    let node = args.config.as_deref().map(node_file).transpose()?;
    let resources = resources(args)?;
    let rules = Rules::default();
    let reading = verdict::read(&bytes, Framing::Datagram, &rules);
    let mut verdict = reading.verdict.to_string();
    let mut accepted = reading.verdict == Verdict::Accept;
    let mut lines = Lines::new();
    if let Some(message) = &reading.message {
        fields(message, &mut lines);
        if accepted
            && message.is_request()
            && let Some(resources) = &resources
        {
            let policy = Policy {
                args,
                node: node.as_ref(),
                resources,
            };
            if let Err(refusal) = policy.check(message, &mut lines) {
                verdict = refusal.to_string();
                accepted = false;
            }
        }
    }
    let mut text = format!("verdict: {verdict}\n");
    for (name, value) in &lines {
        text += &format!("{name}: {value}\n");
    }
    let fields: Vec<Value> = lines
        .iter()
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect();
    args.report.print(
        &text,
        &json!({"verdict": verdict, "accepted": accepted, "fields": fields}),
    );
    if accepted {
        Ok(())
    } else {
        Err(Failure::Reported(1))
    }
}

fn node_file(path: &Path) -> Result<NodeFile> {
    config::read_node(&read_config(path)?)
        .map(|(node, _)| node)
        .map_err(|problems| {
            for problem in &problems {
                eprintln!("{problem}");
            }
            Failure::Reported(2)
        })
}

fn resources(args: &ExplainArgs) -> Result<Option<Resources>> {
    if args.resources.is_empty() {
        return Ok(None);
    }
    let sources = args
        .resources
        .iter()
        .map(|path| read(path))
        .collect::<Result<Vec<_>>>()?;
    let checked = config::check(&sources);
    let errors = checked
        .problems
        .iter()
        .filter(|problem| problem.severity == Severity::Error);
    for problem in errors {
        eprintln!("{problem}");
    }
    if checked.has_errors() {
        return Err(Failure::Reported(2));
    }
    let mut resources = Resources::default();
    resources
        .apply(checked.resources)
        .map_err(|error| Failure::Usage(error.to_string()))?;
    Ok(Some(resources))
}

/// Why the configuration refuses a valid request. Its text is the verdict line.
#[derive(Debug, Error)]
enum Refusal {
    #[error("reject 403 {0}")]
    Forbidden(Reject),
    #[error("reject {status} the source must authenticate by digest")]
    Unauthenticated { status: u16 },
    #[error("reject 403 unknown source")]
    UnknownSource,
    #[error("drop {address} is admitted by no trunk and no gateway")]
    Dropped { address: SocketAddr },
    #[error("reject 405 {}", reason_of(405))]
    MethodNotAllowed,
    #[error("{0}")]
    Protocol(Verdict),
    #[error("reject 400 {0}")]
    BadRequestUri(ParseError),
    #[error("reject {status} {text}")]
    Unroutable { status: u16, text: String },
}

/// The checks that the configuration adds to the protocol's verdict.
struct Policy<'a> {
    args: &'a ExplainArgs,
    node: Option<&'a NodeFile>,
    resources: &'a Resources,
}

impl Policy<'_> {
    /// Appends the rule that decides and what would be sent; returns a refusal as the error.
    fn check(&self, message: &Message<'_>, out: &mut Lines) -> std::result::Result<(), Refusal> {
        if message.to().ok().is_some_and(|to| to.tag().is_some()) {
            line(out, "caller", "inside a dialog: its call decides");
            return Ok(());
        }
        let (party, strip) = self.caller(message, out)?;
        if let Some(trunk) = party
            .trunk()
            .and_then(|name| self.resources.trunks.get(name))
        {
            check_trunk_rules(trunk, message)?;
        }
        if message.method() == Some(Method::Invite) {
            self.route(message, &party, strip, out)
        } else {
            Ok(())
        }
    }

    fn caller(
        &self,
        message: &Message<'_>,
        out: &mut Lines,
    ) -> std::result::Result<(Party, usize), Refusal> {
        let uri = message.request_uri().ok();
        let from = message.from().ok().and_then(|from| from.parse_uri().ok());
        let source = self.args.from.unwrap_or(DEFAULT_SOURCE);
        let transport = match self.args.transport {
            Transport::Udp => trunk::Transport::Udp,
            Transport::Tcp => trunk::Transport::Tcp,
            Transport::Tls => trunk::Transport::Tls,
        };
        let listen = self.node.and_then(|node| {
            node.sip
                .listen
                .iter()
                .find(|listen| listen.transport == transport)
        });
        let header = |name: &str| message.find(name.as_bytes()).and_then(text);
        let origin = RequestOrigin {
            source,
            transport,
            local_port: listen.map_or(transport.default_port(), |listen| listen.address.port()),
            request_user: uri
                .as_ref()
                .and_then(|uri| text(uri.user?))
                .unwrap_or_default(),
            request_host: uri
                .as_ref()
                .and_then(|uri| text(uri.host))
                .unwrap_or_default(),
            from_host: from
                .as_ref()
                .and_then(|uri| text(uri.host))
                .unwrap_or_default(),
            username: None,
            header: &header,
            // A file has no connection: over TLS, the peer is taken to have the certificate that is demanded.
            is_certified_as: &|_| transport == trunk::Transport::Tls,
        };
        match self.resources.identify(&origin) {
            Identified::Trunk { trunk, strip } => {
                line(out, "caller", &format!("trunk {}", trunk.name));
                Ok((
                    Party::Trunk {
                        name: trunk.name.clone(),
                        account: None,
                    },
                    strip,
                ))
            }
            Identified::Gateway { gateway } => {
                line(out, "caller", &format!("gateway {}", gateway.name));
                Ok((
                    Party::Gateway {
                        name: gateway.name.clone(),
                    },
                    0,
                ))
            }
            Identified::Refuse(reject) => {
                line(out, "rule", reject.rule());
                Err(Refusal::Forbidden(reject))
            }
            Identified::Claimed { .. } | Identified::Challenge { .. } => {
                line(out, "rule", "access.auth");
                let status = if message.method() == Some(Method::Register) {
                    401
                } else {
                    407
                };
                Err(Refusal::Unauthenticated { status })
            }
            Identified::Unknown => {
                line(out, "rule", "access.networks");
                Err(match self.node.map(|node| node.sip.unknown_sources) {
                    Some(config::node::UnknownSources::Reject) => Refusal::UnknownSource,
                    _ => Refusal::Dropped { address: source },
                })
            }
        }
    }

    fn route(
        &self,
        message: &Message<'_>,
        party: &Party,
        strip: usize,
        out: &mut Lines,
    ) -> std::result::Result<(), Refusal> {
        message.request_uri().map_err(Refusal::BadRequestUri)?;
        let called = call::called_user(message, strip);
        let plan = self
            .resources
            .plan_with(
                party,
                &called,
                trunk::Routing {
                    features: Features::ALL,
                    ..trunk::Routing::offline(0, env::Clock::wall(&node::SystemClock::start()))
                },
            )
            .map_err(|reject| {
                line(out, "rule", reject.rule());
                let response = call::reject::policy(&reject);
                Refusal::Unroutable {
                    status: response.status,
                    text: response.text,
                }
            })?;
        line(out, "called", &plan.called);
        line(out, "direction", &plan.direction.to_string());
        for (index, target) in plan.targets.iter().enumerate() {
            let port = target
                .port
                .map(|port| format!(":{port}"))
                .unwrap_or_default();
            let party = match &target.party {
                Party::Trunk { name, .. } => format!("trunk {name}"),
                Party::Gateway { name } => format!("gateway {name}"),
            };
            let failover = if target.is_failover { ", failover" } else { "" };
            let action = match target.flow() {
                Some(flow) => format!("flow {flow}"),
                None => format!(
                    "INVITE {} to {}{port} by {}",
                    target.uri, target.host, target.transport
                ),
            };
            line(
                out,
                &format!("target {}", index + 1),
                &format!("{action} ({party}{failover})"),
            );
        }
        Ok(())
    }
}

/// The protocol's verdict once more, with what this trunk demands.
fn check_trunk_rules(trunk: &Trunk, message: &Message<'_>) -> std::result::Result<(), Refusal> {
    let access = &trunk.settings.access;
    let method = message
        .method()
        .and_then(|method| text(method.as_bytes()))
        .unwrap_or_default();
    let always = matches!(method, "ACK" | "CANCEL");
    if !always && !access.methods.iter().any(|served| served == method) {
        return Err(Refusal::MethodNotAllowed);
    }
    let rules = Rules {
        strict_headers: access.strict_headers,
        extensions: Extensions::from_tokens(access.extensions.iter().map(String::as_bytes)),
    };
    match verdict::request(message, &rules) {
        Verdict::Accept => Ok(()),
        other => Err(Refusal::Protocol(other)),
    }
}

/// The fields as the node understands them.
fn fields(message: &Message<'_>, out: &mut Lines) {
    match message.status() {
        Some(status) => {
            line(
                out,
                "status",
                &format!("{status} {}", lossy(message.reason_phrase())),
            );
        }
        None => {
            line(
                out,
                "method",
                &lossy(
                    message
                        .method()
                        .map(|m| m.as_bytes().to_vec())
                        .unwrap_or_default(),
                ),
            );
            line(
                out,
                "request-uri",
                &lossy(message.uri().unwrap_or_default()),
            );
        }
    }
    let names = [
        ("via", Name::Via),
        ("from", Name::From),
        ("to", Name::To),
        ("call-id", Name::CallId),
        ("cseq", Name::CSeq),
        ("max-forwards", Name::MaxForwards),
        ("contact", Name::Contact),
        ("route", Name::Route),
        ("record-route", Name::RecordRoute),
        ("require", Name::Require),
        ("supported", Name::Supported),
        ("content-type", Name::ContentType),
    ];
    for (label, name) in names {
        if name.is_list() {
            for value in message.values(name) {
                line(out, label, &lossy(value));
            }
        } else {
            for value in message.all(name) {
                line(out, label, &lossy(value));
            }
        }
    }
    line(out, "body", &format!("{} bytes", message.body().len()));
}

fn line(out: &mut Lines, label: &str, value: &str) {
    out.push((label.to_owned(), value.to_owned()));
}

/// Bytes as text, with control characters escaped.
fn lossy(bytes: impl AsRef<[u8]>) -> String {
    let text = String::from_utf8_lossy(bytes.as_ref()).into_owned();
    text.chars()
        .flat_map(|c| {
            if c.is_control() {
                c.escape_default().collect()
            } else {
                vec![c]
            }
        })
        .collect()
}

fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}
