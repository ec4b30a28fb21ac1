//! Value types that are written as text: names, addresses, time spans, targets and keywords.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use trunk::settings::{HostPattern, PortRange, StirSign, parse_network};
use trunk::{
    BodyFormat, FalloutVia, Host, Name, Sasl, SipTarget, Start, TargetSpec, Transport, Word,
};

use crate::node_file::node::{
    HomePort, Inviters, KernelPath, Listen, LogFormat, OnQuorumLoss, Peer, Spread, UnknownSources,
};
use crate::schema::field::{Field, Reporter, clip};
use crate::schema::suggestion;
use crate::schema::visit::Diagnostic;
use crate::syntax::output_tree::Output;
use crate::syntax::tree::{Node, Value};

/// A type that is written as text.
pub(crate) trait Textual: Sized {
    /// The type's description, used after "expected".
    const WHAT: &'static str;

    fn parse(text: &str) -> Result<Self, Diagnostic>;

    fn print(&self) -> String;

    /// Reports a value that is not text.
    fn report_wrong_type(node: &Node, reporter: &mut Reporter<'_, '_>) {
        reporter.wrong_type(node, Self::WHAT, "in quotes");
    }

    /// The accepted values, for the reference page.
    fn what() -> String {
        Self::WHAT
            .trim_start_matches("a ")
            .trim_start_matches("an ")
            .to_owned()
    }
}

fn read_text<T: Textual>(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<T> {
    let Value::Text(text) = &node.value else {
        T::report_wrong_type(node, reporter);
        return None;
    };
    match T::parse(text) {
        Ok(value) => Some(value),
        Err(diagnostic) => {
            reporter.error(&node.span, diagnostic);
            None
        }
    }
}

macro_rules! textual {
    ($($type:ty),+ $(,)?) => {$(
        impl Field for $type {
            fn what() -> String {
                <$type as Textual>::what()
            }

            fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Self> {
                read_text(node, reporter)
            }

            fn write(&self) -> Output {
                Output::Text(Textual::print(self))
            }
        }
    )+};
}

textual!(
    String,
    PathBuf,
    Name,
    Duration,
    IpAddr,
    SocketAddr,
    IpNet,
    Host,
    PortRange,
    HostPattern
);
textual!(crate::schema::numbers::Note);
textual!(trunk::Zone, trunk::Hours, trunk::Holiday);
textual!(
    TargetSpec,
    SipTarget,
    trunk::RecorderUri,
    FalloutVia,
    Listen,
    Peer,
    HomePort
);

/// An enum value that is written as a keyword.
pub(crate) struct Keyword<T>(pub(crate) T);

impl<T: Word> Textual for Keyword<T> {
    const WHAT: &'static str = "text";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        T::from_word(text).map(Keyword).ok_or_else(|| {
            let words: Vec<&str> = T::ALL.iter().map(|value| value.word()).collect();
            suggestion::unknown_keyword(text, &words)
        })
    }

    fn print(&self) -> String {
        self.0.word().to_owned()
    }

    fn report_wrong_type(node: &Node, reporter: &mut Reporter<'_, '_>) {
        let words: Vec<&str> = T::ALL.iter().map(|value| value.word()).collect();
        reporter.wrong_type(
            node,
            &suggestion::alternatives(&words),
            "write one of these words, in quotes",
        );
    }
}

impl<T: Word> Field for Keyword<T> {
    fn what() -> String {
        let words: Vec<String> = T::ALL
            .iter()
            .map(|value| format!("`{}`", value.word()))
            .collect();
        words.join(", ")
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Self> {
        read_text(node, reporter)
    }

    fn write(&self) -> Output {
        Output::Text(self.print())
    }
}

/// Implements [`Field`] for the keyword enums that no `settings!` declares.
macro_rules! keywords {
    ($($type:ty),+) => {$(
        impl Field for $type {
            fn what() -> String {
                <Keyword<$type> as Field>::what()
            }

            fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Self> {
                Keyword::read(node, reporter).map(|word| word.0)
            }

            fn write(&self) -> Output {
                Keyword(*self).write()
            }
        }
    )+};
}

keywords!(
    StirSign,
    UnknownSources,
    KernelPath,
    Inviters,
    OnQuorumLoss,
    Spread,
    LogFormat,
    Start,
    BodyFormat,
    Sasl
);

const TEXT_BYTES_MAX: usize = 64 << 10;

impl Textual for String {
    const WHAT: &'static str = "text";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(Diagnostic::new(
                format!("a text of {} bytes is too long", text.len()),
                "at most 65536",
            ));
        }
        if text.chars().any(char::is_control) {
            return Err(Diagnostic::new("a control character in text", ""));
        }
        Ok(text.to_owned())
    }

    fn print(&self) -> String {
        self.clone()
    }
}

impl Textual for PathBuf {
    const WHAT: &'static str = "a path";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        if text.is_empty() || text.contains('\0') {
            return Err(Diagnostic::new("not a path", ""));
        }
        Ok(PathBuf::from(text))
    }

    fn print(&self) -> String {
        self.display().to_string()
    }
}

impl Textual for Name {
    const WHAT: &'static str = "a name";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        Name::new(text).map_err(|error| {
            Diagnostic::new(
                format!("`{}` is not a valid name", clip(text)),
                &error.to_string(),
            )
        })
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for Duration {
    const WHAT: &'static str = "a time span";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        trunk::span::parse(text).ok_or_else(|| {
            Diagnostic::new(
                format!("`{}` is not a valid time span", clip(text)),
                "such as 500ms, 10s, 2m or 4h",
            )
        })
    }

    fn print(&self) -> String {
        trunk::span::print(*self)
    }
}

impl Textual for IpAddr {
    const WHAT: &'static str = "an address";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        text.parse().map_err(|_| {
            Diagnostic::new(
                format!("`{}` is not an IP address", clip(text)),
                "such as 192.0.2.10 or 2001:db8::1",
            )
        })
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for SocketAddr {
    const WHAT: &'static str = "an address and port";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        let hint = "such as 127.0.0.1:8080 or [::1]:8080";
        let diagnostic = || {
            Diagnostic::new(
                format!("`{}` is not an address with a port", clip(text)),
                hint,
            )
        };
        let address: SocketAddr = text.parse().map_err(|_| diagnostic())?;
        if address.port() == 0 {
            Err(Diagnostic::new("0 is not a valid port", "1 to 65535"))
        } else {
            Ok(address)
        }
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for IpNet {
    const WHAT: &'static str = "a network";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        let hint = "such as 192.0.2.0/24, 192.0.2.10 or 2001:db8::/32";
        let network = parse_network(text).ok_or_else(|| {
            Diagnostic::new(format!("`{}` is not a valid network", clip(text)), hint)
        })?;
        match text.parse::<IpNet>() {
            Ok(written) if written.addr() != network.network() => {
                let message = format!("`{}` has bits set beyond its prefix length", clip(text));
                Err(Diagnostic::new(
                    message,
                    &format!("the network is {network}"),
                ))
            }
            _ => Ok(network),
        }
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for Host {
    const WHAT: &'static str = "a host";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        let bare_v6 = text
            .parse::<std::net::Ipv6Addr>()
            .ok()
            .map(|ip| Host::Ip(ip.into()));
        bare_v6.or_else(|| Host::parse(text)).ok_or_else(|| {
            Diagnostic::new(
                format!("`{}` is neither an address nor a DNS name", clip(text)),
                "",
            )
        })
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for PortRange {
    const WHAT: &'static str = "a range of ports";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        PortRange::parse(text).ok_or_else(|| {
            Diagnostic::new(
                format!("`{}` is not a port range", clip(text)),
                "such as 10000-20000, the lower first",
            )
        })
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for HostPattern {
    const WHAT: &'static str = "an address, a network or a domain";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        HostPattern::parse(text).ok_or_else(|| {
            Diagnostic::new(
                format!("`{}` is not an address, network or domain", clip(text)),
                "",
            )
        })
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for TargetSpec {
    const WHAT: &'static str = "a target";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        TargetSpec::parse(text).map_err(|error| not_a_target(text, &error))
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

impl Textual for trunk::RecorderUri {
    const WHAT: &'static str = "a SIP URI";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        Ok(trunk::RecorderUri {
            target: Textual::parse(text)?,
            is_restricted: false,
        })
    }

    fn print(&self) -> String {
        self.target.to_string()
    }
}

impl Textual for SipTarget {
    const WHAT: &'static str = "a SIP URI";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        SipTarget::parse(text).map_err(|error| not_a_target(text, &error))
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

fn not_a_target(text: &str, error: &trunk::TargetError) -> Diagnostic {
    Diagnostic::new(
        format!("`{}` is not a valid target", clip(text)),
        &error.to_string(),
    )
}

impl Textual for FalloutVia {
    const WHAT: &'static str = "text";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        match text.split_once(':') {
            None if text == "trunk" => Ok(FalloutVia::Trunk),
            Some(("gateway", name)) => Name::parse(name).map(FalloutVia::Gateway),
            _ => Err(Diagnostic::new(
                format!("`{}` is not a valid fallout route", clip(text)),
                "`trunk` or `gateway:NAME`",
            )),
        }
    }

    fn print(&self) -> String {
        match self {
            FalloutVia::Trunk => "trunk".to_owned(),
            FalloutVia::Gateway(name) => format!("gateway:{name}"),
        }
    }
}

impl Textual for Listen {
    const WHAT: &'static str = "a socket";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        let diagnostic = || {
            Diagnostic::new(
                format!("`{}` is not a valid listen address", clip(text)),
                "such as udp://127.0.0.1:5060",
            )
        };
        let (word, address) = text.split_once("://").ok_or_else(diagnostic)?;
        let transport = Keyword::<Transport>::parse(word)?.0;
        let address = SocketAddr::parse(address)?;
        Ok(Listen { transport, address })
    }

    fn print(&self) -> String {
        format!("{}://{}", self.transport, self.address)
    }
}

impl Textual for HomePort {
    const WHAT: &'static str = "a transport and port";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        let diagnostic = || {
            Diagnostic::new(
                format!("`{}` is not TRANSPORT:PORT", clip(text)),
                "such as udp:5060",
            )
        };
        let (word, port) = text.split_once(':').ok_or_else(diagnostic)?;
        let transport = Keyword::<Transport>::parse(word)?.0;
        let port = port
            .parse()
            .ok()
            .filter(|port| *port > 0)
            .ok_or_else(diagnostic)?;
        Ok(HomePort { transport, port })
    }

    fn print(&self) -> String {
        format!("{}:{}", self.transport, self.port)
    }
}

impl Textual for Peer {
    const WHAT: &'static str = "a node and its address";

    fn parse(text: &str) -> Result<Self, Diagnostic> {
        let diagnostic = || {
            Diagnostic::new(
                format!("`{}` is not ID@ADDRESS:PORT", clip(text)),
                "such as 1@127.0.0.1:7000",
            )
        };
        let (id, address) = text.split_once('@').ok_or_else(diagnostic)?;
        let id = id.parse().map_err(|_| diagnostic())?;
        let is_name = |address: &str| {
            address.rsplit_once(':').is_some_and(|(host, port)| {
                trunk::is_dns_name(host) && port.parse::<u16>().is_ok_and(|port| port > 0)
            })
        };
        if address.parse::<SocketAddr>().is_ok() || is_name(address) {
            Ok(Peer {
                id,
                address: address.to_owned(),
            })
        } else {
            Err(diagnostic())
        }
    }

    fn print(&self) -> String {
        format!("{}@{}", self.id, self.address)
    }
}
