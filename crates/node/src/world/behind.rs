//! Work that is done beside calls, and never instead of them.

/// Lets threads that carry calls go before this one, and before those that it starts from now on, where they want the same
/// processor.
pub fn step_behind_calls() {
    // Elsewhere the priority is the whole process's.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(STEPS) {
        tracing::debug!(%error, "a thread can't step behind calls");
    }
}

/// Frees a large value on a thread of its own, once the threads that carry calls have dropped their copies.
pub(crate) fn free_behind_calls<T: Send + 'static>(value: T) {
    let free = move || {
        step_behind_calls();
        std::thread::sleep(std::time::Duration::from_secs(1));
        drop(value);
    };
    if let Err(error) = std::thread::Builder::new().name("banyan-free".to_owned()).spawn(free) {
        tracing::debug!(%error, "old resources are freed on the thread that carries calls");
    }
}

/// A third of the processor is left to it where calls want all. With less, what it holds when it is interrupted would be held
/// for long.
#[cfg(target_os = "linux")]
const STEPS: i32 = 5;

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::process::getpriority_process;

    #[test]
    fn a_thread_steps_behind_with_those_that_it_starts_and_no_other() {
        let own = || getpriority_process(None).unwrap();
        let before = own();
        let (there, below) = std::thread::spawn(move || {
            super::step_behind_calls();
            (own(), std::thread::spawn(own).join().unwrap())
        })
        .join()
        .unwrap();
        // 19 is the last that Linux has.
        assert_eq!((there, below, own()), ((before + 5).min(19), (before + 5).min(19), before));
    }
}
