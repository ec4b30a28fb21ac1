//! Deletes one recording on request. A marker stays, so that audio from a node's spool does not bring the recording back.

use std::io;

use crate::names::{
    checksum_name, final_name, folder_of, marker_name, recording_of, span_of, stem_of,
};
use crate::store::{Object, Store};

/// Deletes a recording with its late files, parts and checksums. After a failure it can be repeated, and parts that
/// are left are discarded like any late audio.
pub(crate) fn erase(store: &dyn Store, recording: &str) -> io::Result<()> {
    let marker = marker_name(recording);
    store.put(&marker, &mut MARKER.as_bytes(), MARKER.len() as u64)?;
    let result = remove_files(store, recording);
    // The recording stays, so its late audio must still be stored. An empty marker does not count.
    if let Err(error) = &result
        && error.kind() == io::ErrorKind::PermissionDenied
        && store.delete(&marker).is_err()
    {
        store.put(&marker, &mut io::empty(), 0)?;
    }
    result?;
    remove_parts(store, recording)
}

/// Whether a recording has been deleted on request.
pub(crate) fn is_erased(store: &dyn Store, recording: &str) -> io::Result<bool> {
    Ok(store
        .length(&marker_name(recording))?
        .is_some_and(|length| length > 0))
}

/// The files of a recording: the first, and then the late ones in order.
pub(crate) fn files_of(store: &dyn Store, recording: &str) -> io::Result<Vec<Object>> {
    let mut files = store.scan(stem_of(recording), "", FILES_MAX)?;
    files.retain(|file| recording_of(&file.name).as_deref() == Some(recording));
    files.sort_by_key(|file| file.name != recording);
    Ok(files)
}

/// Deletes the first file last, since a recording is found by it.
pub(crate) fn remove_files(store: &dyn Store, recording: &str) -> io::Result<()> {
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
    names.retain(|name| span_of(&final_name(name)).is_some());
    if names.is_empty() {
        Ok(())
    } else {
        store.delete_all(&names)
    }
}

const MARKER: &str =
    "This recording has been deleted. Banyan discards audio that arrives for it.\n";
/// A call has at most one late file for each takeover.
const FILES_MAX: usize = 1_000;
