//! What the imports of rate decks store with a tariff beside its rates. No file has a key for it.

use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::billing::tariff::Tariff;
use crate::billing::tariff::history::RateHistory;
use crate::billing::tariff::rates::Rates;
use crate::value::name::Name;

/// The options of a tariff's last import, and the rates that imports have replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Imports {
    /// The options that describe the carrier's files.
    #[serde(index = 1, skip_serializing_if = "Option::is_none")]
    pub options: Option<DeckOptions>,
    /// The former rates.
    #[serde(index = 2)]
    pub history: RateHistory,
    /// The options for amendments, if one had others than `options`.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub amendment_options: Option<DeckOptions>,
    /// The other tariffs whose exports were imported, each with those of its rates that a deck would not replace.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub copies: Option<Vec<(Name, Rates)>>,
    /// The sorted prefixes that have no row in the carrier's deck, but terms of their own. They have the price of the
    /// next shorter prefix.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub derived_prefixes: Option<Vec<String>>,
}

/// The options of an import that also apply to later decks of the same layout.
#[derive(Debug, Clone, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct DeckOptions {
    /// The name and the value of each option.
    #[serde(index = 1)]
    pub values: Vec<(String, String)>,
    /// The headings by which the layout is recognised.
    #[serde(index = 2)]
    pub headings: Vec<String>,
}

impl Tariff {
    /// Its former rates, if an import has replaced any.
    pub fn history(&self) -> Option<&RateHistory> {
        self.imports.as_deref().map(|imports| &imports.history)
    }

    /// The options that its last whole deck has left for the next.
    pub fn deck_options(&self) -> Option<&DeckOptions> {
        self.imports.as_deref()?.options.as_ref()
    }

    /// The options that amendments have left for later amendments.
    pub fn amendment_options(&self) -> Option<&DeckOptions> {
        self.imports.as_deref()?.amendment_options.as_ref()
    }

    /// See [`Imports::derived_prefixes`].
    pub fn derived_prefixes(&self) -> &[String] {
        self.imports
            .as_deref()
            .and_then(|imports| imports.derived_prefixes.as_deref())
            .unwrap_or_default()
    }

    /// See [`Imports::copies`].
    pub fn copies(&self) -> &[(Name, Rates)] {
        self.imports
            .as_deref()
            .and_then(|imports| imports.copies.as_deref())
            .unwrap_or_default()
    }
}
