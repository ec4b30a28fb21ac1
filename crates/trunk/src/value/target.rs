//! Call targets: the entries of `targets`, `delivery` and `failover`.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::value::kind::Kind;
use crate::value::name::{Name, NameError};
use crate::value::party::Transport;
use crate::value::service::ServiceUrl;
use crate::value::words::Word;

/// The host part of a target.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Host {
    /// An address: no look-up is needed.
    Ip(IpAddr),
    /// A name, for RFC 3263.
    Name(String),
}

impl Host {
    /// Reads an address, a bracketed IPv6 address, or a DNS name.
    pub fn parse(text: &str) -> Option<Host> {
        if let Some(inner) = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
        {
            return inner.parse().ok().map(|ip| Host::Ip(IpAddr::V6(ip)));
        }
        if let Ok(ip) = text.parse::<std::net::Ipv4Addr>() {
            return Some(Host::Ip(IpAddr::V4(ip)));
        }
        is_dns_name(text).then(|| Host::Name(text.to_ascii_lowercase()))
    }

    /// The address, where the host is one.
    pub fn ip(&self) -> Option<IpAddr> {
        match self {
            Host::Ip(ip) => Some(*ip),
            Host::Name(_) => None,
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(IpAddr::V4(ip)) => write!(f, "{ip}"),
            Host::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Host::Name(name) => f.write_str(name),
        }
    }
}

/// Whether a text can be a DNS name (RFC 1123 §2.1); one that is all digits and dots is a mistyped address.
pub fn is_dns_name(text: &str) -> bool {
    let text = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
    };
    !text.is_empty()
        && text.len() <= 253
        && text.split('.').all(is_label)
        && !text.bytes().all(|b| b.is_ascii_digit() || b == b'.')
}

/// A SIP URI in a configuration file: `sip:host`, `sip:user@host:port;transport=tcp`, `sips:host`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SipTarget {
    /// The user part, exactly as written; without one, the called number is put there.
    pub user: Option<String>,
    /// The host.
    pub host: Host,
    /// The port; without one, RFC 3263 decides.
    pub port: Option<u16>,
    /// The transport; without one, RFC 3263 decides for names, and UDP is used for addresses.
    pub transport: Option<Transport>,
    /// `sips:` rather than `sip:`.
    pub secure: bool,
}

impl SipTarget {
    /// Reads a target.
    pub fn parse(text: &str) -> Result<SipTarget, TargetError> {
        let (secure, rest) = match text.split_once(':') {
            Some(("sip", rest)) => (false, rest),
            Some(("sips", rest)) => (true, rest),
            _ => return Err(TargetError::Scheme),
        };
        let (user, rest) = match rest.rsplit_once('@') {
            Some((user, rest)) if is_user(user) => (Some(user.to_owned()), rest),
            Some(_) => return Err(TargetError::User),
            None => (None, rest),
        };
        let mut parts = rest.split(';');
        let (host, port) = host_and_port(parts.next().unwrap_or_default())?;
        let mut transport = None;
        for parameter in parts {
            match parameter.split_once('=') {
                Some(("transport", word)) => {
                    let known = Transport::from_word(&word.to_ascii_lowercase());
                    transport = Some(known.ok_or(TargetError::Transport)?);
                }
                _ => return Err(TargetError::Parameter),
            }
        }
        if secure && transport == Some(Transport::Udp) {
            return Err(TargetError::Transport);
        }
        Ok(SipTarget {
            user,
            host,
            port,
            transport,
            secure,
        })
    }

    /// The target without its user part.
    pub fn peer(&self) -> SipTarget {
        SipTarget {
            user: None,
            ..self.clone()
        }
    }

    /// A target without a user part at this host.
    pub fn at(host: Host, port: Option<u16>, transport: Transport) -> SipTarget {
        let transport = (transport != Transport::Udp).then_some(transport);
        SipTarget {
            user: None,
            host,
            port,
            transport,
            secure: false,
        }
    }

    /// A domain, for RFC 3263.
    pub fn of_domain(domain: &str) -> SipTarget {
        let host = Host::Name(domain.to_owned());
        SipTarget {
            user: None,
            host,
            port: None,
            transport: None,
            secure: false,
        }
    }

    /// The transport that requests to it use.
    pub fn transport(&self) -> Transport {
        if self.secure {
            Transport::Tls
        } else {
            self.transport.unwrap_or(Transport::Udp)
        }
    }

    /// Its address and port, unless its host is a name.
    pub fn address(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(
            self.host.ip()?,
            self.port.unwrap_or(self.transport().default_port()),
        ))
    }

    /// The Request-URI for a call to `user`, which is already escaped.
    pub fn uri(&self, user: &str) -> String {
        let user = self.user.as_deref().unwrap_or(user);
        let scheme = if self.secure { "sips:" } else { "sip:" };
        let parameter = match self.transport {
            Some(Transport::Tcp) => ";transport=tcp",
            Some(Transport::Tls) => ";transport=tls",
            Some(Transport::Udp) | None => "",
        };
        let mut uri = String::with_capacity(scheme.len() + user.len() + 48);
        uri.push_str(scheme);
        if !user.is_empty() {
            uri.push_str(user);
            uri.push('@');
        }
        self.push_host_port(&mut uri);
        uri.push_str(parameter);
        uri
    }

    fn push_host_port(&self, out: &mut String) {
        use std::fmt::Write as _;
        // Writing to a String can't fail.
        let _ = match self.port {
            Some(port) => write!(out, "{}:{port}", self.host),
            None => write!(out, "{}", self.host),
        };
    }
}

impl fmt::Display for SipTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.secure { "sips:" } else { "sip:" })?;
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        write!(f, "{}", self.host)?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        match self.transport {
            Some(transport) => write!(f, ";transport={transport}"),
            None => Ok(()),
        }
    }
}

/// One entry of a delivery list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TargetSpec {
    /// `account:1`: where that account of the trunk is registered.
    Account(u8),
    /// `sip:host:port;transport=tcp`: an address.
    Sip(SipTarget),
    /// `srv:domain`: a domain, by RFC 3263.
    Srv(String),
    /// `flow:NAME`: a flow of ours.
    Flow(Name),
    /// `number:+31…`: one of our numbers, else the PSTN.
    Number(String),
    /// `trunk:NAME:USER`: another trunk, with exactly this user.
    Trunk {
        /// The trunk.
        name: Name,
        /// The user, without any normalisation.
        user: String,
    },
    /// `TARGET during SCHEDULE` or `TARGET outside SCHEDULE`.
    Scheduled(Box<Scheduled>),
    /// `stream:wss://HOST/PATH`: a voice bot.
    Stream(Box<ServiceUrl>),
    /// `lookup:https://HOST/PATH`: a web service that names the targets.
    Lookup(Box<ServiceUrl>),
    /// `group:NAME`: the member that a group chooses. Since version 17, as is the next.
    Group(Name),
    /// `member:NAME`: one PBX or agent.
    Member(Name),
}

/// A delivery target that is tried only while a schedule is open, or only while it is closed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Scheduled {
    /// The target, which has no condition itself.
    pub target: TargetSpec,
    /// The schedule.
    pub schedule: Name,
    /// True for `during`, false for `outside`.
    pub is_during: bool,
}

impl TargetSpec {
    /// Reads an entry.
    pub fn parse(text: &str) -> Result<TargetSpec, TargetError> {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [target, word @ ("during" | "outside"), schedule] => {
                let target = TargetSpec::parse_plain(target)?;
                let schedule = Name::new(schedule)?;
                Ok(TargetSpec::Scheduled(Box::new(Scheduled {
                    target,
                    schedule,
                    is_during: word == "during",
                })))
            }
            [target, word, ..]
                if word.bytes().all(|b| b.is_ascii_alphabetic())
                    && TargetSpec::parse_plain(target).is_ok() =>
            {
                Err(TargetError::Condition)
            }
            _ => TargetSpec::parse_plain(text),
        }
    }

    /// The entry without its schedule.
    pub fn plain(&self) -> &TargetSpec {
        match self {
            TargetSpec::Scheduled(scheduled) => scheduled.target.plain(),
            plain => plain,
        }
    }

    /// The URI of a `sip:` or `srv:` entry.
    pub fn sip_target(&self) -> Option<SipTarget> {
        match self.plain() {
            TargetSpec::Sip(target) => Some(target.clone()),
            TargetSpec::Srv(domain) => Some(SipTarget::of_domain(domain)),
            _ => None,
        }
    }

    /// Whether it is a voice bot or a look-up.
    pub fn is_service(&self) -> bool {
        matches!(self.plain(), TargetSpec::Stream(_) | TargetSpec::Lookup(_))
    }

    /// The URL of a voice bot or a look-up.
    pub fn url_mut(&mut self) -> Option<&mut ServiceUrl> {
        match self {
            TargetSpec::Scheduled(scheduled) => scheduled.target.url_mut(),
            TargetSpec::Stream(url) | TargetSpec::Lookup(url) => Some(url),
            _ => None,
        }
    }

    /// The schedule on which it depends.
    pub fn schedule(&self) -> Option<&Name> {
        if let TargetSpec::Scheduled(scheduled) = self {
            Some(&scheduled.schedule)
        } else {
            None
        }
    }

    /// The resources that it names. A `number:` may be a number of the PSTN, so it names none.
    pub fn names(&self) -> impl Iterator<Item = (Kind, &Name)> {
        let target = match self.plain() {
            TargetSpec::Flow(name) => Some((Kind::Flow, name)),
            TargetSpec::Group(name) => Some((Kind::Group, name)),
            TargetSpec::Member(name) => Some((Kind::Member, name)),
            TargetSpec::Trunk { name, .. } => Some((Kind::Trunk, name)),
            _ => None,
        };
        self.schedule()
            .map(|name| (Kind::Schedule, name))
            .into_iter()
            .chain(target)
    }

    fn parse_plain(text: &str) -> Result<TargetSpec, TargetError> {
        let Some((scheme, rest)) = text.split_once(':') else {
            return Err(TargetError::Spec);
        };
        match scheme {
            "account" => match rest {
                "1" => Ok(TargetSpec::Account(1)),
                "2" => Ok(TargetSpec::Account(2)),
                _ => Err(TargetError::Account),
            },
            "sip" | "sips" => SipTarget::parse(text).map(TargetSpec::Sip),
            "srv" if is_dns_name(rest) => Ok(TargetSpec::Srv(rest.to_ascii_lowercase())),
            "srv" => Err(TargetError::Host),
            "flow" => Ok(TargetSpec::Flow(Name::new(rest)?)),
            "group" => Ok(TargetSpec::Group(Name::new(rest)?)),
            "member" => Ok(TargetSpec::Member(Name::new(rest)?)),
            "stream" => Ok(TargetSpec::Stream(Box::new(ServiceUrl::of_stream(rest)?))),
            "lookup" => Ok(TargetSpec::Lookup(Box::new(ServiceUrl::of_lookup(rest)?))),
            "number" if is_user(rest) => Ok(TargetSpec::Number(rest.to_owned())),
            "trunk" => match rest.split_once(':') {
                Some((name, user)) if is_user(user) => Ok(TargetSpec::Trunk {
                    name: Name::new(name)?,
                    user: user.to_owned(),
                }),
                Some(_) => Err(TargetError::User),
                None => Err(TargetError::TrunkUser),
            },
            "number" => Err(TargetError::User),
            _ => Err(TargetError::Spec),
        }
    }
}

impl fmt::Display for TargetSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TargetSpec::Account(n) => write!(f, "account:{n}"),
            TargetSpec::Sip(target) => write!(f, "{target}"),
            TargetSpec::Srv(domain) => write!(f, "srv:{domain}"),
            TargetSpec::Flow(name) => write!(f, "flow:{name}"),
            TargetSpec::Group(name) => write!(f, "group:{name}"),
            TargetSpec::Member(name) => write!(f, "member:{name}"),
            TargetSpec::Stream(url) => write!(f, "stream:{url}"),
            TargetSpec::Lookup(url) => write!(f, "lookup:{url}"),
            TargetSpec::Number(number) => write!(f, "number:{number}"),
            TargetSpec::Trunk { name, user } => write!(f, "trunk:{name}:{user}"),
            TargetSpec::Scheduled(scheduled) => {
                let condition = if scheduled.is_during {
                    "during"
                } else {
                    "outside"
                };
                write!(f, "{} {condition} {}", scheduled.target, scheduled.schedule)
            }
        }
    }
}

/// Why a text is not a valid target.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TargetError {
    /// Neither `sip:` nor `sips:`.
    #[error("a target starts with `sip:` or `sips:`")]
    Scheme,
    /// None of the forms of a delivery entry.
    #[error(
        "a target is `account:N`, `sip:…`, `srv:DOMAIN`, `flow:NAME`, `number:…`, `trunk:NAME:USER`, `group:NAME`, `member:NAME`, `stream:URL` or `lookup:URL`"
    )]
    Spec,
    /// No URL of a WebSocket.
    #[error(
        "a stream is `wss://HOST/PATH` or `ws://…`, with spaces and other characters than ASCII percent-encoded"
    )]
    Stream,
    /// No URL of a web service.
    #[error(
        "a look-up is `https://HOST/PATH` or `http://…`, with spaces and other characters than ASCII percent-encoded"
    )]
    Lookup,
    /// Other words follow the target.
    #[error("only `during SCHEDULE` or `outside SCHEDULE` may follow a target")]
    Condition,
    /// Not account 1 or 2.
    #[error("a trunk has `account:1` and `account:2`")]
    Account,
    /// The user has characters that a URI can't carry.
    #[error("the user part has a character that must be percent-encoded (RFC 3261 §25.1)")]
    User,
    /// `trunk:NAME` without a user.
    #[error("the user is missing: write `trunk:NAME:USER`")]
    TrunkUser,
    /// No address and no DNS name.
    #[error("the host is neither an address nor a DNS name")]
    Host,
    /// A port that is no number from 1 to 65535.
    #[error("a port is a number from 1 to 65535")]
    Port,
    /// A transport other than udp, tcp and tls, or udp with `sips:`.
    #[error("a transport is udp, tcp or tls, and never udp with `sips:`")]
    Transport,
    /// A URI parameter other than `transport`.
    #[error("the only parameter of a target is `transport`")]
    Parameter,
    /// A name in it is invalid.
    #[error(transparent)]
    Name(#[from] NameError),
}

pub(crate) fn host_and_port(text: &str) -> Result<(Host, Option<u16>), TargetError> {
    // A colon inside the brackets of an IPv6 address separates no port.
    let after_bracket = text.rfind(']').map_or(0, |at| at + 1);
    let (host, port) = match text.get(after_bracket..).and_then(|tail| tail.rfind(':')) {
        Some(at) => {
            let (host, port) = text.split_at(after_bracket + at);
            (host, Some(port.trim_start_matches(':')))
        }
        None => (text, None),
    };
    let host = Host::parse(host).ok_or(TargetError::Host)?;
    let port = match port {
        None => None,
        Some(digits) => match digits.parse::<u16>() {
            Ok(number) if number > 0 && !digits.starts_with('+') => Some(number),
            _ => return Err(TargetError::Port),
        },
    };
    Ok((host, port))
}

/// Whether every character may stand in the user part of a SIP URI (RFC 3261 §25.1), escapes included.
pub fn is_user(text: &str) -> bool {
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        let is_valid = match byte {
            b'%' => {
                let hex = |b: Option<u8>| b.is_some_and(|b| b.is_ascii_hexdigit());
                hex(bytes.next()) && hex(bytes.next())
            }
            other => is_user_byte(other),
        };
        if !is_valid {
            return false;
        }
    }
    !text.is_empty()
}

/// `unreserved` and `user-unreserved` of RFC 3261 §25.1.
pub(crate) fn is_user_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(
            byte,
            b'-' | b'_' | b'.' | b'!' | b'~' | b'*' | b'\'' | b'(' | b')'
        )
        || matches!(byte, b'&' | b'=' | b'+' | b'$' | b',' | b';' | b'?' | b'/')
}
