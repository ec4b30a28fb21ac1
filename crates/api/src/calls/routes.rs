//! The routes of live calls, their orders and their traces.

use cluster::Role::{Admin, Operate, Read};
use serde_json::{Value, json};

use super::{
    bots, control, live, originate, queue_callers, queue_figures, queues, steps, trace, transfer,
};
use crate::route::Access::{Own, StreamKeyOr};
use crate::route::{Content, Route};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/calls", Own(Read), live::calls)
            .named("list_calls", "the live calls of the whole cluster"),
        Route::post("/v1/calls", Own(Operate), originate::originate)
            .named("place_call", "places a call between two targets")
            .needs_idempotency_key(),
        Route::get("/v1/calls/{id}", Own(Read), live::call_by_id).named("get_call", "one call"),
        Route::get("/v1/calls/{id}/steps", Own(Read), steps::list)
            .named("get_call_steps", "the steps of a live call so far"),
        Route::delete("/v1/calls/{id}", Own(Operate), live::hang_up)
            .named("hang_up", "ends a call; 503 if it has not ended within 8 s"),
        Route::post("/v1/calls/{id}/transfer", Own(Operate), transfer::transfer)
            .named(
                "transfer_call",
                "transfers a call to a number, or joins it with another call",
            )
            .takes_idempotency_key(),
        Route::post("/v1/calls/{id}/hold", Own(Operate), control::hold)
            .named("hold", "puts a party on hold, or ends that")
            .takes_idempotency_key(),
        Route::post("/v1/calls/{id}/play", Own(Operate), control::play)
            .named("play", "plays a prompt in a call")
            .takes_idempotency_key(),
        Route::post("/v1/calls/{id}/digits", Own(Operate), control::digits)
            .named("send_digits", "sends DTMF digits")
            .takes_idempotency_key(),
        Route::post("/v1/calls/{id}/recording", Own(Operate), control::recording)
            .named(
                "record",
                "starts, pauses or resumes the recording of a call",
            )
            .takes_idempotency_key(),
        Route::post("/v1/calls/{id}/stream", Own(Operate), control::stream)
            .named("stream", "starts or stops a listen-only stream")
            .takes_idempotency_key(),
        Route::get("/v1/queues", Own(Read), queues::list)
            .named("list_queues", "the queues that have callers")
            .ignores_unknown_parameters(),
        Route::get("/v1/queues/callers", Own(Read), queue_callers::list).named(
            "list_waiting_callers",
            "the callers in queues, the longest wait first",
        ),
        Route::get("/v1/queues/figures", Own(Read), queue_figures::report).named(
            "get_queue_figures",
            "each queue's callers in a period, their waits and the service level",
        ),
        Route::get(
            "/v1/trunks/{name}/lookup-key",
            Own(Admin),
            queues::lookup_key,
        )
        .named("get_lookup_key", "the key that signs a trunk's look-ups"),
        Route::get("/v1/trunks/{name}/stream-key", Own(Admin), bots::stream_key).named(
            "get_stream_key",
            "the key that signs a trunk's streams, and with which a bot ends its calls",
        ),
        Route::post(
            "/2010-04-01/Accounts/{account}/Calls/{call}.json",
            StreamKeyOr(Operate),
            bots::hang_up,
        )
        .named(
            "complete_call",
            "ends a call as Twilio does, also with the trunk's stream key in place of a token",
        )
        .takes(Content::Form(completion_form))
        .ignores_unknown_parameters(),
        Route::get("/v1/trace/{id}", Own(Read), trace::trace)
            .named(
                "get_trace",
                "the SIP messages of a call, by its id, a SIP Call-ID or a number",
            )
            .gives(Content::json::<trace::Trace>()),
    ]
}

fn completion_form() -> Value {
    let status = json!({"type": "string", "enum": ["completed"]});
    json!({"type": "object", "required": ["Status"], "properties": {"Status": status}})
}
