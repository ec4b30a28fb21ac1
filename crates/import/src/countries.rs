//! Countries as number lists name them: by either code of ISO 3166, or by their English or own name.

use trunk::NationalPlan;

use crate::cell::{self, is_in};

/// The numbering plan of the country in a cell. `None` if the name is unknown.
pub(crate) fn plan(text: &str) -> Option<&'static NationalPlan> {
    if text.is_empty() {
        return None;
    }
    if let Some(plan) = NationalPlan::of(&text.to_ascii_uppercase()) {
        return Some(plan);
    }
    let name = cell::words(text).concat();
    let name = name.strip_prefix("the").unwrap_or(&name);
    NAMES
        .iter()
        .find(|(_, names)| is_in(names, name))
        .and_then(|(iso, _)| NationalPlan::of(iso))
}

/// The digits that the country's international numbers begin with.
pub(crate) fn calling_code(plan: &NationalPlan) -> String {
    plan.with_code("")
}

/// The names are in lower case, without accents and spaces.
const NAMES: &[(&str, &str)] = &[
    ("AE", "are uae unitedarabemirates"),
    ("AR", "arg argentina"),
    ("AT", "aut austria osterreich oesterreich"),
    ("AU", "aus australia"),
    ("BE", "bel belgium belgie belgique belgien"),
    ("BG", "bgr bulgaria"),
    ("BR", "bra brazil brasil"),
    ("CA", "can canada"),
    ("CH", "che switzerland schweiz suisse"),
    ("CL", "chl chile"),
    ("CN", "chn china"),
    ("CO", "col colombia"),
    ("CY", "cyp cyprus"),
    ("CZ", "cze czechia czechrepublic"),
    ("DE", "deu germany deutschland duitsland allemagne alemania"),
    ("DK", "dnk denmark danmark"),
    ("EE", "est estonia"),
    ("EG", "egy egypt"),
    ("ES", "esp spain espana spanien"),
    ("FI", "fin finland suomi"),
    ("FR", "fra france frankreich frankrijk francia"),
    (
        "GB",
        "gbr uk unitedkingdom greatbritain england scotland wales",
    ),
    ("GR", "grc greece"),
    ("HK", "hkg hongkong"),
    ("HR", "hrv croatia"),
    ("HU", "hun hungary"),
    ("ID", "idn indonesia"),
    ("IE", "irl ireland"),
    ("IL", "isr israel"),
    ("IN", "ind india"),
    ("IS", "isl iceland"),
    ("IT", "ita italy italia italien"),
    ("JP", "jpn japan"),
    ("KE", "ken kenya"),
    ("KR", "kor southkorea"),
    ("LT", "ltu lithuania"),
    ("LU", "lux luxembourg luxemburg"),
    ("LV", "lva latvia"),
    ("MT", "mlt malta"),
    ("MX", "mex mexico"),
    ("MY", "mys malaysia"),
    ("NG", "nga nigeria"),
    (
        "NL",
        "nld netherlands nederland holland niederlande paysbas",
    ),
    ("NO", "nor norway norge"),
    ("NZ", "nzl newzealand"),
    ("PE", "per peru"),
    ("PH", "phl philippines"),
    ("PK", "pak pakistan"),
    ("PL", "pol poland polska"),
    ("PR", "pri puertorico"),
    ("PT", "prt portugal"),
    ("RO", "rou romania"),
    ("RU", "rus russia"),
    ("SA", "sau saudiarabia"),
    ("SE", "swe sweden sverige"),
    ("SG", "sgp singapore"),
    ("SI", "svn slovenia"),
    ("SK", "svk slovakia"),
    ("TH", "tha thailand"),
    ("TR", "tur turkey turkiye"),
    ("UA", "ukr ukraine"),
    ("US", "us usa unitedstates unitedstatesofamerica"),
    ("VN", "vnm vietnam"),
    ("ZA", "zaf southafrica"),
];
