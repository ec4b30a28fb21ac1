//! Records the panics in a ladder's world. Supervisors and the runtime catch them, so the test would not see them.

use std::cell::RefCell;
use std::sync::Once;

thread_local! {
    /// The first panic of this thread. A world runs on the thread of its test.
    static FIRST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Starts recording the panics of this thread.
pub(super) fn record() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let message = panic.to_string();
            // openraft panics when a task of a killed node queries its stopped core.
            if !message.contains("RaftCore should have already quit") {
                FIRST.set(FIRST.take().or(Some(message)));
            }
            previous(panic);
        }));
    });
    FIRST.set(None);
}

/// Takes the message of the first panic since [`record`].
pub(super) fn take_first() -> Option<String> {
    FIRST.take()
}
