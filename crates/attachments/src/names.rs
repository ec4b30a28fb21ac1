//! Recognises the names that Banyan writes. The storage may hold other data, which is never touched.

use machine::WallTime;
use trunk::TenantId;

/// The folder of the parts of all recordings.
pub(crate) const PARTS: &str = "parts/";

/// The folder in which each node writes the object `node-ID` to test the storage.
pub const PROBES: &str = ".banyan/";

/// The folder of the probes of nodes that may not replace their object.
pub(crate) const SINGLE_USE_PROBES: &str = ".banyan/probes/";

/// The folder of checksums and deletion markers. Below it, each has the name of its file, and a suffix.
pub(crate) const METADATA: &str = ".banyan/files/";

/// The tenant's folder for trunks without a tenant.
pub const PROVIDER: &str = "_provider";

pub(crate) const DAY_MS: i64 = 86_400_000;

/// The end of the name of a file that is being written: `.NAME.RANDOM.banyan-tmp`.
pub(crate) const TEMPORARY_SUFFIX: &str = ".banyan-tmp";

/// The start of the day in a name that begins with `YYYY-MM-DD/`.
pub(crate) fn day_of(name: &str) -> Option<WallTime> {
    let (text, _) = name.split_once('/')?;
    if text.len() != 10 {
        return None;
    }
    let mut numbers = text.split('-').map(|number| number.parse().ok());
    let day = WallTime::midnight(numbers.next()??, numbers.next()??, numbers.next()??)?;
    (day.to_rfc3339().get(..10) == Some(text)).then_some(day)
}

/// The call's id, if the name is `DATE/TENANT/CALL.wav` or `.opus`.
pub(crate) fn call_of(name: &str) -> Option<&str> {
    day_of(name)?;
    let (_, rest) = name.split_once('/')?;
    let (tenant, file) = rest.split_once('/')?;
    let call = call_in(file)?;
    let is_tenant_folder = || {
        tenant == PROVIDER || TenantId::parse(tenant).is_some_and(|id| id.key().as_str() == tenant)
    };
    is_tenant_folder().then_some(call)
}

/// The call's id, if a name without folders is `CALL.wav` or `.opus`.
pub(crate) fn call_in(file: &str) -> Option<&str> {
    let (call, extension) = file.split_at_checked(16)?;
    let is_id = call
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    (is_id && matches!(extension, ".wav" | ".opus")).then_some(call)
}

/// The tenant's folder in a name of `DATE/TENANT/CALL.wav` or `.opus`, unless the recording is the provider's.
pub(crate) fn tenant_of(name: &str) -> Option<&str> {
    name.split('/').nth(1).filter(|folder| *folder != PROVIDER)
}

/// The name of a second file for audio that came too late for the first, and that begins at the frame `offset`.
pub(crate) fn late_name(recording: &str, offset: u64) -> String {
    let (stem, extension) = recording.split_at(stem_of(recording).len());
    format!("{stem}late-{offset:012}.{extension}")
}

/// The recording that a file belongs to, if its name is `DATE/TENANT/CALL` or `CALL.late-OFFSET`, with `.wav` or `.opus`.
pub fn recording_of(file: &str) -> Option<String> {
    let (stem, extension) = file.rsplit_once('.')?;
    let name = match stem.rsplit_once(".late-") {
        Some((stem, offset)) if offset.len() == 12 && offset.parse::<u64>().is_ok() => {
            format!("{stem}.{extension}")
        }
        _ => file.to_owned(),
    };
    call_of(&name).is_some().then_some(name)
}

/// The common prefix of the names of a recording's files: `DATE/TENANT/CALL.`.
pub(crate) fn stem_of(recording: &str) -> &str {
    recording.trim_end_matches(|letter| letter != '.')
}

/// The name of a file's checksum.
pub(crate) fn checksum_name(file: &str) -> String {
    format!("{METADATA}{file}.sha256")
}

/// The name of the marker of a deleted recording.
pub(crate) fn marker_name(recording: &str) -> String {
    format!("{METADATA}{recording}.deleted")
}

/// The name of the marker of a refused deletion whose own marker can't be removed.
pub(crate) fn kept_name(recording: &str) -> String {
    format!("{METADATA}{recording}.kept")
}

/// The file that a checksum or a marker belongs to.
pub(crate) fn file_of_metadata(name: &str) -> Option<&str> {
    let name = name.strip_prefix(METADATA)?;
    let file = name
        .strip_suffix(".sha256")
        .or_else(|| name.strip_suffix(".deleted"))
        .or_else(|| name.strip_suffix(".kept"))?;
    recording_of(file).is_some().then_some(file)
}

/// The folder of a recording's parts.
pub(crate) fn folder_of(recording: &str) -> String {
    format!("{PARTS}{}/", recording.replace('/', "~"))
}

/// The name of a part.
pub(crate) fn part_name(recording: &str, offset: u64, frames: u64) -> String {
    format!("{}{offset:012}-{frames}", folder_of(recording))
}

/// The name of the marker of parts that are in their file, but can't be deleted. `digest` identifies the set of parts.
pub(crate) fn assembled_name(recording: &str, digest: &str) -> String {
    format!("{}{digest}.assembled", folder_of(recording))
}

/// Whether a name in a recording's folder of parts is Banyan's.
pub(crate) fn is_part_or_marker(name: &str) -> bool {
    span_of(name).is_some() || name.ends_with(".assembled")
}

/// The recording whose parts are in a folder.
pub fn recording_in(folder: &str) -> Option<String> {
    let name = folder
        .strip_prefix(PARTS)?
        .strip_suffix('/')?
        .replace('~', "/");
    call_of(&name).is_some().then_some(name)
}

/// The offset and the number of frames, if the name ends like that of a part.
pub(crate) fn span_of(name: &str) -> Option<(u64, u64)> {
    let (offset, frames) = name.rsplit('/').next()?.split_once('-')?;
    if offset.len() != 12 {
        return None;
    }
    Some((offset.parse().ok()?, frames.parse().ok()?))
}

/// The name that a temporary file would have got; any other name unchanged.
pub(crate) fn final_name(name: &str) -> String {
    match name
        .strip_suffix(TEMPORARY_SUFFIX)
        .and_then(|rest| rest.rsplit_once('.'))
    {
        // Releases up to 0.4 wrote no dot before the name.
        Some((name, _)) => name.replace("/.", "/"),
        None => name.to_owned(),
    }
}
