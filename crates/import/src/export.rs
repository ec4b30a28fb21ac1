//! A tariff as a rate deck in CSV, which an import reads back to the same rates.

use machine::WallTime;
use trunk::{Name, PriceList, Pricing, Rate, Tariff, UnitPrice};

/// The text of the file for a tariff without a base, in parts of bounded size.
pub fn tariff_to_csv(tariff: &Tariff) -> impl Iterator<Item = String> + Send + use<> {
    prices_to_csv(PriceList::of(Pricing::alone(tariff)))
}

/// The text of the file for the final prices of any tariff.
pub fn prices_to_csv(prices: PriceList) -> impl Iterator<Item = String> + Send + use<> {
    let tariff = prices.head();
    let [first, next] = tariff.increments;
    // A spreadsheet would make a date of `1/1`.
    let common = [tariff.currency.clone(), format!("{first}+{next}")];
    let name = text(tariff.name.as_str());
    let has_terms = prices.has_bands_or_minimums();
    let bands: Vec<&str> = tariff.bands.iter().map(Name::as_str).collect();
    let bands = bands.join(" ");
    let pages = prices.pages(PAGE).map(move |page| {
        let mut writer = csv::Writer::from_writer(Vec::new());
        for rate in &page {
            let terms = has_terms.then(|| {
                [
                    rate.minimum.map(price).unwrap_or_default(),
                    text(rate.band.as_deref().unwrap_or_default()),
                    text(&bands),
                ]
            });
            // Writing to memory does not fail.
            let _ = writer.write_record(
                cells(rate)
                    .iter()
                    .chain(&common)
                    .chain([&flag(rate.imported), &name])
                    .chain(terms.iter().flatten()),
            );
        }
        writer
            .into_inner()
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .unwrap_or_default()
    });
    let terms = if has_terms {
        ",minimum_charge,time_band,tariff_bands"
    } else {
        ""
    };
    std::iter::once(format!("{HEADER}{terms}\n")).chain(pages)
}

/// RFC 3339, without milliseconds that are zero.
pub(crate) fn time(at: WallTime) -> String {
    at.to_rfc3339().replace(".000Z", "Z")
}

fn cells(rate: &Rate) -> [String; 14] {
    let increment = |which: usize| {
        rate.increments
            .map(|increments| increments[which].to_string())
            .unwrap_or_default()
    };
    let is_international = |prefix: &str| prefix.starts_with('+') && !prefix.starts_with("+0");
    [
        rate.prefix.to_string(),
        text(&rate.destination),
        price(rate.per_minute),
        price(rate.setup),
        increment(0),
        increment(1),
        rate.effective_from.map(time).unwrap_or_default(),
        rate.effective_until.map(time).unwrap_or_default(),
        text(&rate.origins.join(", ")),
        flag(rate.blocked),
        rate.intrastate.map(price).unwrap_or_default(),
        rate.indeterminate.map(price).unwrap_or_default(),
        (if rate.incoming { "inbound" } else { "outbound" }).to_owned(),
        flag(
            !is_international(&rate.prefix)
                || !rate
                    .origins
                    .iter()
                    .all(|origin| is_international(origin) || trunk::is_origin_name(origin)),
        ),
    ]
}

fn flag(is_set: bool) -> String {
    if is_set {
        "true".to_owned()
    } else {
        String::new()
    }
}

/// Three decimals get a fourth, so that they are no group of thousands.
fn price(price: UnitPrice) -> String {
    let text = price.to_string();
    let is_ambiguous = text
        .split_once('.')
        .is_some_and(|(whole, decimals)| whole != "0" && decimals.len() == 3);
    if is_ambiguous { text + "0" } else { text }
}

/// Text that a spreadsheet does not run as a formula.
fn text(text: &str) -> String {
    let text = crate::cell::one_line(text);
    let is_number = text.strip_prefix('+').is_some_and(crate::cell::is_digits);
    if text.starts_with(['=', '+', '-', '@']) && !is_number {
        format!("'{text}")
    } else {
        text.into_owned()
    }
}

const HEADER: &str = "prefix,destination,per_minute,setup,first_increment,next_increment,effective_from,effective_until,origins,\
    blocked,intrastate,indeterminate,direction,exact_prefix,currency,tariff_increments,imported_block,exported_tariff";
const PAGE: usize = 256;
