//! Error messages for invalid files. Expected locations and hints are written out literally.

use config::{Notation, Passwords, Source, check, read_resources};

fn sources(text: &str) -> Vec<Source> {
    vec![Source {
        path: "r.toml".into(),
        text: text.into(),
    }]
}

#[track_caller]
fn assert_problems(text: &str, expected: &[&str]) {
    // Without a gateway, each trunk would get the warning about emergency calls.
    let carrier = "[[gateway]]\nname = 'for-emergency-calls'\ntargets = ['sip:203.0.113.250']";
    let mut sources = sources(text);
    sources.push(Source {
        path: "carrier.toml".into(),
        text: carrier.into(),
    });
    let found: Vec<String> = check(&sources)
        .problems
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(found, expected, "\n{text}");
}

#[test]
fn a_valid_file_has_no_problems() {
    assert_problems("[[tenant]]\nname = \"x\"\n", &[]);
    assert_problems("", &[]);
}

#[test]
fn a_gateway_that_forwards_calls_needs_a_paying_trunk() {
    let gateway = "[[gateway]]\nname = \"g\"\ntargets = [\"sip:192.0.2.1\"]\nnetworks = [\"192.0.2.1/32\"]\n\
                   [gateway.redirect]\nfollow = true\nuntrusted = \"reauthorize\"\n";
    assert_problems(
        gateway,
        &[
            "r.toml:7:13: warning: no trunk would pay for the calls that this gateway forwards, so it forwards none \
           (add reauthorize_as = \"a trunk\")",
        ],
    );
    assert_problems(
        &format!("{gateway}reauthorize_as = \"t\"\n[[trunk]]\nname = \"t\"\n"),
        &[],
    );
}

#[test]
fn a_certificate_url_that_verifiers_refuse_is_warned_of() {
    let stir = |url: &str| format!("[stir]\nkey = \"k.pem\"\ncertificate_url = \"{url}\"\n");
    let warning = "r.toml:3:19: warning: verifiers will not fetch this certificate: its URL is not https \
                   (such as https://certs.example.net/sti.pem)";
    assert_problems(&stir("http://a.example/c.pem"), &[warning]);
    assert_problems(&stir("https://a.example:8443/c.pem"), &[]);
}

#[test]
fn dtmf_by_info_needs_the_info_method() {
    let trunk = "[[trunk]]\nname = \"t\"\n[trunk.media]\ndtmf = \"info\"\n";
    let warning = "r.toml:4:8: warning: media.dtmf is `info`, but access.methods does not list INFO (add \"INFO\" to it)";
    assert_problems(trunk, &[warning]);
    assert_problems(
        &format!("{trunk}[trunk.access]\nmethods = [\"INVITE\", \"INFO\"]\n"),
        &[],
    );
}

#[test]
fn an_unknown_key_is_named_with_its_nearest() {
    assert_problems(
        "[[trunk]]\nname = \"x\"\n[trunk.limits]\nconcurent = 30\n",
        &["r.toml:4:1: unknown key `concurent` in [trunk.limits] (did you mean `concurrent`?)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\ntenat = \"y\"\n",
        &["r.toml:3:1: unknown key `tenat` in [trunk] (did you mean `tenant`?)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\n[trunk.acess]\nports = [5060]\n",
        &["r.toml:3:8: unknown key `acess` in [trunk] (did you mean `access`?)"],
    );
    assert_problems(
        "[[tenant]]\nname = \"x\"\n[[trnuk]]\nname = \"y\"\n",
        &["r.toml:3:3: unknown key `trnuk` (did you mean `trunk`?)"],
    );
    assert_problems(
        "[[tariff]]\nname = \"t\"\ncurrency = \"EUR\"\nrates = [ { prefix = \"+31\", per_min = \"0.01\" } ]\n",
        &["r.toml:4:29: unknown key `per_min` in [tariff.rates] (did you mean `per_minute`?)"],
    );
    // Nothing is near: the nearest is named all the same.
    assert_problems(
        "[[tenant]]\nname = \"x\"\nzzzzzz = 1\n",
        &[
            "r.toml:3:1: unknown key `zzzzzz` in [tenant] (docs/reference/settings.md lists the keys)",
        ],
    );
}

#[test]
fn a_type_error_names_the_expected_type() {
    assert_problems(
        "[[trunk]]\nname = \"x\"\nlimits = { concurrent = \"30\" }\n",
        &["r.toml:3:25: expected a number, found text (without quotes)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\naccess = { networks = \"10.0.0.0/8\" }\n",
        &["r.toml:3:23: expected a list, found text (in square brackets)"],
    );
    assert_problems(
        "[[tenant]]\nname = 5\n",
        &["r.toml:2:8: expected a name, found a number (in quotes)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\nmedia = { t38 = \"true\" }\n",
        &["r.toml:3:17: expected true or false, found text (without quotes)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\nlimits = 5\n",
        &["r.toml:3:10: expected a table, found a number ([trunk.limits])"],
    );
    assert_problems(
        "trunk = 5\n",
        &["r.toml:1:9: expected tables, found a number ([[trunk]])"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\nlimits = { concurrent = 2.5 }\n",
        &["r.toml:3:25: expected a number, found a decimal number"],
    );
}

#[test]
fn dial_prefixes_are_digits_and_what_they_stand_for() {
    let trunk = |prefixes: &str| {
        format!("[[trunk]]\nname = \"x\"\n[trunk.identity]\ndial_prefixes = {prefixes}\n")
    };
    assert_problems(&trunk("{ \"00\" = \"+\", \"0\" = \"+31\" }"), &[]);
    assert_problems(&trunk("{}"), &[]);
    assert_problems(
        &trunk("{ \"+00\" = \"+\", \"0\" = \"31\" }"),
        &[
            "r.toml:4:19: `+00` is not a valid dial prefix (digits, such as 00 for international calls and 0 for \
             national ones)",
            "r.toml:4:38: `31` is not the start of an international number (+ alone, or + and a country's code, such \
             as +31)",
        ],
    );
    assert_problems(
        &trunk("\"0\""),
        &[
            "r.toml:4:17: expected a table, found text (such as { \"00\" = \"+\", \"0\" = \"+31\" })",
        ],
    );
}

#[test]
fn one_bracket_too_few_is_recognised() {
    assert_problems(
        "[trunk]\nname = \"x\"\n",
        &[
            "r.toml:1:2: [trunk] needs double brackets, because there may be several (write [[trunk]])",
        ],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\n[trunk.account]\nusername = \"u\"\n",
        &[
            "r.toml:3:1: expected a list of tables, found a table ([[trunk.account]], in two brackets)",
        ],
    );
}

#[test]
fn an_invalid_value_gets_an_example() {
    let trunk = |line: &str| format!("[[trunk]]\nname = \"x\"\n{line}\n");
    assert_problems(
        &trunk("access = { networks = [\"10.0.0.0/8\", \"10.0.0.300\"] }"),
        &[
            "r.toml:3:38: `10.0.0.300` is not a valid network (such as 192.0.2.0/24, 192.0.2.10 or 2001:db8::/32)",
        ],
    );
    assert_problems(
        &trunk("access = { networks = [\"10.0.0.1/8\"] }"),
        &[
            "r.toml:3:24: `10.0.0.1/8` has bits set beyond its prefix length (the network is 10.0.0.0/8)",
        ],
    );
    assert_problems(
        &trunk("timers = { ring = \"60\" }"),
        &["r.toml:3:19: `60` is not a valid time span (such as 500ms, 10s, 2m or 4h)"],
    );
    assert_problems(
        &trunk("timers = { refresh = \"re-invite\" }"),
        &["r.toml:3:22: `re-invite` is not `update` or `reinvite` (did you mean `reinvite`?)"],
    );
    assert_problems(
        &trunk("access = { transports = [\"upd\"] }"),
        &["r.toml:3:26: `upd` is not `udp`, `tcp` or `tls` (did you mean `udp`?)"],
    );
    assert_problems(
        &trunk("delivery = { targets = [\"sip:pbx:99999\"] }"),
        &[
            "r.toml:3:25: `sip:pbx:99999` is not a valid target (a port is a number from 1 to 65535)",
        ],
    );
    assert_problems(
        &trunk("delivery = { targets = [\"sip:pbx;transport=sctp\"] }"),
        &[
            "r.toml:3:25: `sip:pbx;transport=sctp` is not a valid target \
           (a transport is udp, tcp or tls, and never udp with `sips:`)",
        ],
    );
    assert_problems(
        &trunk("delivery = { targets = [\"acount:1\"] }"),
        &[
            "r.toml:3:25: `acount:1` is not a valid target (a target is `account:N`, `sip:…`, `srv:DOMAIN`, `flow:NAME`, \
           `number:…`, `trunk:NAME:USER`, `group:NAME`, `member:NAME`, `stream:URL` or `lookup:URL`)",
        ],
    );
    assert_problems(
        &trunk("limits = { hairpin = 3 }"),
        &["r.toml:3:22: hairpin = 3 is not from 1 to 2"],
    );
    assert_problems(
        &trunk("limits = { concurrent = -1 }"),
        &["r.toml:3:25: -1 is not from 0 to 4294967295"],
    );
    assert_problems(
        &trunk("access = { ports = [70000] }"),
        &["r.toml:3:21: 70000 is not from 0 to 65535"],
    );
}

#[test]
fn a_value_out_of_range_gets_the_allowed_values() {
    let trunk = |line: &str| format!("[[trunk]]\nname = \"x\"\n{line}\n");
    assert_problems(
        &trunk("media = { ports = \"20000-10000\" }"),
        &["r.toml:3:19: `20000-10000` is not a port range (such as 10000-20000, the lower first)"],
    );
    assert_problems(
        &trunk("media = { codecs = [\"PCMX\"] }"),
        &["r.toml:3:21: `PCMX` is not a known codec (did you mean `PCMA`?)"],
    );
    assert_problems(
        &trunk("access = { tech_prefix = \"1234567\" }"),
        &["r.toml:3:26: `1234567` is not a valid tech prefix (exactly eight digits)"],
    );
    assert_problems(
        &trunk("destinations = { allow_countries = [\"XX\"] }"),
        &["r.toml:3:37: `XX` is not a country code (ISO 3166, two capitals, such as NL)"],
    );
    assert_problems(
        &trunk("delivery = { failover_on = [\"5x\"] }"),
        &["r.toml:3:29: not a status or a class of them (such as \"408\" or \"5xx\")"],
    );
    assert_problems(
        &trunk("answers = { concurrent = 200 }"),
        &["r.toml:3:26: not a status that refuses a call (400 to 699)"],
    );
    assert_problems(
        &trunk("headers = { add = { \"X-Call\" = \"{call.di}\" } }"),
        &["r.toml:3:21: unknown placeholder `{call.di}` (did you mean `call.id`?)"],
    );
    assert_problems(
        &trunk("access = { account_header = \"Via\" }"),
        &["r.toml:3:29: `Via` belongs to each leg and never passes (no rule is needed)"],
    );
    assert_problems(
        &trunk("profile = \"kwebl\""),
        &[
            "r.toml:3:11: `kwebl` is not `exotel`, `flip`, `flowroute`, `generic`, `kwebbl`, `portasip` or `teams` \
         (did you mean `kwebbl`?)",
        ],
    );
    assert_problems(
        &trunk("access = { methods = [\"INVTE\"] }"),
        &["r.toml:3:23: `INVTE` is not a known SIP method (did you mean `INVITE`?)"],
    );
    assert_problems(
        &trunk("timers = { min_se = 1900, session_expires = 1800 }"),
        &["r.toml:3:21: min_se is above session_expires"],
    );
}

#[test]
fn bad_names_and_numbers_are_refused() {
    assert_problems(
        "[[tenant]]\nname = \"a b\"\n",
        &[
            "r.toml:2:8: `a b` is not a valid name (a name is a letter or digit, then letters, digits, `.`, `_` or `-`)",
        ],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\ndelivery = { targets = [\"sip:pbx\"] }\n[[number]]\ne164 = \"0201234567\"\ntrunk = \"x\"\n",
        &[
            "r.toml:5:8: `0201234567` is not an E.164 number (+ and 3 to 15 digits, such as +31201234567)",
        ],
    );
    assert_problems(
        "[[gateway]]\nname = \"g\"\n",
        &["r.toml:1:1: [gateway] needs `targets`"],
    );
    assert_problems(
        "[[gateway]]\nname = \"g\"\ntargets = []\n",
        &["r.toml:3:11: the gateway needs at least one target"],
    );
}

#[test]
fn all_mistakes_are_reported_in_order() {
    assert_problems(
        "[[trunk]]\nname = \"x\"\ntenant = \"y\"\n[trunk.access]\nipv6 = 1\nport = [5060]\n[[tenant]]\nnmae = \"z\"\n",
        &[
            "r.toml:3:10: there is no tenant `y` (add a [[tenant]] of this name)",
            "r.toml:5:8: expected true or false, found a number",
            "r.toml:6:1: unknown key `port` in [trunk.access] (did you mean `ports`?)",
            "r.toml:7:1: [tenant] needs `name`",
            "r.toml:8:1: unknown key `nmae` in [tenant] (did you mean `name`?)",
        ],
    );
}

#[test]
fn toml_syntax_errors_have_a_location() {
    assert_problems(
        "[[tenant]]\nname = \"x\"\nname = \"y\"\n",
        &["r.toml:3:1: duplicate key"],
    );
    let found = check(&sources("[[tenant]\nname = \"x\"\n"));
    assert!(found.has_errors());
    assert_eq!(
        (found.problems[0].line, found.problems[0].path.as_str()),
        (1, "r.toml")
    );
}

#[test]
fn columns_count_characters_not_bytes() {
    // `nmae` is the 32nd character of its line, and the 33rd byte.
    assert_problems(
        "tenant = [{ account_sid = \"é\", nmae = \"x\" }]\n",
        &[
            "r.toml:1:11: [tenant] needs `name`",
            "r.toml:1:32: unknown key `nmae` in [tenant] (did you mean `name`?)",
        ],
    );
}

#[test]
fn a_name_used_twice_points_at_the_first() {
    let files = [
        Source {
            path: "a.toml".into(),
            text: "[[tenant]]\nname = \"x\"\n".into(),
        },
        Source {
            path: "b.toml".into(),
            text: "\n[[tenant]]\nname = \"x\"\n".into(),
        },
    ];
    let found: Vec<String> = check(&files)
        .problems
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        found,
        ["b.toml:3:8: tenant `x` appears twice (first at a.toml:2:8)"]
    );
    assert_problems(
        "[emergency]\nnumbers = [\"112\"]\n[[trunk]]\nname = \"a\"\naccount = [{ username = \"u\", password_stored = true }]\n\
         [[trunk]]\nname = \"b\"\naccount = [{ username = \"u\", password_stored = true }]\n",
        &["r.toml:8:12: two accounts have the username `u` (first at r.toml:5:12)"],
    );
}

#[test]
fn a_reference_must_be_met_by_the_set_when_checking() {
    assert_problems(
        "[[tenant]]\nname = \"easycall\"\n[[trunk]]\nname = \"x\"\ntenant = \"easycal\"\n",
        &["r.toml:5:10: there is no tenant `easycal` (did you mean `easycall`?)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\n[trunk.delivery]\ntargets = [\"sip:pbx\", \"flow:gone\"]\n",
        &["r.toml:4:23: there is no flow `gone` (add a [[flow]] of this name)"],
    );
    assert_problems(
        "[emergency]\nnumbers = [\"112\"]\ngateways = [\"carrier\"]\n",
        &["r.toml:3:13: there is no gateway `carrier` (add a [[gateway]] of this name)"],
    );
}

/// The twin of the test above: when applying, the cluster may have it.
#[test]
fn a_reference_may_be_met_by_the_cluster_when_applying() {
    let text = "[[trunk]]\nname = \"x\"\ntenant = \"easycall\"\n";
    let set = read_resources(&sources(text), Notation::Toml, &Passwords::Refuse).unwrap();
    assert!(set.unresolved(|_, name| name == "easycall").is_empty());
    let missing: Vec<String> = set
        .unresolved(|_, _| false)
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        missing,
        ["r.toml:3:10: there is no tenant `easycall` (add a [[tenant]] of this name)"]
    );
}

#[test]
fn a_step_that_no_flow_has_is_named_at_its_place() {
    let flow = |steps: &str| format!("[[flow]]\nname = \"x\"\nsteps = [ {steps} ]\n");
    assert_problems(
        &flow("{ answer = {} }, { play = \"a.wav\" }, { hangup = 486 }"),
        &[],
    );
    let known = "(one of answer, play, gather, connect, queue, fallout, hangup)";
    assert_problems(
        &flow("{ pley = \"a.wav\" }"),
        &[&format!("r.toml:3:20: there is no step `pley` {known}")],
    );
    assert_problems(&flow("{ connect = \"number:+31205550101\" }"), &[]);
    let hint = "(write its digits, or `trunk:NAME:USER` for a user of a trunk)";
    assert_problems(
        &flow("{ connect = \"number:020555O101\" }"),
        &[&format!(
            "r.toml:3:23: warning: `020555O101` is not a telephone number {hint}"
        )],
    );
    assert_problems(
        &flow("{ gather = { \"1\" = \"flow:gone\" } }"),
        &["r.toml:3:30: there is no flow `gone` (add a [[flow]] of this name)"],
    );
}

#[test]
fn a_mistake_in_a_step_is_an_error_unless_the_stored_flow_has_it() {
    let read = |steps: &str| {
        let text = format!("[[flow]]\nname = 'x'\nsteps = [{steps}]\n");
        read_resources(&sources(&text), Notation::Toml, &Passwords::Refuse).unwrap()
    };
    let mut stored = trunk::Resources::default();
    stored.apply(read("{ pley = 'a.wav' }").resources).unwrap();
    let new = read("{ pley = 'a.wav' }, { connect = ['flow:y', 'numbr:112', 'flow:z'] }");
    let found = new.flow_mistakes(&stored, |_, _, name| name.as_str() == "y");
    let found: Vec<_> = found
        .iter()
        .map(|problem| (problem.column, problem.severity, &*problem.message))
        .collect();
    let expected = [
        (19, config::Severity::Warning, "there is no step `pley`"),
        (
            53,
            config::Severity::Error,
            "`numbr:112` is not a valid target",
        ),
        (66, config::Severity::Error, "there is no flow `z`"),
    ];
    assert_eq!(found, expected);
}

#[test]
fn a_tenants_flow_is_for_its_own_numbers() {
    assert_problems(
        "[[tenant]]\nname = 'a'\n[[flow]]\nname = 'x'\ntenant = 'a'\nsteps = [{ hangup = {} }]\n\
         [[trunk]]\nname = 't'\ndelivery.targets = ['flow:x']\n",
        &[
            "r.toml:9:21: flow `x` belongs to tenant `a` (it takes only the calls of that tenant's trunks)",
        ],
    );
}

#[test]
fn passwords_have_one_form_each() {
    let account = |line: &str| {
        format!("[[trunk]]\nname = \"x\"\n[[trunk.account]]\nusername = \"u\"\n{line}\n")
    };
    assert_problems(
        &account(""),
        &["r.toml:3:1: the account has no password (one of password, password_env, password_file)"],
    );
    assert_problems(
        &account("password = \"a\"\npassword_env = \"B\""),
        &["r.toml:6:1: the password is given twice (one of password, password_env, password_file)"],
    );
    assert_problems(
        &account("password_stored = false"),
        &["r.toml:5:19: password_stored can only be true (it keeps the stored one)"],
    );
    assert_problems(&account("password_env = \"UNSET_HERE\""), &[]);
    let text = account("password_env = \"UNSET_HERE\"");
    let refused = read_resources(&sources(&text), Notation::Toml, &Passwords::Refuse).unwrap_err();
    assert_eq!(
        refused[0].to_string(),
        "r.toml:5:16: password_env is read by `banyan apply`, not by the cluster (send the password itself)"
    );
    let env = |_: &str| None;
    let file = |_: &str| Err("no such file".to_owned());
    let unset = read_resources(
        &sources(&text),
        Notation::Toml,
        &Passwords::Read {
            env: &env,
            file: &file,
        },
    );
    assert_eq!(
        unset.unwrap_err()[0].to_string(),
        "r.toml:5:16: the variable UNSET_HERE is not set"
    );
}

/// FL4: less than twice the expected peak is warned of; the twin has enough.
#[test]
fn fl4_a_limit_below_twice_the_peak_is_warned_of() {
    let trunk = |limits: &str| format!("[[trunk]]\nname = \"x\"\n[trunk.limits]\n{limits}\n");
    assert_problems(
        &trunk("concurrent = 29\nexpected_peak = 15"),
        &[
            "r.toml:4:14: warning: concurrent = 29 is less than twice the expected peak of 15 (30 or more)",
        ],
    );
    assert_problems(&trunk("concurrent = 30\nexpected_peak = 15"), &[]);
}

#[test]
fn a_credit_without_a_price_is_warned_of() {
    let text = |tariff: &str| {
        format!(
            "[[tenant]]\nname = \"t\"\ncredit = \"0\"\n[[tariff]]\nname = \"n\"\ncurrency = \"EUR\"\n\
             [[trunk]]\nname = \"x\"\ntenant = \"t\"\n{tariff}\n"
        )
    };
    let free = "r.toml:9:10: warning: the credit of tenant `t` does not limit this trunk: its calls cost nothing \
        (name a tariff)";
    assert_problems(&text(""), &[free]);
    assert_problems(&text("tariff = \"n\""), &[]);
}

#[test]
fn numbers_without_a_target_are_warned_of() {
    let text = |delivery: &str| {
        format!(
            "[[trunk]]\nname = \"x\"\n{delivery}\n[[number]]\ne164 = \"+31201234567\"\ntrunk = \"x\"\n"
        )
    };
    assert_problems(
        &text(""),
        &[
            "r.toml:2:8: warning: calls to its numbers have no target (add [[trunk.account]] or delivery.targets)",
        ],
    );
    assert_problems(&text("delivery = { targets = [\"sip:pbx\"] }"), &[]);
    assert_problems(
        &text("delivery = { targets = [\"sip:pbx\"], failover = [\"number:+31201234567\"] }"),
        &[
            "r.toml:3:49: warning: this number has the same targets as the failed call, so it is skipped (name another \
           trunk's number, or give this one a delivery of its own)",
        ],
    );
}

#[test]
fn trunks_with_the_same_network_get_a_warning() {
    let two = |second: &str| {
        format!(
            "[[trunk]]\nname = \"a\"\naccess = {{ networks = [\"10.0.0.0/8\"] }}\n\
             [[trunk]]\nname = \"b\"\naccess = {{ networks = [\"10.0.0.0/8\"]{second} }}\n"
        )
    };
    assert_problems(
        &two(""),
        &[
            "r.toml:6:24: warning: 10.0.0.0/8 is also trunk `a`: the source address alone can't distinguish them \
           (the other is at r.toml:3:24)",
        ],
    );
    assert_problems(
        &two(", auth = [\"prefix\"], tech_prefix = \"12345678\""),
        &[],
    );
}

/// A party that forbids re-INVITEs asks for a floating home; the twins have one, or allow it, or have one node.
#[test]
fn re_invites_forbidden_where_only_they_can_move_a_call_are_warned_of() {
    let cluster =
        "[cluster]\nsecret_file = \"k\"\npeers = [\"1@a:7000\", \"2@b:7000\", \"3@c:7000\"]\n";
    let home = "[[home]]\nname = \"h\"\naddress = \"192.0.2.10/32\"\n";
    let set = |cluster: &str, home: &str, reinvite: &str| {
        let node = format!("[node]\nid = 1\n{cluster}{home}");
        let trunk = format!("[[trunk]]\nname = \"x\"\n[trunk.media]\nreinvite = \"{reinvite}\"\n");
        let files = [
            Source {
                path: "n.toml".into(),
                text: node,
            },
            Source {
                path: "r.toml".into(),
                text: trunk,
            },
        ];
        check(&files)
            .problems
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        set(cluster, "", "never"),
        [
            "r.toml:4:12: warning: its calls can't leave node 1 without a re-INVITE, which `never` forbids \
          (add a floating [[home]] to the node files, or set `failover`)"
        ]
    );
    assert_eq!(set(cluster, "", "failover"), Vec::<String>::new());
    assert_eq!(set(cluster, home, "never"), Vec::<String>::new());
    assert_eq!(set("", "", "never"), Vec::<String>::new());
}

/// FL17: a region whose addresses no node holds gets a warning; the twins hold both, directly or in a home.
#[test]
fn a_region_that_no_node_serves_is_warned_of() {
    let set = |node: &str, media: &str| {
        let node = format!("[node]\nid = 1\n{node}");
        let region = format!(
            "[[region]]\nname = \"eu\"\nsignalling = [\"192.0.2.10\"]\nmedia = [\"{media}\"]\n\
             [[trunk]]\nname = \"x\"\nregion = \"eu\"\n"
        );
        let files = [
            Source {
                path: "n.toml".into(),
                text: node,
            },
            Source {
                path: "r.toml".into(),
                text: region,
            },
        ];
        check(&files)
            .problems
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    let warning = |list: &str| {
        format!(
            "r.toml:7:10: warning: no node file has a {list} address of region `eu`: this trunk's calls leave from other \
             addresses where a node has no `region` (correct the region, \
             or give one of its addresses to a node or a [[home]])"
        )
    };
    assert_eq!(set("", "192.0.2.11"), [warning("signalling")]);
    let own = "[sip]\nlisten = [\"udp://192.0.2.10:5060\"]\n";
    assert_eq!(set(own, "192.0.2.11"), [warning("media")]);
    assert_eq!(
        set(
            &format!("{own}[media]\naddress = \"192.0.2.11\"\n"),
            "192.0.2.11"
        ),
        Vec::<String>::new()
    );
    let behind = "[media]\naddress = \"127.0.0.1\"\nadvertise = \"192.0.2.11\"\n";
    assert_eq!(
        set(&format!("{own}{behind}"), "192.0.2.11"),
        Vec::<String>::new()
    );
    let home = "[cluster]\nsecret_file = \"k\"\npeers = [\"1@a:7000\", \"2@b:7000\", \"3@c:7000\"]\n\
                [[home]]\nname = \"h\"\naddress = \"192.0.2.10/32\"\n";
    assert_eq!(set(home, "192.0.2.10"), Vec::<String>::new());
    // Its sound would come from the home's address.
    assert_eq!(set(home, "192.0.2.11"), [warning("media")]);
}

/// Conflicts between two routes, a route and a gateway, or two tariffs.
#[test]
fn ambiguous_routes_are_refused() {
    let base = "[[tenant]]\nname = \"t\"\n[[gateway]]\nname = \"g\"\ntargets = [\"sip:192.0.2.1\"]\ntenant = \"t\"\n";
    let route = |more: &str| format!("{base}[[route]]\nname = \"r\"\ngateways = [\"g\"]\n{more}");
    assert_problems(
        &route(""),
        &[
            "r.toml:9:13: gateway `g` is tenant `t`'s own, and other tenants can't use it (leave it out, or add tenant = \"t\" to the route)",
        ],
    );
    assert_problems(&route("tenant = \"t\"\n"), &[]);
    let second = |prefixes: &str| {
        let first = route("tenant = \"t\"\nprefixes = [\"+31\", \"+32\"]\n");
        format!("{first}[[route]]\nname = \"s\"\ngateways = [\"g\"]\ntenant = \"t\"\n{prefixes}")
    };
    assert_problems(
        &second("prefixes = [\"+33\", \"+32\"]\n"),
        &["r.toml:16:20: route `r` also matches +32 (it is at r.toml:8:8)"],
    );
    assert_problems(&second(""), &[]);
    assert_problems(
        &route("tenant = \"t\"\norder = \"price\"\n"),
        &[
            "r.toml:11:9: warning: none of its gateways has a tariff, so they can't be ordered by price (add tariff \
           to the gateways)",
        ],
    );
    assert_problems(
        "[[gateway]]\nname = \"g\"\ntargets = [\"sip:192.0.2.1\"]\n[[route]]\nname = \"r\"\ngateways = []\n",
        &[
            "r.toml:6:12: the route needs at least one gateway (to forbid these numbers, see destinations.deny_prefixes of trunks)",
        ],
    );
    assert_problems(
        "[[gateway]]\nname = \"g\"\ntargets = [\"sip:192.0.2.1\"]\n[[route]]\nname = \"r\"\nprefixes = [\"31x\"]\ngateways = [\"h\"]\n",
        &[
            "r.toml:6:13: `31x` is not a number prefix (such as +31)",
            "r.toml:7:13: there is no gateway `h` (did you mean `g`?)",
        ],
    );
}

#[test]
fn carriers_charge_in_one_currency() {
    let text = |currency: &str| {
        let gateway = |name: &str, at: u8| {
            format!(
                "[[gateway]]\nname = \"{name}\"\ntargets = [\"sip:192.0.2.{at}\"]\ntariff = \"{name}\"\n"
            )
        };
        let tariff = |name: &str, currency: &str| {
            format!("[[tariff]]\nname = \"{name}\"\ncurrency = \"{currency}\"\n")
        };
        gateway("a", 1) + &gateway("b", 2) + &tariff("a", "EUR") + &tariff("b", currency)
    };
    assert_problems(
        &text("USD"),
        &[
            "r.toml:8:10: this tariff is in USD, that of gateway `a` in EUR (prices of carriers are compared, so all need one \
           currency)",
        ],
    );
    assert_problems(&text("EUR"), &[]);
}

#[test]
fn invalid_prefixes_are_refused() {
    let text = |pairs: &str| {
        format!("[[trunk]]\nname = \"t\"\n[trunk.identity]\nsent_prefixes = {{ {pairs} }}\n")
    };
    assert_problems(&text("\"+31\" = \"0\", \"\" = \"12345678*\""), &[]);
    assert_problems(
        &text("\"abc\" = \"0\""),
        &[
            "r.toml:4:19: no number begins with `abc` (such as +31; + for every other international number)",
        ],
    );
    assert_problems(
        &text("\"+31\" = \"0 20\""),
        &[
            "r.toml:4:27: `0 20` can't begin a number (digits, * and #, with a plus before them or not; \"\" leaves the first digits \
           out)",
        ],
    );
}

/// EX11: SRTP keys are sent over TLS only; the twins use `optional`, or TLS.
#[test]
fn ex11_required_srtp_needs_tls_to_every_target() {
    let gateway = |srtp: &str, target: &str| {
        format!(
            "[[gateway]]\nname = \"g\"\ntargets = [\"{target}\"]\n[gateway.media]\nsrtp = \"{srtp}\"\n"
        )
    };
    let bare = "SRTP is required, but this target is not reached over TLS (add ;transport=tls, or set \
        media.srtp = \"optional\")";
    assert_problems(
        &gateway("required", "sip:192.0.2.1"),
        &[&format!("r.toml:3:12: {bare}")],
    );
    for target in ["sip:192.0.2.1;transport=tls", "sips:192.0.2.1"] {
        assert_problems(&gateway("required", target), &[]);
    }
    assert_problems(&gateway("optional", "sip:192.0.2.1"), &[]);
    let trunk = |srtp: &str, mode: &str, transports: &str| {
        format!(
            "[[trunk]]\nname = \"t\"\n[trunk.access]\ntransports = [{transports}]\n\
             [trunk.media]\nmode = \"{mode}\"\nsrtp = \"{srtp}\"\n"
        )
    };
    assert_problems(
        &trunk("required", "direct", "\"udp\""),
        &[
            "r.toml:7:8: SRTP can't be required with direct media (set media.mode to `anchored`, or media.srtp to `optional`)",
            "r.toml:7:8: required SRTP needs TLS, which access.transports does not list (add \"tls\" to it, or set media.srtp to `optional`)",
        ],
    );
    assert_problems(&trunk("required", "anchored", "\"udp\", \"tls\""), &[]);
    assert_problems(&trunk("optional", "direct", "\"udp\""), &[]);
}

/// FL12, EX12: a trunk's ports lie within the node's; the twin's do.
#[test]
fn fl12_ex12_ports_outside_the_nodes_are_refused() {
    let set = |ports: &str| {
        let node = "[node]\nid = 1\n[media]\nports = \"10000-20000\"\n";
        let trunk = format!("[[trunk]]\nname = \"x\"\n[trunk.media]\nports = \"{ports}\"\n");
        let files = [
            Source {
                path: "n.toml".into(),
                text: node.into(),
            },
            Source {
                path: "t.toml".into(),
                text: trunk,
            },
        ];
        check(&files)
            .problems
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        set("10000-40000"),
        [
            "t.toml:4:9: ports 10000-40000 are not within the 10000-20000 of node 1 (widen [media] ports in the node file)"
        ]
    );
    assert_eq!(set("12000-13000"), Vec::<String>::new());
}

/// I-39: what is read of a password is not in what is printed of it.
#[test]
fn i39_no_password_is_in_what_is_printed_of_a_set() {
    let text = "[[trunk]]\nname = \"x\"\naccount = [{ username = \"u\", password = \"canary\" }]\n";
    let checked = check(&sources(text));
    assert_eq!(checked.resources.len(), 1);
    assert!(!format!("{checked:?}").contains("canary"));
}

#[test]
fn a_node_table_in_a_resource_file_is_refused_with_a_hint() {
    assert_problems(
        "[sip]\nlisten = []\n",
        &["r.toml:1:2: `sip` belongs in a node file (which has [node])"],
    );
    let node = "[node]\nid = 1\n";
    let refused = read_resources(&sources(node), Notation::Toml, &Passwords::Refuse).unwrap_err();
    assert_eq!(
        refused[0].to_string(),
        "r.toml:1:2: a node file can't be applied (only resources can)"
    );
}

#[test]
fn ex25_direct_media_without_re_invites_is_warned_of() {
    let trunk = |reinvite: &str| {
        format!(
            "[[trunk]]\nname = \"t\"\n[trunk.media]\nmode = \"direct\"\nreinvite = \"{reinvite}\"\n"
        )
    };
    let warning = "r.toml:4:8: warning: media is still anchored, because media.reinvite is `failover` \
                   (set mode = \"anchored\", or reinvite = \"yes\")";
    assert_problems(&trunk("failover"), &[warning]);
    assert_problems(&trunk("yes"), &[]);
}

#[test]
fn a_gateway_at_the_address_of_a_trunk_is_warned_of() {
    let text = |port: u16| {
        format!(
            "[[gateway]]\nname = \"g\"\ntargets = [\"sip:192.0.2.1:{port}\"]\n\
             [[trunk]]\nname = \"t\"\naccess.networks = [\"192.0.2.1/32\"]\n"
        )
    };
    let warning = "r.toml:3:12: warning: this is also the address of trunk `t`, whose calls would be taken for this gateway's \
                   (give the gateway another port, or describe that peer once)";
    assert_problems(&text(5060), &[warning]);
    assert_problems(&text(5070), &[]);
}

#[test]
fn a_number_may_have_spaces_and_a_wrong_one_is_one_error() {
    let number = |keys: &str| format!("[[number]]\n{keys}\n");
    let source = Source {
        path: "r.toml".to_owned(),
        text: number("e164 = '+31 20 555 0101'"),
    };
    assert_eq!(check(&[source]).resources[0].name(), "+31205550101");
    assert_problems(
        &number("e164 = '020 555 0101'"),
        &[
            "r.toml:2:8: `020 555 0101` is not an E.164 number (+ and 3 to 15 digits, such as +31201234567)",
        ],
    );
    assert_problems(
        &number("e164 = '+31205550100'\nlast = '+3120555019'"),
        &[
            "r.toml:3:8: a block that begins at +31205550100 can't end at +3120555019 (write its last number in full, with as many digits)",
        ],
    );
    assert_problems(
        &number("e164 = '+31205550100'\ndescription = 'x'"),
        &["r.toml:3:1: unknown key `description` in [number] (did you mean `note`?)"],
    );
}

#[test]
fn a_weak_password_of_a_trunk_is_warned_of() {
    assert_problems(
        "[[trunk]]\nname = 'x'\naccount = [{ username = 'u', password = '1' }]\n",
        &[
            "r.toml:3:12: warning: the password of `u` is weak: it has fewer than 12 characters (use a random one, as from `openssl rand -base64 18`)",
        ],
    );
}

#[test]
fn rates_that_would_price_a_call_wrongly_are_reported() {
    let tariff =
        |rates: &str| format!("[[tariff]]\nname = 't'\ncurrency = 'EUR'\nrates = [\n{rates}]\n");
    assert_problems(
        &tariff(
            "{ prefix = '+316', per_minute = '0.02' },\n{ prefix = '+316', per_minute = '0.09' },\n",
        ),
        &[
            "r.toml:6:12: the prefix +316 appears twice (first at r.toml:5:12; a later price needs `effective_from`)",
        ],
    );
    assert_problems(
        &tariff("{ prefix = '+53' }"),
        &[
            "r.toml:5:12: the rate for +53 has no price (write `per_minute = \"0\"` if it is free, or `blocked = true`)",
        ],
    );
    assert_problems(
        &tariff("{ prefix = '0049', per_minute = 1 },\n{ prefix = '+999', per_minute = 1 }"),
        &[
            "r.toml:5:12: warning: the prefix 0049 matches no number in E.164 (write +49)",
            "r.toml:6:12: warning: the prefix +999 matches no number in E.164 (no country code begins like this)",
        ],
    );
    assert_problems(
        &tariff(
            "{ prefix = '+31', per_minute = 1, effective_from = 2027-01-08, effective_until = 2027-01-01 }",
        ),
        &["r.toml:5:12: the rate for +31 ends before it begins \
           (`effective_until` is the first moment at which it does not apply)"],
    );
    let same_origin = "{ prefix = '+31', per_minute = 1, origins = ['+32', '+49'] },\n\
                       { prefix = '+31', per_minute = 2, origins = ['+49'] }";
    assert_problems(
        &tariff(same_origin),
        &[
            "r.toml:6:12: the prefix +31 appears twice (first at r.toml:5:12; a later price needs `effective_from`)",
        ],
    );
    let distinct = "{ prefix = '+31', per_minute = 0.012 }, { prefix = '+31', per_minute = '0.01200000', origins = ['+49'] },\n\
                    { prefix = '+31', per_minute = 0, effective_from = '2027-01-08' }, { prefix = '+53', blocked = true }";
    assert_problems(&tariff(distinct), &[]);
}

#[test]
fn a_keyword_of_another_type_lists_the_keywords() {
    assert_problems(
        "[[trunk]]\nname = \"x\"\nrecording.file = true\n",
        &[
            "r.toml:3:18: expected `off`, `wav` or `opus`, found true or false (write one of these words, in quotes)",
        ],
    );
}

#[test]
fn a_list_with_an_invalid_item_is_not_reported_as_empty() {
    assert_problems(
        "[[gateway]]\nname = \"g\"\ntargets = [\"carrier.example\"]\n",
        &[
            "r.toml:3:12: `carrier.example` is not a valid target (a target starts with `sip:` or `sips:`)",
        ],
    );
    assert_problems(
        "[[route]]\nname = \"r\"\ngateways = [5]\n",
        &["r.toml:3:13: expected a name, found a number (in quotes)"],
    );
    assert_problems(
        "[[trunk]]\nname = \"x\"\ndelivery.targets = [5]\n[[number]]\ne164 = \"+31201234567\"\ntrunk = \"x\"\n",
        &["r.toml:3:21: expected a target, found a number (in quotes)"],
    );
}
