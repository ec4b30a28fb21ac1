//! Plays a call up to a stage, from which a test continues.

use super::{ANSWER, CALLEE, CALLER, CONTACT, Sent, World, from_caller, response};

/// The INVITE is out. Gives it.
pub fn invited(w: &mut World) -> Sent {
    w.commit();
    w.expect(CALLER, "SIP/2.0 100");
    w.expect(CALLEE, "INVITE")
}

/// The callee `b1` rings. Gives the INVITE.
pub fn ringing(w: &mut World) -> Sent {
    let invite = invited(w);
    w.receive(CALLEE, &response(&invite, "180 Ringing", "b1", CONTACT, ""));
    w.expect(CALLER, "SIP/2.0 180");
    w.commit_all();
    invite
}

/// The callee answered, and the caller has not acknowledged. Gives the INVITE and the caller's 200.
pub fn unacknowledged(w: &mut World) -> (Sent, Sent) {
    let invite = ringing(w);
    w.receive(CALLEE, &response(&invite, "200 OK", "b1", CONTACT, ANSWER));
    w.commit_all();
    w.expect(CALLEE, "ACK");
    let ok = w.expect(CALLER, "SIP/2.0 200");
    (invite, ok)
}

/// The call is up. Gives the INVITE and the caller's 200.
pub fn connected(w: &mut World) -> (Sent, Sent) {
    let (invite, ok) = unacknowledged(w);
    w.receive(CALLER, &from_caller(&ok, "ACK", 1, ""));
    w.commit_all();
    w.expect_silence();
    (invite, ok)
}
