//! Countries as lists and decks name them: by either code of ISO 3166, or by their English or own name.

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

/// The country of a name in free text, where most codes are ordinary words. `name` is written as in [`NAMES`].
pub(crate) fn named(name: &str) -> Option<&'static NationalPlan> {
    if name.len() <= 3 && !is_in("us usa uk uae", name) {
        return None;
    }
    plan(name).or_else(|| {
        let mut others = OTHER_NAMES
            .split(' ')
            .filter_map(|entry| entry.split_once(':'));
        NationalPlan::of(others.find(|(_, known)| *known == name)?.0)
    })
}

/// The prefix of a country that has its calling code to itself, apart from small territories.
pub(crate) fn own_prefix(plan: &NationalPlan) -> Option<String> {
    let code = calling_code(plan);
    let is_own = !is_in("1 7", &code) && NationalPlan::of_code(&code)?.country == plan.country;
    is_own.then(|| format!("+{code}"))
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

/// The English names of the other countries, each behind its code.
const OTHER_NAMES: &str = "\
    AD:andorra AF:afghanistan AG:antiguaandbarbuda AI:anguilla AL:albania AM:armenia AO:angola AS:americansamoa \
    AW:aruba AX:alandislands AZ:azerbaijan BA:bosniaandherzegovina BB:barbados BD:bangladesh BF:burkinafaso \
    BH:bahrain BI:burundi BJ:benin BL:stbarthelemy BM:bermuda BN:brunei BO:bolivia BQ:caribbeannl BS:bahamas \
    BT:bhutan BW:botswana BY:belarus BZ:belize CD:drcongo CF:centralafricanrep CI:cotedivoire CI:ivorycoast \
    CK:cookislands CM:cameroon CR:costarica CU:cuba CV:capeverde CW:curacao CX:christmasisland DJ:djibouti \
    DM:dominica DO:dominicanrepublic DZ:algeria EC:ecuador EH:westernsahara ER:eritrea ET:ethiopia FJ:fiji \
    FK:falklandislands FM:micronesia FO:faroeislands GA:gabon GD:grenada GE:georgia GF:frenchguiana GG:guernsey \
    GH:ghana GI:gibraltar GL:greenland GM:gambia GN:guinea GP:guadeloupe GQ:equatorialguinea GT:guatemala GU:guam \
    GW:guineabissau GY:guyana HN:honduras HT:haiti IM:isleofman IO:britishindianoceanterritory IQ:iraq IR:iran \
    JE:jersey JM:jamaica JO:jordan KG:kyrgyzstan KH:cambodia KI:kiribati KM:comoros KN:stkittsandnevis KP:northkorea \
    KW:kuwait KY:caymanislands KZ:kazakhstan LA:laos LB:lebanon LC:stlucia LI:liechtenstein LK:srilanka LR:liberia \
    LS:lesotho LY:libya MA:morocco MC:monaco MD:moldova ME:montenegro MG:madagascar MH:marshallislands \
    MK:northmacedonia ML:mali MM:myanmar MN:mongolia MO:macau MP:northernmarianaislands MQ:martinique MR:mauritania \
    MS:montserrat MU:mauritius MV:maldives MW:malawi MZ:mozambique NA:namibia NC:newcaledonia NE:niger \
    NF:norfolkisland NI:nicaragua NP:nepal NR:nauru NU:niue OM:oman PA:panama PF:frenchpolynesia PG:papuanewguinea \
    PM:stpierreandmiquelon PS:palestine PW:palau PY:paraguay QA:qatar RE:reunion RS:serbia RW:rwanda \
    SB:solomonislands SC:seychelles SD:sudan SH:sthelena SJ:svalbardandjanmayen SL:sierraleone SM:sanmarino \
    SN:senegal SO:somalia SR:suriname SR:surinam SS:southsudan ST:saotomeandprincipe SV:elsalvador SX:sintmaarten \
    SY:syria SZ:eswatini SZ:swaziland TC:turksandcaicos TD:chad TG:togo TJ:tajikistan TK:tokelau TL:easttimor \
    TM:turkmenistan TN:tunisia TO:tonga TT:trinidadandtobago TV:tuvalu TW:taiwan TZ:tanzania UG:uganda UY:uruguay \
    UZ:uzbekistan VA:vaticancity VC:stvincent VE:venezuela VG:britishvirginislands VI:usvirginislands VU:vanuatu \
    WF:wallisandfutuna WS:samoa WS:westernsamoa YE:yemen YT:mayotte ZM:zambia ZW:zimbabwe";
