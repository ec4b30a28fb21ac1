//! The museum of planted bugs: mistakes that this project could make, each behind a switch, so that the simulation
//! can show that it would have seen them.
//!
//! It is open in builds with debug assertions, so the suite's build serves it. A bug is planted by [`plant`], or by
//! the variable `BANYAN_PLANT`. In a release build [`planted`] is a constant `false`, and the compiler leaves nothing
//! of a planted bug.

mod plants;

pub use plants::PLANTS;

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plant {
    /// Its name on the command line and in the code.
    pub name: &'static str,
    /// The faulty behaviour.
    pub what: &'static str,
    /// The project that had this bug, or the rule that it breaks.
    pub lesson: &'static str,
    /// The options of `banyan-sim` for the worlds in which it is searched, unless a stored plan names it.
    pub world: &'static str,
    /// The test that must fail with it, if that takes the place of the simulation.
    pub test: Option<&'static str>,
}

/// Whether bugs can be planted in this build.
pub const IS_OPEN: bool = cfg!(debug_assertions);

/// Whether this bug is planted: asked at the place where the code would be wrong.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub const fn planted(_: &str) -> bool {
    false
}

/// Whether this bug is planted: asked at the place where the code would be wrong.
#[cfg(debug_assertions)]
#[inline]
pub fn planted(name: &str) -> bool {
    chosen() == Some(name)
}

/// Plants a bug, once and for the whole process; gives whether there is one of this name, and none before it.
#[cfg(debug_assertions)]
pub fn plant(name: &str) -> bool {
    named(name).is_some_and(|plant| CHOSEN.set(Some(plant.name)).is_ok())
}

/// Plants nothing: this build can't.
#[cfg(not(debug_assertions))]
pub const fn plant(_: &str) -> bool {
    false
}

/// The bug that is planted in this process, by its name.
#[inline]
pub fn chosen() -> Option<&'static str> {
    #[cfg(debug_assertions)]
    return *CHOSEN.get_or_init(|| Some(named(&std::env::var("BANYAN_PLANT").ok()?)?.name));
    #[cfg(not(debug_assertions))]
    None
}

/// A bug by its name.
pub fn named(name: &str) -> Option<&'static Plant> {
    PLANTS.iter().find(|plant| plant.name == name)
}

// Read by every machine of a process, and set before the first of them: an argument would change the signatures of
// the code under test.
#[cfg(debug_assertions)]
static CHOSEN: std::sync::OnceLock<Option<&'static str>> = std::sync::OnceLock::new();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_plant_has_a_name_of_its_own_and_is_found_by_it() {
        for (place, plant) in PLANTS.iter().enumerate() {
            assert_eq!(
                PLANTS.iter().position(|other| other.name == plant.name),
                Some(place),
                "{}",
                plant.name
            );
            assert_eq!(named(plant.name), Some(plant));
            assert!(
                plant
                    .name
                    .bytes()
                    .all(|byte| byte.is_ascii_lowercase() || byte == b'-'),
                "{}",
                plant.name
            );
            assert!(
                !plant.what.is_empty() && !plant.lesson.is_empty(),
                "{}",
                plant.name
            );
        }
        assert_eq!(named("no-such-bug"), None);
    }

    #[test]
    fn no_bug_is_planted_by_default() {
        assert!(PLANTS.iter().all(|plant| !planted(plant.name)));
        assert!(!plant("no-such-bug"));
    }
}
