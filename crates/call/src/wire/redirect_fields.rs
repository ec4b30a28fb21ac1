//! The header fields that a 3xx gives to its targets, and those that are dropped.

use std::collections::BTreeSet;

use sip::Message;
use trunk::{Offered, Settings, Target, is_same_header};

use crate::wire::header_filter::allows_header;
use crate::wire::redirect::may_add;

/// The names of the fields inside followed Contacts that their targets will not get.
pub(crate) fn dropped_from_contacts(
    settings: &Settings,
    offered: &[Offered],
    targets: &[Target],
) -> BTreeSet<String> {
    let is_forwarded = targets
        .iter()
        .filter_map(|target| target.redirected.as_ref())
        .any(|by| by.reauthorized);
    let mut dropped = BTreeSet::new();
    for contact in offered {
        let own = targets.iter().find(|target| target.uri == contact.uri);
        if own.is_none() && !is_forwarded {
            continue;
        }
        dropped.extend(contact.dropped.iter().cloned());
        for (name, value) in &contact.headers {
            if !own.is_some_and(|target| is_sent(settings, target, name, value)) {
                dropped.insert(name.clone());
            }
        }
    }
    dropped
}

/// Gives the fields in `redirect.copy_headers` to the trusted Contacts of a 3xx from `server`. Returns the names of those
/// that a target will not get. An Identity counts even if it is not listed, because the call then leaves unsigned.
pub(crate) fn copy_from_response(
    settings: &Settings,
    server: &Target,
    response: &Message<'_>,
    targets: &mut [Target],
) -> BTreeSet<String> {
    let listed = &settings.redirect.copy_headers;
    let mut dropped = BTreeSet::new();
    // Identity is first, so that other fields can't use up its room.
    let others = listed
        .iter()
        .map(String::as_str)
        .filter(|name| !is_same_header(name, IDENTITY));
    for name in [IDENTITY].into_iter().chain(others) {
        let is_listed = listed.iter().any(|listed| is_same_header(listed, name));
        let values = values(server, response, name);
        for target in &mut *targets {
            if is_listed {
                add(target, name, &values);
            }
            if !values
                .iter()
                .all(|value| is_sent(settings, target, name, value))
            {
                dropped.insert(name.to_owned());
            }
        }
    }
    dropped
}

/// The values of a field in a 3xx, or else those that an earlier redirect of the chain gave to its server.
fn values(server: &Target, response: &Message<'_>, name: &str) -> Vec<String> {
    let own: Vec<String> = response
        .headers()
        .filter(|header| is_same_header(&String::from_utf8_lossy(header.name), name))
        .map(|header| unfolded(header.value))
        .collect();
    if own.is_empty() {
        values_for(server, name).map(str::to_owned).collect()
    } else {
        own
    }
}

fn add(target: &mut Target, name: &str, values: &[String]) {
    // A field inside the Contact is meant for this very target, so it comes first.
    if values_for(target, name).next().is_some() {
        return;
    }
    // A forwarded call goes to another party, which has not agreed to trust this server.
    let Some(redirected) = target.redirected.as_mut().filter(|by| !by.reauthorized) else {
        return;
    };
    for value in values {
        if may_add(&redirected.headers, name, value) {
            redirected.headers.push((name.to_owned(), value.clone()));
        }
    }
}

fn is_sent(settings: &Settings, target: &Target, name: &str, value: &str) -> bool {
    allows_header(Some(settings), name) && values_for(target, name).any(|sent| sent == value)
}

/// The values of a field that a redirect has given to a target.
fn values_for<'a>(target: &'a Target, name: &'a str) -> impl Iterator<Item = &'a str> {
    target
        .redirected
        .iter()
        .flat_map(|by| &by.headers)
        .filter(move |(given, _)| is_same_header(given, name))
        .map(|(_, value)| value.as_str())
}

/// A value on one line (RFC 3261 §7.3.1).
fn unfolded(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value).replace('\t', " ");
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.join(" ")
}

const IDENTITY: &str = "Identity";
