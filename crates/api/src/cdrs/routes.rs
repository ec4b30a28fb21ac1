//! The routes of call detail records.

use cluster::Role::Read;

use super::schema::{RecordList, RecordQuery, closed};
use crate::record::CallDetailRecord;
use crate::route::Access::Own;
use crate::route::{Content, Route};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/cdrs", Own(Read), super::list)
            .named("list_cdrs", LIST)
            .query::<RecordQuery>()
            .gives(Content::Typed(closed::<RecordList>)),
        Route::get("/v1/cdrs/{id}", Own(Read), super::by_id)
            .named("get_cdr", "one call detail record")
            .gives(Content::Typed(closed::<CallDetailRecord>)),
    ]
}

const LIST: &str = "call detail records, oldest first: those that follow the seq `after`, or ended at `since` or later; \
                    else the newest";
