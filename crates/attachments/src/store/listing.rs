//! Removes foreign keys from a listing of S3. Any text can be a key, but `object_store` fails a whole listing at one that is
//! no path, and reads `/a` and `a/` as `a`.
//!
//! This uses no XML parser, since a listing with control characters in its keys is not well-formed.

use object_store::path::Path;

/// A `ListBucketResult` with only the keys that Banyan could have written.
pub(super) fn without_unusable_keys(listing: &str) -> String {
    let listing = retain(listing, "Contents", "<Key>", "</Key>");
    retain(&listing, "CommonPrefixes", "<Prefix>", "/</Prefix>")
}

/// Keeps each `element` that has a path between `before` and `after`.
fn retain(listing: &str, element: &str, before: &str, after: &str) -> String {
    let start = format!("<{element}>");
    let end = format!("</{element}>");
    let mut kept = String::with_capacity(listing.len());
    let mut rest = listing;
    while let Some((head, tail)) = rest.split_once(&start)
        && let Some((content, tail)) = tail.split_once(&end)
    {
        kept.push_str(head);
        let key = content
            .split_once(before)
            .and_then(|(_, key)| key.split_once(after));
        if key.is_some_and(|(key, _)| is_path(key)) {
            kept.extend([start.as_str(), content, end.as_str()]);
        }
        rest = tail;
    }
    kept + rest
}

fn is_path(key: &str) -> bool {
    let is_printable = |rest: &str| {
        PRINTABLE_ENTITIES
            .iter()
            .any(|entity| rest.starts_with(entity))
    };
    !key.is_empty()
        && key.trim() == key
        && !key.contains('<')
        && key.split('&').skip(1).all(is_printable)
        && Path::parse(key).is_ok_and(|path| path.as_ref() == key)
}

/// These can occur in `s3_prefix`.
const PRINTABLE_ENTITIES: [&str; 7] = ["amp;", "lt;", "gt;", "quot;", "apos;", "#34;", "#39;"];
