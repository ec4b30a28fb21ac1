//! The parts of an offer that both parties allow: codecs, telephone-event and T.38 fax.

use sdp::{Codec, CodecList, Media, MediaKind, Session, Streams};
use smallvec::SmallVec;
use trunk::settings::{self, Dtmf};

use crate::wire::reject::{self, LocalResponse};

/// The settings of both parties that affect SDP.
pub(crate) struct Allowed<'a> {
    /// Codecs by name: those of the party that gets the offer, in its order, and the other's. An empty list allows all.
    names: [&'a [String]; 2],
    /// Whether digits may go as telephone-event.
    events: bool,
    fax: bool,
}

impl<'a> Allowed<'a> {
    /// Takes the settings of the offer's recipient and of its sender. `converts`: the relay converts DTMF, so each
    /// party may use its own DTMF mode.
    pub fn new(
        to: Option<&'a settings::Media>,
        from: Option<&'a settings::Media>,
        converts: bool,
    ) -> Allowed<'a> {
        let names = |media: Option<&'a settings::Media>| {
            media.map(|media| &media.codecs[..]).unwrap_or_default()
        };
        let both =
            |allows: fn(&settings::Media) -> bool| [to, from].into_iter().flatten().all(allows);
        Allowed {
            names: [names(to), names(from)],
            events: if converts {
                to.is_none_or(|media| media.dtmf == Dtmf::Rfc4733)
            } else {
                both(|media| media.dtmf != Dtmf::Inband)
            },
            fax: both(|media| media.t38),
        }
    }

    /// The same without the codec list of the offer's sender.
    pub const fn without_sender_list(mut self) -> Allowed<'a> {
        self.names[1] = &[];
        self
    }

    /// The same without either codec list.
    pub const fn without_lists(mut self) -> Allowed<'a> {
        self.names = [&[], &[]];
        self
    }

    /// Whether an offer keeps a speech codec in its first audio stream.
    pub fn keeps_audio_codec(&self, offer: &Session<'_>) -> bool {
        let is_kept = |codec: Codec<'_>| codec.is_primary() && self.rank(&codec).is_some();
        offer
            .audio()
            .is_some_and(|audio| audio.codecs().any(is_kept))
    }

    /// Whether every offer passes as it is.
    pub fn is_everything(&self) -> bool {
        self.names[0].is_empty() && self.events && self.fax
    }

    /// Rejects fax streams if a party disallows them.
    ///
    /// # Errors
    /// The offer has no other stream.
    pub fn refuse_fax(
        &self,
        offer: &Session<'_>,
        refused: &mut Streams,
    ) -> Result<(), LocalResponse> {
        if self.fax {
            return Ok(());
        }
        let active = || {
            offer
                .media()
                .iter()
                .enumerate()
                .filter(|(_, media)| media.is_active())
        };
        let (fax, others): (Vec<_>, Vec<_>) =
            active().partition(|(_, media): &(usize, &Media<'_>)| media.kind() == MediaKind::Image);
        if !fax.is_empty() && others.iter().all(|(index, _)| refused.contains(*index)) {
            return Err(reject::media("media.t38: off; fax goes as G.711 audio"));
        }
        for (index, _) in &fax {
            refused.insert(*index);
        }
        Ok(())
    }

    /// Which codecs of an offer stay. Most offers need no reordering, and for those no list is made.
    pub fn choose(&self, offer: &Session<'_>) -> Choice {
        let audio = || {
            offer
                .media()
                .iter()
                .filter(|media| media.kind() == MediaKind::Audio && media.is_active())
        };
        let (Some(first), None) = (audio().next(), audio().nth(1)) else {
            return self.in_order(offer);
        };
        let mut payloads = SmallVec::new();
        let mut last = 0;
        let mut all = true;
        let mut speech = false;
        for codec in first.codecs() {
            let Some(rank) = self.rank(&codec) else {
                all = false;
                continue;
            };
            if rank < last {
                return self.in_order(offer);
            }
            last = rank;
            speech |= codec.is_primary();
            payloads.push(codec.payload);
        }
        match (speech, all) {
            (false, _) => self.in_order(offer),
            (true, true) => Choice::All,
            (true, false) => Choice::These(payloads),
        }
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        let [to, from] = self.names;
        let by_far = |name: &&String| {
            from.is_empty() || from.iter().any(|far| far.eq_ignore_ascii_case(name))
        };
        to.iter().filter(by_far).map(String::as_str)
    }

    /// As `CodecList::rank`, without the list.
    fn rank(&self, codec: &Codec<'_>) -> Option<usize> {
        if codec.is_telephone_event() {
            return self.events.then_some(usize::MAX);
        }
        if self.names[0].is_empty() {
            return Some(0);
        }
        if codec.is_comfort_noise() {
            return self
                .names()
                .any(|name| codec.is(name))
                .then_some(usize::MAX - 1);
        }
        self.names().position(|name| codec.is(name))
    }

    fn in_order(&self, offer: &Session<'_>) -> Choice {
        if self.names[0].is_empty() {
            let codecs = offer.media().iter().flat_map(Media::codecs);
            return Choice::These(
                codecs
                    .filter(|codec| self.rank(codec).is_some())
                    .map(|codec| codec.payload)
                    .collect(),
            );
        }
        let list = CodecList::new(self.names());
        Choice::InOrder(if self.events {
            list
        } else {
            list.without_events()
        })
    }
}

/// Which codecs of an offer stay.
pub(crate) enum Choice {
    /// All, as they stand.
    All,
    /// These payload types, in the offer's order.
    These(SmallVec<[u8; 16]>),
    /// Those of the list, in its order.
    InOrder(CodecList),
}
