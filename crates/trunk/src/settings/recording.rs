//! Recording of calls, by SIPREC and to files.

use crate::declare::settings;
use crate::value::service::RecorderUri;
use crate::value::words::words;

settings! {
    /// Recording of its calls, from the answer on: [recording](../calls/recording.md). It anchors their media.
    Recording {
        /// SIPREC recorders (RFC 7866), as `sip:` or `sips:` URIs.
        1 siprec: Vec<RecorderUri> = Vec::new(), Any, since 14;
        /// `fallback`: the first recorder that works gets the call. `all`: each of them does.
        2 siprec_mode: SiprecMode = SiprecMode::Fallback, OneOf, since 14;
        /// Whether a recorder that is reached over TLS gets SRTP.
        3 siprec_srtp: bool = true, Any, since 14;
        /// The format of a stereo file in the storage that `[recording]` of the node file names.
        4 file: RecordingFormat = RecordingFormat::Off, OneOf, since 14;
        /// Whether a call ends when it has no recorder left, or its file can't be stored. An emergency call never does.
        5 required: bool = false, Any, since 14;
    }
}

impl Recording {
    /// Whether there is a recording that a call must have.
    pub fn is_required(&self) -> bool {
        self.required && self.is_on()
    }

    /// Whether calls are recorded in any way.
    pub fn is_on(&self) -> bool {
        !self.siprec.is_empty() || self.file != RecordingFormat::Off
    }

    /// Whether `new` records less than the provider requires by these settings.
    pub fn is_weakened_by(&self, new: &Recording) -> bool {
        if !self.is_required() {
            return false;
        }
        let providers: Vec<_> = self
            .siprec
            .iter()
            .filter(|recorder| !recorder.is_restricted)
            .map(|recorder| &recorder.target)
            .collect();
        let kept: Vec<_> = new
            .siprec
            .iter()
            .map(|recorder| &recorder.target)
            .filter(|target| providers.contains(target))
            .collect();
        !new.is_on()
            || kept != providers
            || (providers.len() > 1 && new.siprec_mode != self.siprec_mode)
    }
}

words! {
    /// The use of several recorders.
    SiprecMode {
        /// One after another.
        Fallback = "fallback",
        /// All at once.
        All = "all",
    }
}

words! {
    /// The format of a recording.
    RecordingFormat {
        /// No file.
        Off = "off",
        /// WAV with 16 bits at 8 kHz.
        Wav = "wav",
        /// Ogg Opus.
        Opus = "opus",
    }
}
