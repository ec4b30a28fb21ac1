//! Resources at a provider's size, as files for `banyan apply`.

use std::fmt::Write as _;

/// Trunks `customer-0` and on, each with an account and an address of its own.
pub fn trunks(count: usize) -> String {
    (0..count).fold(String::new(), |mut file, n| {
        let _ = write!(
            file,
            "[[trunk]]\nname = \"customer-{n}\"\naccess.networks = [\"10.{}.{}.{}/32\"]\n\
             account = [{{ username = \"user-{n}\", password = \"secret-of-{n}\" }}]\n",
            n >> 16,
            (n >> 8) & 255,
            n & 255
        );
        file
    })
}

/// The name of a number of [`numbers`].
pub fn number(n: usize) -> String {
    format!("+1{}", 2_012_000_000 + n)
}

/// Numbers, dealt to this many of [`trunks`].
pub fn numbers(range: std::ops::Range<usize>, trunks: usize) -> String {
    range.fold(String::new(), |mut file, n| {
        let _ = write!(
            file,
            "[[number]]\ne164 = \"{}\"\ntrunk = \"customer-{}\"\n",
            number(n),
            n % trunks
        );
        file
    })
}

/// A tariff with `rates` prefixes, from +1201200 on.
pub fn deck(name: &str, rates: usize) -> String {
    let head = format!("[[tariff]]\nname = \"{name}\"\ncurrency = \"USD\"\n");
    (0..rates).fold(head, |mut file, n| {
        let prefix = 201_200 + n;
        let price = 1_000 + n % 9_000;
        let _ = write!(
            file,
            "[[tariff.rates]]\nprefix = \"+1{prefix}\"\nper_minute = \"0.00{price}\"\n"
        );
        file
    })
}
