//! The roles of a deck's columns, and their headings in English, German, Dutch, French and Spanish.

use super::{cgrates, code_columns, headless, increments, unknown_headings};
use crate::cell::{self, is_in, words};
use crate::error::ReadError;
use crate::table::{Table, Vocabulary};
use crate::{date, money};

/// A table needs one of these roles.
pub(super) const PREFIX_ROLES: &[&str] = &["prefix", "country_code", "area_code", "npanxx", "npa"];
/// The roles that several columns may have.
pub(super) const REPEATABLE_ROLES: &[&str] = &[
    "destination",
    "country",
    "status",
    "comment",
    "free_seconds",
];

pub(super) fn vocabulary() -> Vocabulary<'static> {
    Vocabulary {
        roles: HEADINGS.iter().map(|(role, ..)| *role).collect(),
        families: super::variants::FAMILIES,
        role_of,
        repeatable: REPEATABLE_ROLES,
        needed: &[PREFIX_ROLES, &["per_minute"]],
        refine,
        join: Some(cgrates::join),
    }
}

fn role_of(heading: &str) -> Option<(&'static str, u8)> {
    let all = words(heading);
    let has = |list: &str| all.iter().any(|word| is_in(list, word));
    let without = |words: &[String], more: &str| -> String {
        let is_noise = |word: &str| is_in(NOISE, word) || is_in(more, word);
        let is_rare_code = |word: &str| {
            money::any_currency_word(word)
                .is_some_and(|code| money::currency(heading) == Some(code))
        };
        let is_unit = |word: &str| {
            money::currency_word(word).is_some() || is_rare_code(word) || money::is_cents(word)
        };
        words
            .iter()
            .map(String::as_str)
            .filter(|word| !is_noise(word) && !is_unit(word))
            .collect()
    };
    let is_price = |role: &str| {
        is_in(
            "per_minute next_per_minute setup intrastate indeterminate",
            role,
        )
    };
    let exact = named(&all.concat()).or_else(|| named(&without(&all, "")));
    // What stands in brackets is a unit or a format, except behind a price: `Rate (peak)`.
    let before_bracket = words(heading.split(['(', '[']).next().unwrap_or_default());
    let exact = exact
        .or_else(|| named(&without(&before_bracket, SECONDS)).filter(|(role, _)| !is_price(role)));
    if exact.is_some() || all.len() > 5 || has(EARLIER_WORDS) {
        return exact;
    }
    let role = if has("intra intrastate") {
        "intrastate"
    } else if has("indeterminate indeterminated indeterminant indet undetermined ij") {
        "indeterminate"
    } else if has("inter interstate")
        || matches!(all.as_slice(), [word] if money::currency_word(word).is_some())
    {
        "per_minute"
    } else {
        return None;
    };
    Some((role, 1))
}

fn named(name: &str) -> Option<(&'static str, u8)> {
    let rank =
        |first: &str, second: &str| [first, second].iter().position(|list| is_in(list, name));
    HEADINGS
        .iter()
        .find_map(|(role, first, second)| Some((*role, rank(first, second)? as u8)))
}

/// Headings such as `Destination` and `Country code` have different meanings in different decks; the values decide.
fn refine(table: &mut Table) -> Result<(), ReadError> {
    if !table.has_header() {
        headless::infer_roles(table);
    }
    price_columns(table);
    let inferred = |table: &Table, role: &str| {
        table
            .all(role)
            .filter(|at| !table.is_given(*at))
            .collect::<Vec<_>>()
    };
    if !super::is_export(table) {
        // A band needs a schedule, and a minimum of 60 is more likely in seconds.
        for at in inferred(table, "time_band") {
            table.set(at, None);
        }
        for at in inferred(table, "minimum_charge") {
            if !table.values(at).any(money::has_decimals) {
                table.set(at, None);
            }
        }
    }
    let is_name = |text: &str| !text.contains(char::is_numeric);
    let has_names = |table: &Table, at: usize| table.most_values_are(at, is_name);
    for at in inferred(table, "country_code") {
        if has_names(table, at) {
            table.set(at, None);
        }
    }
    for at in inferred(table, "origins") {
        // A column of origins' names beside that of their prefixes.
        if has_names(table, at)
            && table
                .all("origins")
                .any(|other| table.most_values_are(other, cell::is_numeric))
        {
            table.set(at, None);
        }
    }
    for role in ["enabled", "removed"] {
        for at in inferred(table, role) {
            if table.most_values_are(at, date::is_date) {
                table.set(at, None);
            }
        }
    }
    let has_key = |table: &Table| {
        ["prefix", "area_code", "npanxx", "npa"]
            .iter()
            .any(|role| table.column(role).is_some())
    };
    for at in inferred(table, "destination") {
        if !has_key(table) && table.most_values_are(at, cell::is_numeric) {
            table.set(at, Some("prefix"));
        }
    }
    if table.has_header() {
        unknown_headings::infer_roles(table);
    }
    for at in inferred(table, "next_increment") {
        if table.column("increments").is_none()
            && table.most_values_are(at, increments::is_usual_pair)
        {
            table.set(at, Some("increments"));
        }
    }
    let has_increments = ["increments", "first_increment", "next_increment"]
        .iter()
        .any(|role| table.column(role).is_some());
    let pairs = table
        .unused()
        .into_iter()
        .find(|at| table.most_values_are(*at, increments::is_usual_pair));
    if !has_increments && let Some(at) = pairs {
        table.set(at, Some("increments"));
    }
    code_columns::refine(table)
}

/// Corrects the roles that depend on which column has the price.
fn price_columns(table: &mut Table) {
    let named = |table: &Table, names: &str| {
        let is_named =
            |at: &usize| !table.is_given(*at) && is_in(names, &words(table.heading(*at)).concat());
        (0..table.width()).find(is_named)
    };
    // A2Billing has the customer's price and the operator's cost side by side, each with its increments.
    if let (Some(_), Some(cost)) = (named(table, "rateinitial"), named(table, "buyrate")) {
        table.set(cost, None);
    }
    let price = words(table.heading(table.column("per_minute")));
    if price.concat() == "buyrate" {
        for (selling, buying, role) in [
            ("initblock", "buyrateinitblock", "first_increment"),
            ("billingblock", "buyrateincrement", "next_increment"),
        ] {
            if let Some(at) = named(table, buying) {
                if let Some(selling) = named(table, selling) {
                    table.set_known(selling, None);
                }
                table.set_known(at, Some(role));
            }
        }
    }
    // Beside `Current rate`, `Next rate` is a future price.
    let is_for_first_increment = price.iter().any(|word| is_in("initial first 1", word));
    if let Some(at) = table
        .column("next_per_minute")
        .filter(|at| !table.is_given(*at) && !is_for_first_increment)
    {
        table.set(at, None);
    }
    // Beside another price, `Min` is the minimum duration.
    if let Some(at) = named(table, "min")
        && table.column("per_minute").is_some_and(|price| price != at)
        && table.column("first_increment").is_none()
        && table.most_values_are(at, increments::is_usual)
        && !super::unused::bounds_digits(table, at)
    {
        table.set(at, Some("first_increment"));
    }
    if let Some(at) = table.column("unit").filter(|at| !table.is_given(*at))
        && table.most_values_are(at, increments::is_usual_pair)
    {
        table.set(at, None);
    }
}

/// Words that do not change the meaning of a heading.
const NOISE: &str = "in en per pro par por de du d del la le of the a net netto ht excl exkl ex vat btw mwst iva sin us utc gmt \
    dd mm mmm yy yyyy";
const SECONDS: &str = "s sec secs second seconds sek sekunden seconden secondes segundos seg";
const EARLIER_WORDS: &str = "old previous prev prior last current alt alter bisher oud oude vorig ancien anterior change \
    difference diff status internal pvt";

/// Each role, its headings, and its headings of lower priority. They are in lower case, without accents, spaces and noise.
const HEADINGS: [(&str, &str, &str); 37] = [
    (
        "prefix",
        "prefix prefixes code codes dialcode dialcodes dialingcode dialingcodes diallingcode diallingcodes dialprefix \
         dialingprefix diallingprefix destinationprefix destinationprefixes destinationcode destinationcodes destprefix destcode \
         dstcode dstprefix numberprefix e164 e164prefix e164code fullcode fullprefix dialstring digits dialeddigits dialdigits \
         breakoutcode breakoutcodes completecode numberingplan phonenumbersthatstartwith vorwahl vorwahlen prafix praefix \
         zielvorwahl rufnummerngasse gasse kengetal kengetallen prefixen prefixe indicatif indicatifs prefijo prefijos codigo \
         codigos",
        "number numbers pattern numberrange nummer rufnummer nummerreeks numero prefixfrom codefrom prefixstart startprefix \
         rangestart firstprefix",
    ),
    (
        "prefix_end",
        "prefixto codeto prefixend endprefix rangeend lastprefix",
        "",
    ),
    (
        "country_code",
        "countrycode countrycodes cc countryprefix countrydialcode countrycallingcode callingcode iddcode landervorwahl \
         laendervorwahl landesvorwahl landercode landeskennzahl landcode landnummer landencode indicatifpays codepays \
         codigopais prefijopais",
        "",
    ),
    (
        "area_code",
        "areacode areacodes citycode citycodes areaprefix cityareacode areacitycode ndc ortsvorwahl netzvorwahl ortsnetzkennzahl \
         netnummer netnummers indicatifregional indicatifzone codezone codigoarea codigociudad",
        "",
    ),
    (
        "npanxx",
        "npanxx 1npanxx npanxxx npanxxy npanxxcode lrn lrnprefix",
        "",
    ),
    ("npa", "npa", ""),
    ("nxx", "nxx", ""),
    (
        "destination",
        "destination destinations destinationname dest destname codename dstcodename ziel zielname zielnetz reiseziel bestemming \
         bestemmingen nomdestination destino destinos nombredestino",
        "description destinationdescription desc name ratename prefixname breakout zone region location route network networkname targetpatternname \
         bezeichnung beschreibung omschrijving naam libelle nom descripcion nombre",
    ),
    ("country", "country countryname land pays pais", ""),
    (
        "per_minute",
        "rate rates price prices cost ratemin rateminute pricemin priceminute costmin costminute minutecost minuterate \
         minuteprice ratecost newrate newprice newratemin rpm unitprice voicerate callrate tariff buyrate sellrate \
         interstate interstaterate interrate rateinter preis preismin preisminute minutenpreis neuerpreis preisneu entgelt tarif \
         tarifmin tarifminute tarief tariefmin tariefminuut minuuttarief nieuwtarief prijs prijsmin prijsminuut prix prixmin \
         prixminute nouveautarif nouveauprix cout coutminute precio preciomin preciominuto tarifa tarifamin tarifaminuto \
         nuevatarifa nuevoprecio coste costo costeminuto costominuto ratesmin \
         ratesminute minutecharge chargeminute rateinitial sellingrate initialrate initialprice firstrate firstprice price1",
        "currentrate currentprice min minute minuut minuto ppm",
    ),
    (
        "next_per_minute",
        "nextrate nextprice pricen subsequentrate",
        "",
    ),
    (
        "unit",
        "unit units per rateunit priceunit einheit eenheid unite unidad",
        "",
    ),
    (
        "intrastate",
        "intrastate intra intrarate intrastaterate rateintra",
        "",
    ),
    (
        "indeterminate",
        "indeterminate indeterminaterate indrate rateind ij ijrate nonjurisdictional nonjurisdictionalrate unknownrate",
        "",
    ),
    (
        "setup",
        "setup setupfee setupcost setupcharge setupprice setuprate callsetup callsetupfee connectfee connectcost connectcharge \
         connectionfee connectioncost connectioncharge conncharge pricecall costcall ratecall chargecall callfee percall flagfall \
         ratesurcharge verbindungsentgelt verbindungsgebuhr verbindungspreis einmalentgelt preisanruf preisverbindung \
         starttarief startkosten fraisconnexion coutconnexion miseenrelation miserelation fraismiserelation prixappel \
         establecimiento establecimientollamada costeestablecimiento cargoconexion preciollamada",
        "ppc",
    ),
    (
        "increments",
        "increments billingincrements billing billingterms rounding roundingrules roundrules pulse taktung takt abrechnungstakt \
         afronding tarificatie facturation paliers palier cadence tarificacion facturacion incrementos",
        "",
    ),
    (
        "first_increment",
        "interval1 firstinterval initialinterval firstincrement initialincrement initincrement initinc initial initduration \
         initialduration initialbilling initialbillingincrement initialperiod initblock firstblock firststep mintime minimumtime \
         mindur minduration minimumduration minimum minimumseconds minseconds rateminimum minvolume mcd mbseconds ersttakt \
         erstertakt mindestdauer minimumduur eersteinterval dureeminimale dureeminimum premierpalier duracionminima \
         incrementoinicial intervaloinicial",
        "minimal",
    ),
    (
        "next_increment",
        "intervaln interval2 interval nextinterval subsequentinterval subinterval subincrement billinginterval increment \
         nextincrement subsequentincrement additionalincrement billingincrement billingincrementseconds subsequent \
         subsequentbilling incdur inc succduration rateincrement billingblock step nextstep chargeperiod secgranularity \
         granularity ibseconds folgetakt vervolginterval paliersuivant incremento intervalo",
        "resolution resolutiontime",
    ),
    (
        "effective_from",
        "effectivedate effectivefrom effective effectivedateutc effectivedatetime effectiveon effectivesince effdate dateeffective \
         effectivestartdate rateeffectivedate neweffectivedate validfrom validsince startdate begindate activationdate datefrom \
         fromdate gultigab gueltigab wirksamab startdatum ingangsdatum geldigvanaf vanaf dateeffet dateapplication datedebut \
         valablepartir validepartir dateentreevigueur fechaefectiva fechavigencia vigencia vigentedesde validodesde fechainicio \
         fechaentradavigor",
        "date datum fecha",
    ),
    ("effective_time", "effectivetime", ""),
    (
        "effective_until",
        "effectiveuntil effectiveto effectivetill effectiveenddate enddate stopdate validto validuntil validtill expirydate expirationdate \
         expiry expiration expires dateto todate gultigbis gueltigbis enddatum einddatum geldigtot geldigtm datefin \
         dateexpiration valablejusquau fechafin validohasta vigentehasta fechavencimiento",
        "",
    ),
    (
        "origins",
        "origins origin originationprefixes originationprefix originationcode originationcodes origination originprefix \
         originprefixes origincode origincodes srccode srccodes srcprefix sourcecode sourceprefix anumber anumberprefix aprefix \
         cliprefix calleridprefix callerprefix calleridnumbers ursprung herkunft herkomst oorsprong origine origen",
        "srccodename origingroup originname originzone origintype",
    ),
    (
        "status",
        "status ratestatus codestatus change changes changetype ratechange changeindicator indicator action anderung aenderung \
         wijziging statut etat modification estado cambio",
        "",
    ),
    (
        "comment",
        "comment comments remark remarks note notes bemerkung hinweis opmerking commentaire remarque comentario observaciones",
        "",
    ),
    (
        "blocked",
        "blocked block isblocked barred forbidden rejectcalls gesperrt geblokkeerd bloque bloqueado",
        "",
    ),
    ("removed", "discontinued deleted", ""),
    (
        "enabled",
        "active isactive isenabled aktiv actief actif activo",
        "",
    ),
    (
        "direction",
        "direction incoming richtung richting sens sentido direccion",
        "",
    ),
    (
        "currency",
        "currency curr ccy currencycode currencyname wahrung waehrung valuta munt devise monnaie moneda divisa",
        "",
    ),
    (
        "free_seconds",
        "includedseconds minincluded gracetime graceperiod grace gracevolume freeseconds ratenochargetime",
        "",
    ),
    ("minimum_charge", "", ""),
    ("time_band", "", ""),
    ("tariff_bands", "", ""),
    ("exact_prefix", "", ""),
    ("tariff_increments", "", ""),
    ("imported_block", "", ""),
    ("exported_tariff", "", ""),
];
