//! Deletes one recording on request. A marker stays, so that audio from a node's spool does not bring the recording back.

use std::io;

use crate::names::{
    checksum_name, final_name, folder_of, is_part_or_marker, kept_name, marker_name, recording_of,
    stem_of,
};
use crate::store::{Object, Store, is_refusal, put_or_keep};

/// Deletes a recording with its late files, parts and checksums. After a failure it can be repeated, and parts that
/// are left are discarded like any late audio.
pub(crate) fn erase(store: &dyn Store, recording: &str) -> io::Result<()> {
    put_or_keep(store, &marker_name(recording), MARKER.as_bytes())?;
    remove_marked(store, recording)?;
    remove_parts(store, recording)
}

/// Deletes the files of a recording that has a marker. If the storage refuses, the recording stays and must still get its
/// late audio, so the marker is withdrawn in the first way that the storage allows.
pub(crate) fn remove_marked(store: &dyn Store, recording: &str) -> io::Result<()> {
    let marker = marker_name(recording);
    let result = remove_files(store, recording);
    if result.as_ref().is_err_and(is_refusal)
        && store.length(recording)?.is_some()
        && store.delete(&marker).is_err()
        && !put_or_keep(store, &marker, &[])?
    {
        put_or_keep(store, &kept_name(recording), &[])?;
    }
    result
}

/// Whether a recording has been deleted on request. An empty marker does not count.
pub(crate) fn is_erased(store: &dyn Store, recording: &str) -> io::Result<bool> {
    if matches!(store.length(&marker_name(recording))?, None | Some(0)) {
        return Ok(false);
    }
    // A later deletion may have succeeded, when the lock had expired.
    Ok(store.length(&kept_name(recording))?.is_none() || store.length(recording)?.is_none())
}

/// The files of a recording: the first, and then the late ones in order.
pub(crate) fn files_of(store: &dyn Store, recording: &str) -> io::Result<Vec<Object>> {
    let mut files = store.scan(stem_of(recording), "", FILES_MAX)?;
    files.retain(|file| recording_of(&file.name).as_deref() == Some(recording));
    files.sort_by_key(|file| file.name != recording);
    Ok(files)
}

/// Deletes the first file last, since a recording is found by it.
fn remove_files(store: &dyn Store, recording: &str) -> io::Result<()> {
    // A crash can leave a hidden temporary file.
    if let Some((folder, call)) = stem_of(recording).rsplit_once('/') {
        for file in store.scan(&format!("{folder}/.{call}"), "", FILES_MAX)? {
            if recording_of(&final_name(&file.name)).as_deref() == Some(recording) {
                store.delete(&file.name)?;
            }
        }
    }
    for file in files_of(store, recording)?.iter().rev() {
        store.delete(&file.name)?;
        if let Err(error) = store.delete(&checksum_name(&file.name)) {
            tracing::warn!(file = file.name, %error, "the checksum of a deleted recording can't be deleted; check the storage's permissions");
        }
    }
    Ok(())
}

fn remove_parts(store: &dyn Store, recording: &str) -> io::Result<()> {
    let mut names = store.list(&folder_of(recording))?;
    names.retain(|name| is_part_or_marker(&final_name(name)));
    store.delete_all(&names).map_err(|left| left.error)
}

const MARKER: &str =
    "This recording has been deleted. Banyan discards audio that arrives for it.\n";
/// A call has at most one late file for each takeover.
const FILES_MAX: usize = 1_000;
