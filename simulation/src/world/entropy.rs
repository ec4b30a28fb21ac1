//! Seeded randomness: for the node through its seam, and for libraries that ask the system themselves.
//!
//! `getrandom` is interposed for the whole process: hash maps inside dependencies draw their keys through it,
//! and their order would otherwise differ from run to run. So is `syscall`, through which ring draws keys and the
//! nonces of signatures. One of the two places where `unsafe` is allowed.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::ffi::{c_long, c_void};
use std::sync::Mutex;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};

use env::Entropy;
use machine::Rng;

/// A node's seeded entropy source.
#[derive(Debug)]
pub struct SeededEntropy(Mutex<Rng>);

impl SeededEntropy {
    /// Everything it gives follows from `rng`.
    pub fn new(rng: Rng) -> SeededEntropy {
        SeededEntropy(Mutex::new(rng))
    }
}

impl Entropy for SeededEntropy {
    fn fill(&self, out: &mut [u8]) {
        super::network::lock(&self.0).fill(out);
    }
}

/// 0: use the system's entropy; else the state of the generator that replaces it.
static STATE: AtomicU64 = AtomicU64::new(0);

/// From now on the process's `getrandom` follows from `seed`.
pub fn interpose(seed: u64) {
    STATE.store(seed | 1, Ordering::Relaxed);
}

/// Takes the place of the C library's function of this name.
///
/// # Safety
/// `out` points to `len` writable bytes, as the C library demands of its callers.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(out: *mut u8, len: usize, flags: u32) -> isize {
    if STATE.load(Ordering::Relaxed) == 0 {
        // SAFETY: the arguments are passed on as they came; the kernel checks them.
        return unsafe { libc::syscall(libc::SYS_getrandom, out, len, flags) as isize };
    }
    // SAFETY: the caller promises `len` writable bytes at `out`, and nobody else writes them meanwhile.
    let bytes = unsafe { std::slice::from_raw_parts_mut(out, len) };
    for chunk in bytes.chunks_mut(8) {
        for (byte, drawn) in chunk.iter_mut().zip(next().to_le_bytes()) {
            *byte = drawn;
        }
    }
    len as isize
}

thread_local! {
    /// The seed of this thread's next `syscall(SYS_getrandom)`; `None`: use the system's entropy.
    static SYSTEM_CALL_SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// From now on `syscall(SYS_getrandom)` follows from `seed` on this thread.
pub(crate) fn seed_system_call(seed: u64) {
    SYSTEM_CALL_SEED.set(Some(seed));
}

/// Takes the place of the C library's function of this name. That is variadic, but Linux passes integer arguments in
/// the same way to both kinds of function.
///
/// # Safety
/// The arguments are valid for the system call, as the C library demands of its callers.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn syscall(
    number: c_long,
    arg1: *mut u8,
    arg2: usize,
    arg3: usize,
    arg4: usize,
    arg5: usize,
    arg6: usize,
) -> c_long {
    // No `OnceLock`: waiting for one calls this function.
    static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
    if number == libc::SYS_getrandom
        && arg2 > 0
        && let Some(seed) = SYSTEM_CALL_SEED.get()
    {
        let mut rng = Rng::from_u64(seed);
        SYSTEM_CALL_SEED.set(Some(rng.next_u64()));
        // SAFETY: the first two arguments of `getrandom` are a writable buffer and its length.
        rng.fill(unsafe { std::slice::from_raw_parts_mut(arg1, arg2) });
        return arg2 as c_long;
    }
    let mut original = ORIGINAL.load(Ordering::Relaxed);
    if original.is_null() {
        // SAFETY: the name is a C string.
        original = unsafe { libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()) };
        assert!(!original.is_null(), "the C library is linked dynamically");
        ORIGINAL.store(original, Ordering::Relaxed);
    }
    // SAFETY: this is the type of the C library's function.
    let original: unsafe extern "C" fn(c_long, ...) -> c_long =
        unsafe { std::mem::transmute(original) };
    // SAFETY: the arguments are passed on as they came. The kernel ignores those that the call does not have.
    unsafe { original(number, arg1, arg2, arg3, arg4, arg5, arg6) }
}

/// SplitMix64.
fn next() -> u64 {
    const STEP: u64 = 0x9E37_79B9_7F4A_7C15;
    let mut z = STATE.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}
