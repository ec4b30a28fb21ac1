//! The names in certificates, and the constraints that CAs put on them (RFC 5280 §4.2.1.6, §4.2.1.10, §7.1).

use std::collections::BTreeSet;
use std::mem::discriminant;

use x509_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::extensions::{self, GeneralName, GeneralSubtree};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use crate::constraints::items;

/// A distinguished name, without regard to case, spacing, string types and the order of its attributes: the CAs of SHAKEN
/// write one name in several orders.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name(BTreeSet<Attribute>);

/// The type and the normalised value.
type Attribute = (Vec<u8>, Vec<u8>);

impl Name {
    pub fn of(name: &X509Name<'_>) -> Name {
        Name(name.iter_attributes().map(attribute).collect())
    }

    /// The distinguished names among general names.
    pub fn all_in(names: &[GeneralName<'_>]) -> Vec<Name> {
        let directory = |name: &GeneralName<'_>| match name {
            GeneralName::DirectoryName(name) => Some(Name::of(name)),
            _ => None,
        };
        names.iter().filter_map(directory).collect()
    }
}

/// A name of a subject, or the base of a subtree. Host names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TypedName {
    /// Its relative distinguished names, in order.
    Directory(Vec<BTreeSet<Attribute>>),
    Dns(String),
    Email(String),
    Uri(String),
    /// An address; in a subtree, followed by its mask.
    Ip(Vec<u8>),
    /// A form whose constraints are not supported, by its tag and, for `otherName`, its type.
    Other(u8, Vec<u8>),
    Malformed,
}

impl TypedName {
    pub fn of(name: &GeneralName<'_>) -> TypedName {
        match name {
            GeneralName::DirectoryName(name) => TypedName::directory(name),
            GeneralName::DNSName(host) => TypedName::Dns(host.to_ascii_lowercase()),
            GeneralName::RFC822Name(address) => TypedName::email(address),
            GeneralName::URI(uri) => TypedName::Uri(uri.to_ascii_lowercase()),
            GeneralName::IPAddress(address) => TypedName::Ip(address.to_vec()),
            GeneralName::OtherName(kind, _) => TypedName::Other(0, kind.as_bytes().to_vec()),
            GeneralName::X400Address(_) => TypedName::Other(3, Vec::new()),
            GeneralName::EDIPartyName(_) => TypedName::Other(5, Vec::new()),
            GeneralName::RegisteredID(_) => TypedName::Other(8, Vec::new()),
            GeneralName::Invalid(..) => TypedName::Malformed,
        }
    }

    /// The names in a subject field: itself unless it is empty, and its e-mail addresses.
    pub fn in_subject(subject: &X509Name<'_>) -> Vec<TypedName> {
        let addresses = subject
            .iter_email()
            .filter_map(|address| address.as_str().ok());
        let mut names: Vec<TypedName> = addresses.map(TypedName::email).collect();
        if subject.iter().next().is_some() {
            names.push(TypedName::directory(subject));
        }
        names
    }

    fn directory(name: &X509Name<'_>) -> TypedName {
        TypedName::Directory(
            name.iter()
                .map(|part| part.iter().map(attribute).collect())
                .collect(),
        )
    }

    fn email(address: &str) -> TypedName {
        TypedName::Email(match address.rsplit_once('@') {
            Some((local, host)) => format!("{local}@{}", host.to_ascii_lowercase()),
            None => address.to_ascii_lowercase(),
        })
    }

    fn may_have_form_of(&self, other: &TypedName) -> bool {
        match (self, other) {
            (TypedName::Malformed, _) | (_, TypedName::Malformed) => true,
            (TypedName::Other(..), _) => self == other,
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// Whether it is in a subtree of its own form. `None` if that can't be decided.
    fn is_within(&self, base: &TypedName) -> Option<bool> {
        Some(match (self, base) {
            (TypedName::Directory(name), TypedName::Directory(base)) => name.starts_with(base),
            (TypedName::Dns(host), TypedName::Dns(base)) => {
                base.is_empty() || is_host_within(host, base) || host.ends_with(&format!(".{base}"))
            }
            (TypedName::Email(address), TypedName::Email(base)) if base.contains('@') => {
                address == base
            }
            (TypedName::Email(address), TypedName::Email(base)) => {
                is_host_within(address.rsplit_once('@')?.1, base)
            }
            (TypedName::Uri(uri), TypedName::Uri(base)) => {
                let authority = uri.split_once("://")?.1.split(['/', '?', '#']).next()?;
                is_host_within(authority.rsplit('@').next()?.split(':').next()?, base)
            }
            (TypedName::Ip(address), TypedName::Ip(base)) => {
                let (network, mask) = base.split_at(base.len() / 2);
                let mut octets = address.iter().zip(network).zip(mask);
                base.len() == 2 * address.len()
                    && octets.all(|((own, network), mask)| (own ^ network) & mask == 0)
            }
            _ => return None,
        })
    }
}

/// The subtrees to which a CA limits the names of all certificates below it.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameConstraints {
    permitted: Vec<TypedName>,
    excluded: Vec<TypedName>,
}

impl NameConstraints {
    /// The constraints of an extension with the value `der`. `None` if a subtree is malformed.
    pub fn of(extension: &extensions::NameConstraints<'_>, der: &[u8]) -> Option<NameConstraints> {
        let bases = |subtrees: &Option<Vec<GeneralSubtree<'_>>>| {
            subtrees
                .iter()
                .flatten()
                .map(|subtree| TypedName::of(&subtree.base))
                .collect()
        };
        let constraints = NameConstraints {
            permitted: bases(&extension.permitted_subtrees),
            excluded: bases(&extension.excluded_subtrees),
        };
        // x509-parser drops the subtrees that it can't parse, without an error.
        let mut written = 0;
        for subtrees in items(Any::from_der(der).ok()?.1.data)? {
            written += items(subtrees.data)?.len();
        }
        (written == constraints.permitted.len() + constraints.excluded.len()).then_some(constraints)
    }

    /// RFC 5280 §6.1.3 (b) and (c). Only the subtrees of the name's own form apply.
    pub fn allow(&self, name: &TypedName) -> bool {
        let applies = |base: &&TypedName| base.may_have_form_of(name);
        let mut permitted = self.permitted.iter().filter(applies).peekable();
        let is_permitted =
            permitted.peek().is_none() || permitted.any(|base| name.is_within(base) == Some(true));
        is_permitted
            && self
                .excluded
                .iter()
                .filter(applies)
                .all(|base| name.is_within(base) == Some(false))
    }
}

/// The URLs of HTTP and HTTPS among general names.
pub(crate) fn web_urls<'a>(names: impl IntoIterator<Item = &'a GeneralName<'a>>) -> Vec<String> {
    let web_url = |name: &GeneralName<'_>| match name {
        GeneralName::URI(url) if url.starts_with("https://") || url.starts_with("http://") => {
            Some((*url).to_owned())
        }
        _ => None,
    };
    names.into_iter().filter_map(web_url).collect()
}

/// A base with a leading dot stands for the hosts below it, any other for one host.
fn is_host_within(host: &str, base: &str) -> bool {
    if base.starts_with('.') {
        host.ends_with(base)
    } else {
        host == base
    }
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Attribute {
    let words = attribute
        .as_slice()
        .split(u8::is_ascii_whitespace)
        .filter(|word| !word.is_empty());
    let value = words.collect::<Vec<_>>().join(&b' ').to_ascii_lowercase();
    (attribute.attr_type().as_bytes().to_vec(), value)
}
