//! `limit` and `after` of the lists that have no other way to page.

use std::str::FromStr;

use serde::Deserialize;
use utoipa::ToSchema;

use crate::problem::Problem;

/// Which page of a list is wanted.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct Paging {
    /// `next` of the page before
    pub(crate) after: Option<String>,
    /// At most so many; all if left out
    pub(crate) limit: Option<usize>,
}

impl Paging {
    /// The page of items that come in the order of their keys, and its `next`.
    pub(crate) fn select<K: Ord + FromStr + ToString, T>(
        &self,
        all: impl IntoIterator<Item = (K, T)>,
    ) -> Result<(Vec<T>, Option<String>), Problem> {
        let (items, next) = self.page(all)?;
        Ok((items, next.map(|key| key.to_string())))
    }

    /// The same, with `next` in the type of the keys.
    pub(crate) fn page<K: Ord + FromStr, T>(
        &self,
        all: impl IntoIterator<Item = (K, T)>,
    ) -> Result<(Vec<T>, Option<K>), Problem> {
        let after = self
            .after
            .as_deref()
            .filter(|text| !text.is_empty())
            .map(str::parse::<K>)
            .transpose();
        let after = after.map_err(|_| {
            Problem::parameter("after", "`after` must be the `next` of an earlier page")
        })?;
        let mut items = Vec::new();
        let mut last: Option<K> = None;
        for (key, item) in all {
            if after.as_ref().is_some_and(|after| key <= *after) {
                continue;
            }
            if Some(items.len()) == self.limit {
                return Ok((items, last));
            }
            items.push(item);
            last = Some(key);
        }
        Ok((items, None))
    }

    /// The same for a short list whose items have no keys.
    pub(crate) fn select_by_position<T>(
        &self,
        all: Vec<T>,
    ) -> Result<(Vec<T>, Option<String>), Problem> {
        self.select((1_usize..).zip(all))
    }
}
