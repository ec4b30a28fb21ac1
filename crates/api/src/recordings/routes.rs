//! The routes of recordings. Their handlers check a right in place of a role.

use cluster::Role::Read;

use super::{delete, list, play};
use crate::route::Access::Own;
use crate::route::{Content, Header, Route, RoutePool};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/recordings", Own(Read), list::list)
            .named(
                "list_recordings",
                "the files of recordings, newest first; needs `play_recordings` or `delete_recordings`",
            )
            .uses(RoutePool::Recordings),
        // Players add parameters of their own.
        Route::get("/v1/recordings/{id}", Own(Read), play::get)
            .named("get_recording", GET)
            .uses(RoutePool::Recordings)
            .header(Header::optional("Range", "one range of bytes, such as `bytes=0-1023`"))
            .ignores_unknown_parameters()
            .gives(Content::File("audio/wav")),
        Route::delete("/v1/recordings/{id}", Own(Read), delete::delete)
            .named(
                "delete_recording",
                "deletes a call's recording with all its files; needs `delete_recordings`",
            )
            .uses(RoutePool::Recordings),
        Route::get("/v1/recordings/{id}/checksum", Own(Read), play::checksum)
            .named(
                "verify_recording",
                "calculates a file's SHA-256, and compares it with the stored one; needs `play_recordings`",
            )
            .uses(RoutePool::Recordings),
    ]
}

const GET: &str = "a call's recording, or a `file` of the list, as WAV or Ogg Opus; takes `Range`; needs `play_recordings`";
