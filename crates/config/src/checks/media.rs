//! Checks the media settings of trunks and gateways: ports, SRTP, re-INVITEs and DTMF.

use trunk::settings::{Dtmf, MediaMode, PortRange, Reinvite, Settings, Srtp};
use trunk::{Resource, SipTarget, Transport};

use crate::load::{Item, Loaded};
use crate::node_file::node::NodeFile;
use crate::syntax::problem::Problems;

/// FL12, EX12: a trunk's RTP ports lie within every node's, and within those of every home.
pub(super) fn check_ports(
    item: &Item,
    ports: Option<PortRange>,
    loaded: &Loaded,
    problems: &mut Problems<'_>,
) {
    let Some(ports) = ports else { return };
    let span = item.node.span_at(&["media", "ports"], None);
    for (_, node, _) in &loaded.nodes {
        let own = (
            node.media.ports,
            format!("node {}", node.node.id),
            "[media] ports",
        );
        let homes = node.homes.iter().map(|home| {
            (
                home.media_ports,
                format!("home `{}`", home.name),
                "its media_ports",
            )
        });
        for (outer, whose, key) in std::iter::once(own).chain(homes) {
            if !outer.contains(&ports) {
                let message = format!("ports {ports} are not within the {outer} of {whose}");
                problems.error(
                    item.file,
                    &span,
                    message,
                    Some(format!("widen {key} in the node file")),
                );
            }
        }
    }
}

/// Warns if a party forbids re-INVITEs and a node has no floating home to move its calls with.
pub(super) fn check_can_fail_over(
    item: &Item,
    reinvite: Reinvite,
    loaded: &Loaded,
    problems: &mut Problems<'_>,
) {
    if !matches!(reinvite, Reinvite::Never) {
        return;
    }
    let lacks_floating_home = |node: &&NodeFile| node.cluster.is_some() && node.homes.is_empty();
    let Some(node) = loaded
        .nodes
        .iter()
        .map(|(_, node, _)| node)
        .find(lacks_floating_home)
    else {
        return;
    };
    let span = item.span_or_name(&["media", "reinvite"]);
    let id = node.node.id;
    let message =
        format!("its calls can't leave node {id} without a re-INVITE, which `never` forbids");
    let hint = "add a floating [[home]] to the node files, or set `failover`".to_owned();
    problems.warning(item.file, &span, message, Some(hint));
}

/// EX11: SRTP keys are sent over TLS only, so required SRTP needs TLS on every path.
pub(super) fn check_required_srtp<'a>(
    item: &Item,
    settings: &Settings,
    targets: impl Iterator<Item = Option<&'a SipTarget>>,
    problems: &mut Problems<'_>,
) {
    if settings.media.srtp != Srtp::Required {
        return;
    }
    check_recorder_srtp(item, settings, problems);
    let span = item.span_or_name(&["media", "srtp"]);
    if settings.media.mode == MediaMode::Direct {
        let message = "SRTP can't be required with direct media".to_owned();
        problems.error(
            item.file,
            &span,
            message,
            Some("set media.mode to `anchored`, or media.srtp to `optional`".to_owned()),
        );
    }
    if !settings.access.transports.contains(&Transport::Tls) {
        let message = "required SRTP needs TLS, which access.transports does not list".to_owned();
        problems.error(
            item.file,
            &span,
            message,
            Some("add \"tls\" to it, or set media.srtp to `optional`".to_owned()),
        );
    }
    let lacks_tls = |target: &SipTarget| {
        let next_hop = settings.outbound.proxy.as_ref().unwrap_or(target);
        next_hop.transport() != Transport::Tls
    };
    for (at, target) in targets.enumerate() {
        if !target.is_some_and(lacks_tls) {
            continue;
        }
        let path: &[&str] = if matches!(item.resource, Resource::Gateway(_)) {
            &["targets"]
        } else {
            &["delivery", "targets"]
        };
        let message = "SRTP is required, but this target is not reached over TLS".to_owned();
        let hint = Some("add ;transport=tls, or set media.srtp = \"optional\"".to_owned());
        problems.error(item.file, &item.node.span_at(path, Some(at)), message, hint);
    }
}

/// RFC 7866 §12: a recording should be at least as secure as its call.
fn check_recorder_srtp(item: &Item, settings: &Settings, problems: &mut Problems<'_>) {
    for (at, recorder) in settings.recording.siprec.iter().enumerate() {
        if recorder.target.transport() != Transport::Tls || !settings.recording.siprec_srtp {
            let message = "media.srtp is `required`, but this recorder gets the audio as plain RTP"
                .to_owned();
            let hint =
                "give the recorder a sips: URI, and leave recording.siprec_srtp on".to_owned();
            problems.warning(
                item.file,
                &item.node.span_at(&["recording", "siprec"], Some(at)),
                message,
                Some(hint),
            );
        }
    }
}

/// EX25: with direct media, a far side that moves its media sends a re-INVITE.
pub(super) fn check_direct_reinvite(item: &Item, settings: &Settings, problems: &mut Problems<'_>) {
    let message = match (settings.media.mode, settings.media.reinvite) {
        (MediaMode::Anchored, _) | (_, Reinvite::Yes) => return,
        (_, Reinvite::Failover) => "media is still anchored, because media.reinvite is `failover`",
        (_, Reinvite::Never) => {
            "with direct media it gets the far side's re-INVITEs, though media.reinvite is `never`"
        }
    };
    let hint = "set mode = \"anchored\", or reinvite = \"yes\"".to_owned();
    problems.warning(
        item.file,
        &item.node.span_at(&["media", "mode"], None),
        message.to_owned(),
        Some(hint),
    );
}

/// Warns of DTMF by INFO for a party whose INFO requests are rejected.
pub(super) fn check_info_dtmf(item: &Item, settings: &Settings, problems: &mut Problems<'_>) {
    if settings.media.dtmf == Dtmf::Info && !settings.access.serves("INFO") {
        let message = "media.dtmf is `info`, but access.methods does not list INFO".to_owned();
        let hint = Some("add \"INFO\" to it".to_owned());
        problems.warning(
            item.file,
            &item.node.span_at(&["media", "dtmf"], None),
            message,
            hint,
        );
    }
}
