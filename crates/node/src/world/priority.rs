//! Background work that runs at a lower priority than calls.

/// Lowers the priority of this thread, and of those that it starts from now on, below that of the call threads.
pub fn lower_thread_priority() {
    // Elsewhere the priority is the whole process's.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(STEPS) {
        tracing::debug!(%error, "cannot lower the priority of a background thread");
    }
}

/// Frees a large value on a thread of its own, once the threads that carry calls have dropped their copies.
pub(crate) fn drop_in_background<T: Send + 'static>(value: T) {
    let free = move || {
        lower_thread_priority();
        std::thread::sleep(std::time::Duration::from_secs(1));
        drop(value);
    };
    if let Err(error) = std::thread::Builder::new()
        .name("banyan-free".to_owned())
        .spawn(free)
    {
        tracing::debug!(%error, "old resources are freed on the thread that carries calls");
    }
}

/// The nice increment. It leaves this thread a third of a saturated CPU; with less, it would hold locks for too long
/// when preempted.
#[cfg(target_os = "linux")]
const STEPS: i32 = 5;

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::process::getpriority_process;

    #[test]
    fn lowered_priority_is_inherited_only_by_child_threads() {
        let own = || getpriority_process(None).unwrap();
        let before = own();
        let (there, below) = std::thread::spawn(move || {
            super::lower_thread_priority();
            (own(), std::thread::spawn(own).join().unwrap())
        })
        .join()
        .unwrap();
        // 19 is the last that Linux has.
        assert_eq!(
            (there, below, own()),
            ((before + 5).min(19), (before + 5).min(19), before)
        );
    }
}
