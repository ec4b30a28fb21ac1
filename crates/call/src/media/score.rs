//! Corrects the relay's MOS for the codec of the call.

use record::{LegQuality, Side};
use sdp::{MediaKind, Session};

use crate::media::Media;

impl Media {
    /// The relay's statistics of both sides, with the MOS of the negotiated codec.
    pub fn scored(&self, legs: [Option<LegQuality>; 2]) -> [Option<LegQuality>; 2] {
        if legs.iter().all(Option::is_none) {
            return legs;
        }
        let caller = self.theirs(Side::Ingress);
        let callee = self.theirs(Side::Egress);
        let Some(codec) = common_codec(&caller, &callee) else {
            return legs;
        };
        legs.map(|leg| {
            let leg = leg?;
            let score = ::media::codec_mos_x100(codec, leg.packets, leg.lost, leg.jitter_us);
            Some(LegQuality {
                mos_x100: score.unwrap_or(leg.mos_x100),
                ..leg
            })
        })
    }
}

/// The callee's first audio codec that the caller has too.
fn common_codec<'a>(caller: &[u8], callee: &'a [u8]) -> Option<&'a str> {
    let caller = Session::parse(caller).ok()?;
    let callee = Session::parse(callee).ok()?;
    let mut streams = caller.media().iter().zip(callee.media());
    let (near, far) = streams.find(|(_, far)| far.is_active() && far.kind() == MediaKind::Audio)?;
    far.codecs()
        .find(|codec| codec.is_primary() && near.codecs().any(|own| own.is(codec.name)))
        .map(|codec| codec.name)
}
