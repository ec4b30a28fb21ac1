//! Uploaded IVR prompts, as G.711 µ-law. One travels in pieces, through the stage and in snapshots, so that no log entry
//! or section is large.

use std::sync::Arc;

use env::UploadedAudio;
use imbl::OrdMap;
use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Name, Resources, Share};

use super::digest::Mixer;
use crate::command::Refused;
use crate::model::prompt::PromptKey;

/// All uploaded prompts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Prompts {
    all: OrdMap<PromptKey, Prompt>,
    digest: u64,
}

/// One prompt.
#[derive(Clone, Debug, PartialEq)]
pub struct Prompt {
    uploaded_at: WallTime,
    audio: UploadedAudio,
}

/// A part of a prompt's audio.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Piece {
    key: PromptKey,
    /// Only the first piece has it, and replaces the prompt.
    uploaded_at: Option<WallTime>,
    audio: Arc<[u8]>,
}

impl Prompts {
    /// The longest prompt, in seconds.
    pub const ONE_S_MAX: usize = 600;
    /// The longest that a tenant's prompts may be together.
    const TENANT_S_MAX: usize = 900;
    /// The same for the cluster: 115 MB in every node's memory and in every snapshot.
    const ALL_S_MAX: usize = 14_400;

    /// The prompt with this key.
    pub fn get(&self, key: &PromptKey) -> Option<&Prompt> {
        self.all.get(key)
    }

    /// The prompt that a flow plays for a tenant: its own, else the shared one.
    pub fn played(&self, tenant: Option<&str>, name: &str) -> Option<&Prompt> {
        let of = |tenant| {
            self.get(&PromptKey {
                tenant,
                name: name.to_owned(),
            })
        };
        of(tenant.and_then(|tenant| Name::new(tenant).ok())).or_else(|| of(None))
    }

    /// All of them, by tenant and name.
    pub fn iter(&self) -> impl Iterator<Item = (&PromptKey, &Prompt)> {
        self.all.iter()
    }

    /// Whether so many samples may be stored under a key, in place of what it has. Lengths are rounded up to seconds.
    pub(crate) fn has_room(
        &self,
        key: &PromptKey,
        samples: usize,
        has_shares: bool,
    ) -> Result<(), Refused> {
        let others = || self.iter().filter(|(other, _)| *other != key);
        let seconds = |(_, prompt): (&PromptKey, &Prompt)| prompt.samples().div_ceil(SAMPLE_RATE);
        let tenants =
            others().filter(|(other, _)| key.tenant.is_some() && other.tenant == key.tenant);
        let tenant_s: usize = tenants.map(seconds).sum();
        let all_s: usize = others().map(seconds).sum();
        let share_s = if has_shares && key.tenant.is_some() {
            let free_s = Prompts::ALL_S_MAX.saturating_sub(all_s);
            Share::THREE_QUARTERS.limit(tenant_s as u64, free_s as u64) as usize
        } else {
            usize::MAX
        };
        let limits = [
            ("one prompt", 0, Prompts::ONE_S_MAX),
            ("a tenant's prompts", tenant_s, Prompts::TENANT_S_MAX),
            ("the cluster's prompts", all_s, Prompts::ALL_S_MAX),
            (
                "a tenant's prompts in this nearly full cluster",
                tenant_s,
                share_s,
            ),
        ];
        let length_s = samples.div_ceil(SAMPLE_RATE);
        for (what, used_s, max_s) in limits {
            if used_s + length_s > max_s {
                return Err(Refused::PromptTooLong {
                    length_s,
                    what,
                    max_s,
                });
            }
        }
        Ok(())
    }

    /// Appends a piece to its prompt. A first piece replaces the prompt.
    pub(super) fn put(&mut self, piece: &Piece) {
        let before = self.take(&piece.key);
        let empty = UploadedAudio {
            digest: 0,
            pieces: Vec::new(),
        };
        let new = piece.uploaded_at.map(|uploaded_at| Prompt {
            uploaded_at,
            audio: empty,
        });
        let Some(mut prompt) = new.or(before) else {
            return;
        };
        let mut mixer = Mixer::new(b'p');
        mixer.number(prompt.audio.digest);
        mixer.bytes(&piece.audio);
        prompt.audio.digest = mixer.finish();
        prompt.audio.pieces.push(piece.audio.clone());
        self.digest = self.digest.wrapping_add(digest_of(&piece.key, &prompt));
        self.all.insert(piece.key.clone(), prompt);
    }

    pub(super) fn take(&mut self, key: &PromptKey) -> Option<Prompt> {
        let prompt = self.all.remove(key)?;
        self.digest = self.digest.wrapping_sub(digest_of(key, &prompt));
        Some(prompt)
    }

    /// Deletes the prompts of tenants that do not exist.
    pub(super) fn follow(&mut self, resources: &Resources) {
        let orphans: Vec<PromptKey> = self
            .all
            .keys()
            .filter(|key| !key.has_owner(resources))
            .cloned()
            .collect();
        for key in &orphans {
            self.take(key);
        }
    }

    /// The pieces that make all prompts again.
    pub(super) fn into_pieces(self) -> impl Iterator<Item = Piece> + Send {
        self.all
            .into_iter()
            .flat_map(|(key, prompt)| Piece::all(key, prompt.uploaded_at, prompt.audio.pieces))
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }
}

impl Prompt {
    /// When it was uploaded.
    pub fn uploaded_at(&self) -> WallTime {
        self.uploaded_at
    }

    /// Its audio.
    pub fn audio(&self) -> &UploadedAudio {
        &self.audio
    }

    /// Its length, at 8,000 samples a second.
    pub fn samples(&self) -> usize {
        self.audio.pieces.iter().map(|piece| piece.len()).sum()
    }
}

impl Piece {
    /// Cuts a prompt into pieces.
    pub(crate) fn cut(
        key: PromptKey,
        uploaded_at: WallTime,
        mu_law: &[u8],
    ) -> impl Iterator<Item = Piece> + Send + use<> {
        Piece::all(
            key,
            uploaded_at,
            mu_law.chunks(PIECE_BYTES).map(Arc::from).collect(),
        )
    }

    fn all(
        key: PromptKey,
        at: WallTime,
        pieces: Vec<Arc<[u8]>>,
    ) -> impl Iterator<Item = Piece> + Send {
        let piece = move |(index, audio)| Piece {
            key: key.clone(),
            uploaded_at: (index == 0).then_some(at),
            audio,
        };
        pieces.into_iter().enumerate().map(piece)
    }

    pub(super) fn key(&self) -> &PromptKey {
        &self.key
    }
}

fn digest_of(key: &PromptKey, prompt: &Prompt) -> u64 {
    let mut mixer = Mixer::new(b'P');
    mixer.bytes(key.tenant.as_ref().map_or("", Name::as_str).as_bytes());
    mixer.bytes(key.name.as_bytes());
    mixer.number(prompt.uploaded_at.0 as u64);
    mixer.number(prompt.audio.digest);
    mixer.finish()
}

const SAMPLE_RATE: usize = 8_000;
/// One chunk of the stage.
const PIECE_BYTES: usize = 32 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Restore, State};

    fn key(tenant: Option<&str>, name: &str) -> PromptKey {
        PromptKey {
            tenant: tenant.and_then(|tenant| Name::new(tenant).ok()),
            name: name.to_owned(),
        }
    }

    fn put(prompts: &mut Prompts, key: PromptKey, audio: &[u8]) {
        for piece in Piece::cut(key, WallTime(5), audio) {
            prompts.put(&piece);
        }
    }

    #[test]
    fn a_tenant_gets_its_own_prompt_before_the_shared_one_and_never_anothers() {
        let mut prompts = Prompts::default();
        put(&mut prompts, key(None, "hello"), &[1]);
        put(&mut prompts, key(Some("bakery"), "hello"), &[2; 70_000]);
        put(&mut prompts, key(Some("bakery"), "hello"), &[2; 40_000]);
        put(&mut prompts, key(Some("bakery"), "closed"), &[3; 3]);
        let played = |tenant, name| prompts.played(tenant, name).map(Prompt::samples);
        assert_eq!(played(Some("bakery"), "hello"), Some(40_000));
        assert_eq!(
            [played(Some("garage"), "hello"), played(None, "hello")],
            [Some(1); 2]
        );
        assert_eq!(
            [played(Some("garage"), "closed"), played(None, "closed")],
            [None; 2]
        );

        prompts.follow(&Resources::default());
        assert_eq!(prompts.iter().count(), 1);
        prompts.take(&key(None, "hello"));
        assert_eq!(prompts, Prompts::default());
    }

    #[test]
    fn lengths_are_limited_for_one_prompt_a_tenant_and_the_cluster() {
        let mut prompts = Prompts::default();
        let lasting = |seconds| {
            let pieces = vec![Arc::from([0; SAMPLE_RATE].as_slice()); seconds];
            Prompt {
                uploaded_at: WallTime(0),
                audio: UploadedAudio { digest: 0, pieces },
            }
        };
        let refused = |prompts: &Prompts, key, samples| match prompts.has_room(&key, samples, true)
        {
            Err(Refused::PromptTooLong { max_s, .. }) => Some(max_s),
            _ => None,
        };
        prompts.all.insert(key(Some("bakery"), "a"), lasting(600));
        assert_eq!(
            refused(&prompts, key(None, "b"), 600 * 8_000 + 1),
            Some(600)
        );
        assert_eq!(
            refused(&prompts, key(Some("bakery"), "b"), 300 * 8_000),
            None
        );
        assert_eq!(
            refused(&prompts, key(Some("bakery"), "b"), 300 * 8_000 + 1),
            Some(900)
        );
        assert_eq!(
            refused(&prompts, key(Some("bakery"), "a"), 600 * 8_000),
            None
        );
        for n in 0..22 {
            prompts.all.insert(key(None, &n.to_string()), lasting(600));
        }
        // 600 s are left, of which a tenant gets three quarters, and the next one three quarters of the rest.
        assert_eq!(
            refused(&prompts, key(Some("garage"), "a"), 451 * 8_000),
            Some(450)
        );
        assert_eq!(
            prompts.has_room(&key(Some("garage"), "a"), 600 * 8_000, false),
            Ok(())
        );
        prompts.all.insert(key(Some("garage"), "a"), lasting(450));
        assert_eq!(refused(&prompts, key(Some("garage"), "b"), 1), Some(450));
        assert_eq!(refused(&prompts, key(Some("cafe"), "a"), 112 * 8_000), None);
        prompts.all.insert(key(None, "last"), lasting(150));
        assert_eq!(refused(&prompts, key(Some("garage"), "b"), 1), Some(14_400));
    }

    #[test]
    fn prompts_are_in_the_digest_in_snapshots_and_in_backups() {
        let empty = State {
            apply_version: crate::APPLY_VERSION,
            ..State::default()
        };
        let mut state = empty.clone();
        let mut other = empty;
        let audio: Vec<u8> = (0..70_000u32).map(|n| (n % 251) as u8).collect();
        put(&mut state.prompts, key(None, "hello"), &audio);
        put(&mut other.prompts, key(None, "hello"), &[0; 70_000]);
        assert_ne!(state.digest(), other.digest());

        let snapshot: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
        let (_, joined) = State::from_snapshot(&snapshot).unwrap();
        assert_eq!(
            joined
                .prompts
                .played(None, "hello")
                .unwrap()
                .audio()
                .pieces
                .concat(),
            audio
        );
        assert_eq!(joined.prompts, state.prompts);

        for item in Restore::read(&state.backup().flatten().collect::<Vec<_>>())
            .unwrap()
            .into_items(state.version())
        {
            let crate::state::Item::Kept(kept) = item else {
                panic!("there is no resource")
            };
            other.restore_item(&kept);
        }
        assert_eq!(other.prompts, state.prompts);
    }
}
